import { connect, type Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { serveCalls } from './called-program.js';
import type { Publishes } from './load-generator.js';
import { loadCalls } from './load.js';
import { messageOf, topicOf } from './messages.js';
import { cpuMsOf } from './process-usage.js';
import { programInput } from './program.js';
import { Tally } from './tally.js';

const RESPONSE_BUFFER_BYTES = 16 * 1024;
const NO_ID = '0'.repeat(20);
/** Starts at microseconds since the epoch, so that runs do not share ids. */
let lastId = BigInt(Date.now()) * 1_000n;

const CONTENT_LENGTH = /\r\ncontent-length: (\d+)\r\n/i;

/** One connection with one request in flight. Requests are prebuilt, and responses are parsed only as far as needed. */
class Client {
  private socket: Socket | undefined;
  private sentAtMs = 0;
  private response = '';
  private onDrained: (() => void) | undefined;

  constructor(
    private readonly requests: readonly Buffer[],
    private next: number,
  ) {}

  /**
   * Publishes until the slice ends. Connects in the first slice, because a server closes a silent connection, and then
   * stays connected.
   */
  run(): Promise<void> {
    if (this.socket === undefined) this.connect();
    else this.send();
    return new Promise((resolve) => (this.onDrained = resolve));
  }

  private connect(): void {
    const buffer = Buffer.allocUnsafe(RESPONSE_BUFFER_BYTES);
    const callback = (bytes: number): boolean => this.receive(buffer.toString('latin1', 0, bytes));
    this.socket = connect({ host: url.hostname, port: Number(url.port), noDelay: true, onread: { buffer, callback } });
    this.socket.on('connect', () => this.send());
    this.socket.on('end', () => fail('the server closed the connection'));
    this.socket.on('error', (error) => fail(error.message));
  }

  private send(): void {
    const request = this.requests[this.next % this.requests.length];
    this.next += 1;
    this.sentAtMs = performance.now();
    if (request !== undefined) this.socket?.write(load.withIds === true ? withNextId(request) : request);
  }

  private receive(text: string): boolean {
    this.response += text;
    const headEnd = this.response.indexOf('\r\n\r\n');
    if (headEnd === -1) return true;
    if (!this.response.startsWith('HTTP/1.1 200 ')) fail(`status is not 200: ${this.response}`);
    const bodyBytes =
      CONTENT_LENGTH.exec(this.response)?.[1] ?? fail(`response has no content-length: ${this.response}`);
    if (this.response.length < headEnd + 4 + Number(bodyBytes)) return true;
    this.response = '';
    tally.record(performance.now() - this.sentAtMs);
    if (tally.isRunning) this.send();
    else this.onDrained?.();
    return true;
  }
}

function withNextId(request: Buffer): Buffer {
  lastId += 1n;
  const own = Buffer.from(request);
  own.write(String(lastId).padStart(NO_ID.length, '0'), own.indexOf(NO_ID), 'latin1');
  return own;
}

function fail(reason: string): never {
  throw new Error(`a publish failed: ${reason}`);
}

function requestTo(topic: string, { messageBytes, messagesPerRequest, withIds, authorization }: Publishes): Buffer {
  const message = messageOf(topic, messageBytes, withIds === true ? NO_ID : undefined);
  const body = messagesPerRequest === undefined ? message : `${message}\n`.repeat(messagesPerRequest);
  const contentType = messagesPerRequest === undefined ? 'application/json' : 'application/x-ndjson';
  const head = [
    `POST ${url.pathname} HTTP/1.1`,
    `host: ${url.host}`,
    ...(authorization === undefined ? [] : [`authorization: ${authorization}`]),
    `content-type: ${contentType}`,
    `content-length: ${body.length}`,
  ];
  return Buffer.from(`${head.join('\r\n')}\r\n\r\n${body}`);
}

const load = programInput<Publishes>();
const url = new URL(load.url);
const requests = Array.from({ length: load.topics }, (_, index) => requestTo(topicOf(index), load));
const tally = new Tally({ inFlight: load.clients, serverCpuMs: () => cpuMsOf(load.serverPid) });
const clients = Array.from({ length: load.clients }, (_, index) => new Client(requests, index));
serveCalls(loadCalls(tally, { run: () => Promise.all(clients.map((client) => client.run())) }));
