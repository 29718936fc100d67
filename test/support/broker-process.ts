import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { endedAfterEach, NodeProcess, type NodeProcessOptions } from './node-process.js';
import { testEngine } from './test-engine.js';

const BROKER_MAIN = join(import.meta.dirname, '../../dist/main.js');

/** `data` is created in the working directory, as is `config/mmmq.yaml` if `config` is set. */
export interface BrokerProcessOptions extends NodeProcessOptions {
  /** The text of config/mmmq.yaml. */
  readonly config?: string;
}

/** The built standalone broker in a child process. Uses a free port unless the environment sets one. */
export class BrokerProcess extends NodeProcess {
  /** Set by {@link ready}. */
  url = '';

  constructor({ env, ...options }: NodeProcessOptions) {
    super(BROKER_MAIN, { ...options, env: { SERVER_PORT: '0', ...env } });
  }

  async ready(): Promise<void> {
    this.url = (await this.printed(/mmmq is ready on (http:\/\/\S+)/))[1] ?? '';
  }

  /** The URL of the admin port, which the settings must enable. */
  async adminUrl(): Promise<string> {
    return (await this.printed(/the console is at (\S+)\/console\//))[1] ?? '';
  }

  publish(message: unknown, headers: Record<string, string> = {}): Promise<Response> {
    return fetch(`${this.url}/messages`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body: typeof message === 'string' ? message : JSON.stringify(message),
    });
  }
}

export interface BrokerProcesses {
  /** Starts a broker without waiting for it. */
  spawn(options: BrokerProcessOptions): Promise<BrokerProcess>;
  /**
   * Starts a broker and waits until it is ready.
   * @throws {Error} if it exits or times out first
   */
  start(options: BrokerProcessOptions): Promise<BrokerProcess>;
}

/** Starts brokers and kills them after each test. Call at the top of a spec. */
export function brokerProcesses(): BrokerProcesses {
  const keep = endedAfterEach();
  const spawn = async (given: BrokerProcessOptions): Promise<BrokerProcess> => {
    const { config, ...options } = await onTestEngine(given);
    if (config !== undefined) {
      await mkdir(join(options.cwd, 'config'), { recursive: true });
      await writeFile(join(options.cwd, 'config/mmmq.yaml'), config);
    }
    return keep(new BrokerProcess(options));
  };
  return {
    spawn,
    start: async (options) => {
      const broker = await spawn(options);
      await broker.ready();
      return broker;
    },
  };
}

/** Applies the engine that the end-to-end specs run on, if there is one. */
async function onTestEngine(options: BrokerProcessOptions): Promise<BrokerProcessOptions> {
  const rootDir = options.env?.['MMMQ_BROKER_STORAGE_ROOT_DIR'] ?? join(options.cwd, 'data');
  const store = await testEngine()?.standalone?.(rootDir);
  if (store === undefined) return options;
  const env = { ...options.env, ...store.env };
  if (store.settings === undefined) return { ...options, env };
  const given = parse(options.config ?? '{}');
  return { ...options, env, config: JSON.stringify({ ...given, mmmq: { ...given.mmmq, ...store.settings } }) };
}
