import { readFile, rename, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Gate } from '../support/gate.js';
import type { NodeProcess, NodeProcessOptions } from '../support/node-process.js';

const EXAMPLE = join(import.meta.dirname, '../../examples/dist/three-services');

/** The line that each application logs when it is ready. */
const READY = {
  broker: /listening on (\S+), storing messages/,
  mailer: /listening on (\S+)\/messages, writing mails/,
  shop: /listening on (\S+)\/orders/,
};
export type ApplicationName = keyof typeof READY;

/** One mail sent by the mailer. */
export interface Mail {
  readonly topic: string;
  readonly offset: number;
  readonly order: string;
  readonly to: string;
}

/**
 * Runs the example's three applications as processes in one directory. Each picks a free port and keeps it across
 * restarts.
 */
export class Company {
  private readonly running = new Map<ApplicationName, NodeProcess>();
  private readonly urls: Record<ApplicationName, string> = { broker: '', mailer: '', shop: '' };
  private shop = new Gate();

  private constructor(
    private readonly dir: string,
    private readonly newProcess: (script: string, options: NodeProcessOptions) => NodeProcess,
  ) {}

  static async open(
    dir: string,
    newProcess: (script: string, options: NodeProcessOptions) => NodeProcess,
  ): Promise<Company> {
    const company = new Company(dir, newProcess);
    // Start each server before its client, which needs to know its port.
    for (const name of ['mailer', 'broker', 'shop'] as const) await company.start(name);
    return company;
  }

  get brokerDir(): string {
    return join(this.dir, 'examples/three-services/data/broker');
  }

  /** Starts an application and waits until it is ready. */
  async start(name: ApplicationName): Promise<void> {
    const { broker, mailer, shop } = this.urls;
    const env = {
      BROKER_PORT: portOf(broker),
      MAILER_PORT: portOf(mailer),
      SHOP_PORT: portOf(shop),
      BROKER_URL: broker,
      MAILER_URL: mailer,
      NO_COLOR: '1',
    };
    const application = this.newProcess(join(EXAMPLE, name, 'main.js'), { cwd: this.dir, env });
    this.running.set(name, application);
    this.urls[name] = (await application.printed(READY[name]))[1] ?? '';
    if (name === 'shop') this.shop.open();
  }

  async end(name: ApplicationName, signal: NodeJS.Signals): Promise<void> {
    if (name === 'shop') this.shop = new Gate();
    await this.running.get(name)?.end(signal);
  }

  /** Waits for matching output since the application's last startup. */
  async printed(name: ApplicationName, pattern: RegExp): Promise<void> {
    await this.running.get(name)?.printed(pattern);
  }

  /** Resolves when the shop is running. */
  get shopIsOpen(): Promise<unknown> {
    return this.shop.opened;
  }

  /** Sends one order request. Rejects if the shop does not respond. */
  async order(
    order: object,
    key: string,
  ): Promise<{ readonly status: number; readonly body: Record<string, unknown> }> {
    const response = await fetch(`${this.urls.shop}/orders`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': key },
      body: JSON.stringify(order),
    });
    return { status: response.status, body: (await response.json()) as Record<string, unknown> };
  }

  /** Moves the fake mail server's directory away. */
  breakMailServer(): Promise<void> {
    return rename(this.mailServerDir, `${this.mailServerDir}.away`);
  }

  restoreMailServer(): Promise<void> {
    return rename(`${this.mailServerDir}.away`, this.mailServerDir);
  }

  /** The size of the mail file, which grows with each mail. */
  async mailBytes(): Promise<number> {
    return (await stat(this.mailFile)).size;
  }

  /** Returns all mails in the order in which they were sent. */
  async mails(): Promise<readonly Mail[]> {
    const lines = (await readFile(this.mailFile, 'utf8')).split('\n').slice(0, -1);
    return lines.map((line) => {
      const { messageId, to, text } = JSON.parse(line) as { messageId: string; to: string; text: string };
      const [topic = '', offset] = messageId.split('/');
      return { topic, offset: Number(offset), order: / order (\S+) of /.exec(text)?.[1] ?? '', to };
    });
  }

  private get mailServerDir(): string {
    return join(this.dir, 'examples/three-services/data/mail-server');
  }

  private get mailFile(): string {
    return join(this.mailServerDir, 'mails.ndjson');
  }
}

/** Returns 0 (any free port) if there is no URL yet. */
function portOf(url: string): string {
  return url === '' ? '0' : new URL(url).port;
}
