import { afterEach, beforeEach } from '@jest/globals';
import type { INestApplication } from '@nestjs/common';
import { DispatcherModule } from '../../src/broker/dispatcher/index.js';
import { OperationsModule } from '../../src/broker/operations/operations.module.js';
import type { BrokerOptions, DispatcherDefinition } from '../../src/broker/settings/index.js';
import { brokerApplication } from './broker-application.js';
import { MemoryEngine } from './memory-engine.js';
import { ack, TestConsumer, type TestAnswer } from './test-consumer.js';

export interface NodeOptions {
  readonly broker?: BrokerOptions;
  /** Settings of the dispatcher `billing`, or null for a node without it. */
  readonly billing?: Partial<DispatcherDefinition> | null;
}

/** A broker with the admin API on one node of a memory engine. */
export class MemoryNode {
  private closing: Promise<void> | undefined;

  constructor(
    readonly engine: MemoryEngine,
    readonly app: INestApplication,
    readonly url: string,
  ) {}

  /** @param route such as `GET topics` */
  async call(route: string, body?: unknown, headers: Record<string, string> = {}) {
    const [method, path] = route.split(' ');
    const response = await fetch(`${this.url}/admin/v1/${path}`, {
      method,
      headers: { 'content-type': 'application/json', ...headers },
      ...(method !== 'GET' && method !== 'DELETE' && { body: JSON.stringify(body ?? {}) }),
    });
    const text = await response.text();
    return { status: response.status, body: text === '' ? undefined : JSON.parse(text) };
  }

  async get(path: string) {
    return (await this.call(`GET ${path}`)).body;
  }

  async publish(count = 1, topic = 'order.a', key?: string): Promise<number> {
    const response = await fetch(`${this.url}/messages/batch`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(Array.from({ length: count }, (_, content) => ({ topic, content, key }))),
    });
    await response.text();
    return response.status;
  }

  close(): Promise<void> {
    return (this.closing ??= this.app.close());
  }
}

/** Two nodes of one memory engine and a real consumer. The node that starts first gets every claim and role. */
export class MemoryCluster {
  engines!: [MemoryEngine, MemoryEngine];
  consumer!: TestConsumer;
  respond: TestAnswer = ack;
  private nodes: MemoryNode[] = [];

  /** Call it at the top of a spec. */
  constructor() {
    beforeEach(async () => {
      const first = new MemoryEngine();
      this.engines = [first, first.peer()];
      this.respond = ack;
      this.consumer = await TestConsumer.start((message, response) => this.respond(message, response));
    });
    afterEach(async () => {
      await this.consumer.stop();
      await Promise.all(this.nodes.splice(0).map((node) => node.close()));
    });
  }

  async startBoth(options: NodeOptions = {}): Promise<[MemoryNode, MemoryNode]> {
    return [await this.start(this.engines[0], options), await this.start(this.engines[1], options)];
  }

  async start(engine: MemoryEngine, { broker, billing = {} }: NodeOptions = {}): Promise<MemoryNode> {
    const backoff = { initialMs: 600_000, maxMs: 600_000 };
    const definition = { name: 'billing', host: this.consumer.url, patterns: ['order.**'], backoff, ...billing };
    const imports = [
      DispatcherModule.forRoot(billing === null ? [] : [definition]),
      OperationsModule.forRoot({ guards: [{ canActivate: () => true }], admin: { allowedHosts: ['127.0.0.1'] } }),
    ];
    const { app, url } = await brokerApplication({ engine, ...(broker && { broker }), metadata: { imports } });
    const node = new MemoryNode(engine, app, url);
    this.nodes.push(node);
    return node;
  }
}
