import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { BrokerProcess } from '../support/broker-process.js';
import { freePort } from '../support/free-port.js';

/** The built standalone broker with its admin port. It outlives a test, and keeps its address over a restart. */
export class ConsoleBroker {
  private process: BrokerProcess | undefined;

  private constructor(
    private readonly directory: string,
    readonly origin: string,
    private readonly token: string | undefined,
  ) {}

  /** @param settings the `mmmq` section of the settings file */
  static async create(settings: object, token?: string): Promise<ConsoleBroker> {
    const [directory, port] = [await mkdtemp(join(tmpdir(), 'mmmq-test-')), await freePort()];
    const mmmq = { ...settings, admin: { port, 'allowed-hosts': ['127.0.0.1/32'] } };
    await mkdir(join(directory, 'config'));
    await writeFile(join(directory, 'config/mmmq.yaml'), stringify({ mmmq }));
    return new ConsoleBroker(directory, `http://127.0.0.1:${port}`, token);
  }

  /** The main port, which changes with a restart. */
  get url(): string {
    return this.process?.url ?? '';
  }

  async start(): Promise<void> {
    this.process = new BrokerProcess({ cwd: this.directory });
    await this.process.ready();
  }

  async kill(): Promise<void> {
    await this.process?.end('SIGKILL');
  }

  async remove(): Promise<void> {
    await this.kill();
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Calls the admin API. A string body is sent as it is. */
  async call<T>(method: string, path: string, body?: object | string): Promise<T> {
    const authorization = this.token === undefined ? {} : { authorization: `Bearer ${this.token}` };
    const response = await fetch(`${this.origin}/admin/v1/${path}`, {
      method,
      headers: { 'content-type': 'application/json', ...authorization },
      body: typeof body === 'object' ? JSON.stringify(body) : (body ?? null),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return JSON.parse(text || 'null') as T;
  }

  /** Publishes the contents `{ n: 0 }` and upwards, with ids and three keys. */
  async publishMany(topic: string, count: number): Promise<void> {
    for (let n = 0; n < count; n += 1) {
      await this.call('POST', 'messages', { topic, id: `${topic}-${n}`, key: `customer-${n % 3}`, content: { n } });
    }
  }
}
