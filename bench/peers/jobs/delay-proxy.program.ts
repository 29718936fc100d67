import { connect, createServer, type Socket } from 'node:net';
import { serveCalls } from '../../harness/called-program.js';
import { programInput } from '../../harness/program.js';
import { listen, type DelayProxyCalls } from './delay-proxy.js';

/*
 * Only responses are delayed, by the whole round trip: one timer is cheaper and more exact than two. Timers of equal
 * length fire in order, so the bytes stay in order.
 */

const delayMs = programInput<number>();

function relay(client: Socket, port: number): void {
  const server = connect({ host: '127.0.0.1', port, noDelay: true });
  // An error is followed by `close`, which the other side then sees.
  client.on('error', () => {}).on('close', () => server.end());
  server.on('error', () => {}).on('close', () => setTimeout(() => client.end(), delayMs));
  client.on('data', (chunk) => server.write(chunk));
  server.on('data', (chunk) => setTimeout(() => client.write(chunk), delayMs));
}

serveCalls<DelayProxyCalls>({
  forward: (port) => listen(createServer({ noDelay: true }, (client) => relay(client, port))),
});
