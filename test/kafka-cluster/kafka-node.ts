import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { eventually } from './eventually.js';
import type { ClassOptions, Installation } from './installation.js';
import type { NodePorts } from './node-ports.js';
import type { Watchdog } from './watchdog.js';

/** Small heap, tuned for startup time rather than peak performance. */
const SMALL = { memoryMb: 320, isLongRunning: false };
const MEASURED = { memoryMb: 512, isLongRunning: true };
const START_LIMIT_MS = 90_000;
const SHOWN_LOG_BYTES = 4_000;

/** One Kafka process that acts as both broker and controller. */
export class KafkaNode {
  private process: ChildProcess | undefined;
  private readonly logFile: string;

  constructor(
    readonly id: number,
    readonly ports: NodePorts,
    private readonly directory: string,
    private readonly installation: Installation,
    private readonly watchdog: Watchdog,
    private readonly isMeasured: boolean,
  ) {
    this.logFile = join(directory, `node-${id}.log`);
  }

  get isRunning(): boolean {
    return this.process !== undefined;
  }

  get pid(): number {
    return this.installation.pidOf(this.name, this.running());
  }

  get dataDirectory(): string {
    return join(this.directory, `node-${this.id}`);
  }

  /** Output since the last start: warnings and errors, plus info messages in a container. */
  get log(): string {
    return readFileSync(this.logFile, 'utf8');
  }

  /** Adds properties for the next start. They replace earlier ones of the same name. */
  async configure(properties: Readonly<Record<string, string>>): Promise<void> {
    await appendFile(
      this.propertiesFile,
      Object.entries(properties)
        .map(([name, value]) => `${name}=${value}\n`)
        .join(''),
    );
  }

  async format(clusterId: string): Promise<void> {
    const args = ['format', '-t', clusterId, '-c', this.propertiesFile];
    const child = this.spawn('kafka.tools.StorageTool', {}, args);
    const [code] = (await once(child, 'exit')) as [number | null];
    if (code !== 0) throw new Error(`node ${this.id} could not be formatted: ${this.log}`);
  }

  /** Starts the node without waiting for it. */
  launch(): void {
    if (this.process !== undefined) throw new Error(`node ${this.id} is already running`);
    const options = {
      ...(this.isMeasured ? MEASURED : SMALL),
      name: this.name,
      logger: 'kafka.server.KafkaRaftServer',
    };
    const child = this.spawn('kafka.Kafka', options, [this.propertiesFile]);
    this.process = child;
    child.once('exit', () => {
      if (this.process === child) this.process = undefined;
    });
  }

  /** Waits until the node logs that it has started, which means it is registered with the controllers and unfenced. */
  async started(): Promise<void> {
    await eventually(
      `node ${this.id} starts`,
      async () => {
        if (!this.isRunning) return true;
        return this.log.includes('Kafka Server started');
      },
      START_LIMIT_MS,
    );
    if (!this.isRunning) throw new Error(`node ${this.id} exited during startup: ${this.log.slice(-SHOWN_LOG_BYTES)}`);
  }

  /** Sends the signal and waits for the process to exit. */
  async end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const child = this.running();
    const ended = once(child, 'exit');
    this.signal(signal);
    await ended;
  }

  pause(): void {
    this.signal('SIGSTOP');
  }

  resume(): void {
    this.signal('SIGCONT');
  }

  private get propertiesFile(): string {
    return join(this.directory, `node-${this.id}.properties`);
  }

  /** Unique on this machine, because it includes the name of the cluster directory. */
  private get name(): string {
    return `${basename(this.directory)}-${this.id}`;
  }

  private signal(signal: NodeJS.Signals): void {
    this.installation.signal(this.name, this.running(), signal);
  }

  private running(): ChildProcess {
    if (this.process === undefined) throw new Error(`node ${this.id} is not running`);
    return this.process;
  }

  private spawn(className: string, options: Omit<ClassOptions, 'directory'>, args: readonly string[]): ChildProcess {
    const { command } = this.installation;
    const java = this.installation.classArguments(className, { ...options, directory: this.directory });
    const log = openSync(this.logFile, 'w');
    try {
      return this.watchdog.spawn(command, [...java, ...args], { cwd: this.directory, output: log });
    } finally {
      closeSync(log);
    }
  }
}
