import { once } from 'node:events';
import { createServer } from 'node:http';
import { Pool } from 'undici';
import type { Client, Committed, ConnectTo, Handling } from '../generator/client.js';
import { keyedObject, numbersIn } from '../generator/numbered-message.js';

const ACK = '{"acknowledgement":"ACK"}';

/**
 * Publishes keyed messages over HTTP, to a broker whose dispatcher delivers concurrently. A message counts when its ACK
 * is sent. That equals the rate of commits, because the dispatcher reuses no permit before its commit.
 */
class KeyedClient implements Client {
  constructor(
    private readonly pool: Pool,
    private readonly consumerPort: number | undefined,
    private readonly handling: Handling,
  ) {}

  publish(number: number): Promise<void> {
    return this.publishMany([number]);
  }

  async publishMany(numbers: readonly number[]): Promise<void> {
    const lines = numbers.map((number) => JSON.stringify(keyedObject(number)));
    const headers = { 'content-type': 'application/x-ndjson' };
    const response = await this.pool.request({
      method: 'POST',
      path: '/messages/batch',
      headers,
      body: lines.join('\n'),
    });
    const text = await response.body.text();
    if (response.statusCode !== 200) throw new Error(`a publish failed: ${response.statusCode} ${text}`);
  }

  async consume(committed: Committed): Promise<void> {
    const consumer = createServer((request, response) => {
      let body = '';
      const respond = (): void => {
        response.writeHead(200, { 'content-length': ACK.length }).end(ACK);
        committed(numbersIn(body));
      };
      request.setEncoding('latin1').on('data', (text: string) => (body += text));
      request.on('end', () => setTimeout(respond, this.handling.handlerMs));
    });
    consumer.keepAliveTimeout = 0;
    await once(consumer.listen(this.consumerPort, '127.0.0.1'), 'listening');
  }

  remove(): Promise<void> {
    return this.pool.close();
  }
}

export const connectTo: ConnectTo = async ({ port, consumerPort, handling }, concurrency) =>
  new KeyedClient(
    new Pool(`http://127.0.0.1:${port}`, { connections: concurrency }),
    consumerPort,
    handling as Handling,
  );
