import { once } from 'node:events';
import { type AddressInfo, createServer, type LookupFunction, type Server, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from '@jest/globals';
import { Host, type ConsumerReply } from '../../../foundation/core/index.js';
import { HOST_NOT_ALLOWED, RoutedConsumerClient } from './index.js';

let server: Server;

afterEach(() => void server.close());

async function listen(onRequest: (socket: Socket) => void): Promise<number> {
  server = createServer((socket) => socket.on('error', () => undefined).once('data', () => onRequest(socket)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

function die(socket: Socket): void {
  server.close();
  socket.destroy();
}

function post(origin: string, detectsCrash: boolean, client = new RoutedConsumerClient({})): Promise<ConsumerReply> {
  const { signal } = new AbortController();
  const request = { path: '/messages', headers: {}, body: Buffer.from('{}'), timeoutMs: 20_000, maxAnswerBytes: 100 };
  return client.post({ ...request, host: Host.of(origin), signal, detectsCrash });
}

const PLAIN_FAILURE = { kind: 'failure', reason: expect.any(String), failureCause: { kind: 'dropped' } };

describe('hasCrashed', () => {
  it('is set if the consumer drops a suspect and then refuses connections, but not while it stays down', async () => {
    const origin = `http://127.0.0.1:${await listen(die)}`;
    expect(await post(origin, true)).toEqual({ ...PLAIN_FAILURE, hasCrashed: true });
    expect(await post(origin, true)).toEqual({
      kind: 'failure',
      reason: 'connection refused (ECONNREFUSED)',
      failureCause: { kind: 'unreachable' },
    });
  });

  it('is not set for a message that is no suspect', async () => {
    expect(await post(`http://127.0.0.1:${await listen(die)}`, false)).toEqual(PLAIN_FAILURE);
  });

  it('is not set if the consumer still listens, which gets no second request', async () => {
    let requests = 0;
    const port = await listen((socket) => {
      requests += 1;
      socket.resetAndDestroy();
    });
    expect(await post(`http://127.0.0.1:${port}`, true)).toEqual(PLAIN_FAILURE);
    expect(requests).toBe(1);
  });

  it('is not set if the name no longer resolves to an allowed address', async () => {
    const port = await listen(die);
    const lookup: LookupFunction = (_name, { all }, callback) =>
      process.nextTick(() => {
        if (!server.listening) callback(Object.assign(new Error('no'), { code: HOST_NOT_ALLOWED }), []);
        else if (all === true) callback(null, [{ address: '127.0.0.1', family: 4 }]);
        else callback(null, '127.0.0.1', 4);
      });
    expect(await post(`http://localhost:${port}`, true, new RoutedConsumerClient({}, lookup))).toEqual(PLAIN_FAILURE);
  });

  it('is not set if it is the proxy that died', async () => {
    const port = await listen(die);
    const client = new RoutedConsumerClient({ proxy: { host: '127.0.0.1', port } });
    expect(await post(`https://127.0.0.1:${port}`, true, client)).toEqual(PLAIN_FAILURE);
  });
});
