import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { Pool } from 'undici';
import type { Client, Committed, ConnectTo } from '../generator/client.js';
import { numberedText, numbersIn } from '../generator/numbered-message.js';

const ACK = '{"acknowledgement":"ACK"}';
const JSON_BODY = { 'content-type': 'application/json' };
const NDJSON_BODY = { 'content-type': 'application/x-ndjson' };
/**
 * The last delivery has no next request, so it counts as committed after this timeout. It is far longer than any commit
 * and matters only at the end.
 */
const LAST_COMMIT_MS = 1_000;

/**
 * Publishes to the broker with an ordinary HTTP client, using one connection per publish in flight. The consumer is an
 * HTTP server in this process. A dispatcher's next request shows that the previous verdict is committed, because it is
 * never sent earlier.
 */
class BrokerClient implements Client {
  private readonly consumer: Server;
  private turn = 0;
  private committed: Committed = () => {};
  private delivered: readonly number[] = [];
  private readonly lastCommitTimer = setTimeout(() => this.committed(this.delivered), LAST_COMMIT_MS);

  constructor(
    private readonly pools: readonly Pool[],
    private readonly consumerPort: number | undefined,
  ) {
    this.consumer = createServer((request, response) => void this.receive(request, response));
    this.consumer.keepAliveTimeout = 0;
  }

  publish(number: number): Promise<void> {
    return this.post('/messages', JSON_BODY, numberedText(number));
  }

  publishMany(numbers: readonly number[]): Promise<void> {
    return this.post('/messages/batch', NDJSON_BODY, numbers.map(numberedText).join('\n'));
  }

  async consume(committed: Committed): Promise<void> {
    this.committed = committed;
    await once(this.consumer.listen(this.consumerPort, '127.0.0.1'), 'listening');
  }

  /** The broker keeps its messages, all of which were delivered. */
  async remove(): Promise<void> {
    await Promise.all(this.pools.map((pool) => pool.close()));
  }

  private async post(path: string, headers: Record<string, string>, body: string): Promise<void> {
    const pool = this.pools[this.turn++ % this.pools.length] as Pool;
    const { statusCode, body: responseBody } = await pool.request({ method: 'POST', path, headers, body });
    const text = await responseBody.text();
    if (statusCode !== 200) throw new Error(`a publish failed: ${statusCode} ${text}`);
  }

  private async receive(request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.committed(this.delivered);
    this.lastCommitTimer.refresh();
    const chunks: Buffer[] = [];
    for await (const chunk of request as AsyncIterable<Buffer>) chunks.push(chunk);
    this.delivered = numbersIn(Buffer.concat(chunks).toString('latin1'));
    const json = request.url === '/messages' ? ACK : `[${this.delivered.map(() => ACK).join()}]`;
    response.writeHead(200, { 'content-type': 'application/json', 'content-length': json.length }).end(json);
  }
}

export const connectTo: ConnectTo = ({ port, otherPorts = [], consumerPort }, concurrency) => {
  const pools = [port, ...otherPorts].map((each) => new Pool(`http://127.0.0.1:${each}`, { connections: concurrency }));
  return Promise.resolve(new BrokerClient(pools, consumerPort));
};
