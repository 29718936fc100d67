import { fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const WORKER = join(import.meta.dirname, 'worker.mjs');
/** A worker ends by itself, unless it is blocked. */
const EXIT_LIMIT_MS = 30_000;

/** Such a spec forces many full collections. Each takes seconds on the heap that earlier specs leave in a worker. */
function measuresHeap(spec) {
  return readFileSync(spec, 'utf8').includes('heapAfterCollection');
}

/** A process that runs one spec at a time. */
class Worker {
  #child;
  #ending;
  #onReply;

  constructor(nodeFlags, env) {
    const execArgv = ['--experimental-vm-modules', ...nodeFlags];
    this.#child = fork(WORKER, { execArgv, env, silent: true });
    this.#child.stdout.on('data', (chunk) => process.stdout.write(chunk));
    this.#child.stderr.on('data', (chunk) => process.stderr.write(chunk));
    // Jest's own messages, about single tests, are arrays.
    this.#child.on('message', (message) => Array.isArray(message) || this.#onReply(message));
    this.#ending = new Promise((resolve) => {
      this.#child.on('error', (error) => resolve(error.message));
      this.#child.on('exit', (exitCode, signal) => resolve(signal ?? exitCode));
    });
  }

  get isAlive() {
    return this.#child.connected;
  }

  /** @returns the reply of worker.mjs */
  async ask(request) {
    const reply = new Promise((resolve) => (this.#onReply = resolve));
    const crash = this.#ending.then((ending) => {
      const error = new Error(`the process of this spec ended with ${ending}`);
      return { error };
    });
    this.#child.send(request);
    return await Promise.race([reply, crash]);
  }

  async end() {
    if (this.isAlive) this.#child.disconnect();
    const timer = setTimeout(() => {
      console.error('A worker did not exit, and was killed.');
      this.#child.kill('SIGKILL');
    }, EXIT_LIMIT_MS);
    await this.#ending;
    clearTimeout(timer);
    // A process that a spec has left behind may hold the other ends.
    this.#child.stdout.destroy();
    this.#child.stderr.destroy();
  }
}

/**
 * Runs specs in worker processes. A new worker must compile Jest and the libraries again, so lanes with the same Node
 * and flags share workers. A spec whose worker crashes fails, and is not run again.
 */
export class WorkerPool {
  #globalConfig;
  #resolver;
  /** Each idle worker, with its Node and flags. */
  #idle = new Map();

  /** @param context of any project, because all have the same files and resolver */
  constructor(globalConfig, { config, moduleMap }) {
    this.#globalConfig = globalConfig;
    this.#resolver = { config, serializableModuleMap: moduleMap.toJSON() };
  }

  /** @returns Jest's result of the spec */
  async run({ path, context }, { nodeFlags, env }) {
    const kind = nodeFlags.join(' ');
    const used = measuresHeap(path) ? undefined : this.#takeIdle(kind);
    const worker = used ?? new Worker(nodeFlags, env);
    const job = { path, config: context.config, globalConfig: this.#globalConfig, context: {} };
    const { result, error, heapBytes } = await worker.ask({ job, env, resolver: this.#resolver });
    if (worker.isAlive && heapBytes < this.#globalConfig.workerIdleMemoryLimit) this.#idle.set(worker, kind);
    else await worker.end();
    if (error !== undefined) throw error;
    return result;
  }

  async close() {
    await Promise.all([...this.#idle.keys()].map((worker) => worker.end()));
  }

  #takeIdle(kind) {
    const worker = [...this.#idle.keys()].find((each) => each.isAlive && this.#idle.get(each) === kind);
    this.#idle.delete(worker);
    return worker;
  }
}
