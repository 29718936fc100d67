import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { BrokerProcess } from '../support/broker-process.js';
import { freePort } from '../support/free-port.js';
import type { NodeSettings } from './cluster-engine.js';

/** Each delivers every topic. */
export const DISPATCHERS = ['by-topic', 'by-key'] as const;

/** A broker process that keeps its publish port through a restart. */
export class ClusterNode {
  process!: BrokerProcess;
  /** The engine's name for the current process. */
  id = '';
  private adminUrl = '';

  private constructor(
    readonly index: number,
    private readonly cwd: string,
    private readonly port: number,
    private readonly settings: NodeSettings,
  ) {}

  /** Its requests to the consumer have the path `/<index>/messages`, which tells the test who sent them. */
  static async prepare(index: number, dir: string, consumerUrl: string, settings: NodeSettings): Promise<ClusterNode> {
    const cwd = join(dir, String(index));
    const common = { host: `${consumerUrl}/${index}`, patterns: ['**'], backoff: { 'initial-ms': 50, 'max-ms': 500 } };
    const mmmq = {
      admin: { port: 0 },
      dispatchers: [
        { name: 'by-topic', ...common, 'timeout-ms': 600_000 },
        { name: 'by-key', ...common, order: 'key' },
      ],
      schedules: [{ name: 'tick', cron: '* * * * * *', topic: 'tick' }],
      ...settings.mmmq,
    };
    await mkdir(join(cwd, 'config'), { recursive: true });
    await writeFile(join(cwd, 'config/mmmq.yaml'), JSON.stringify({ mmmq }));
    return new ClusterNode(index, cwd, await freePort(), settings);
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  async start(): Promise<void> {
    const { env, nodeArguments = [] } = this.settings;
    this.process = new BrokerProcess({ cwd: this.cwd, nodeArguments, env: { ...env, SERVER_PORT: String(this.port) } });
    await this.process.ready();
    this.adminUrl = await this.process.adminUrl();
  }

  /** @returns undefined unless the admin API responds with 200 */
  async admin<Body>(path: string, method = 'GET'): Promise<Body | undefined> {
    const body = method === 'GET' ? null : '{}';
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${this.adminUrl}/admin/v1/${path}`, { method, headers, body });
    const parsed = (await response.json()) as Body;
    return response.ok ? parsed : undefined;
  }

  async isReady(): Promise<boolean> {
    const response = await fetch(`${this.url}/health/ready`);
    await response.text();
    return response.ok;
  }
}
