import { AsyncResource } from 'node:async_hooks';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { Gate } from '../../support/gate.js';
import type { Client } from './clients.js';
import { CALLS, type Step } from './programs.js';
import { type Calls, codeOf, type Shop } from './shop.js';

const SLEEP_MS = 4;
/** More than a stream reads ahead, so that it occupies its connection. */
const STREAM_ROWS = 300;
const ROWS_WITH_STEPS = [1, 2, STREAM_ROWS];
/** How long a call waits for the savepoint of another branch, less a margin. */
const SAVEPOINT_WAIT_MS = 900;
/** The context of code that no transaction has started. */
const OUTSIDE = new AsyncResource('request');

class Declined extends Error {
  readonly code = 'declined';
}

/** A transaction or a savepoint. */
class Block {
  handle: unknown;
  hasCommitted = false;
  /** Whether the function of `withTransaction` has returned. */
  hasReturned = false;
  /** Whether its function has thrown, so that the rollback may have begun. */
  hasThrown = false;
  /** Whether one of its calls may be in progress while the next step runs. */
  hasLooseCalls = false;
  /** The following are set only on a transaction. */
  isAborted = false;
  isDoomed = false;
  isMissing = false;
  readonly ended = new Gate();
  readonly transaction: Block;

  constructor(
    readonly kind: string,
    readonly parent?: Block,
  ) {
    this.transaction = parent?.transaction ?? this;
  }

  get chain(): Block[] {
    return [this, ...(this.parent?.chain ?? [])];
  }
}

/** Where a step runs. */
interface Place {
  /** Names the step, its row and its call. */
  readonly path: string;
  readonly block?: Block;
  /** True in code whose timing differs between runs. */
  readonly isLoose?: boolean;
}

interface Call {
  readonly id: string;
  readonly block: Block | undefined;
  /** Set if `withTransaction` may have rejected it as too late. */
  mayBeLate?: boolean;
  isTooLate?: boolean;
}

/** One run of a program. */
export class Run {
  /** Why the result of this program means nothing. */
  skipReason: string | undefined;
  readonly #outcomes: { path: string; code: string; block: Block | undefined }[] = [];
  readonly #calls: Call[] = [];
  readonly #running: Promise<unknown>[] = [];
  #savepointCount = 0;

  constructor(
    readonly id: string,
    private readonly shop: Shop,
    private readonly client: Client,
    private readonly calls: Calls,
  ) {}

  async run(program: Step): Promise<void> {
    await this.#step({ name: 'try', steps: [program] }, { path: '' });
    while (this.#running.length > 0) await this.#running.pop();
    // Node reports unhandled rejections before this.
    await setImmediate();
  }

  /** What the application has seen. After a conflict, the first statement fails, and that may be one of mmmq. */
  get outcomes(): Record<string, string> {
    const comparable = this.#outcomes.filter(({ block }) => block?.transaction.isDoomed !== true);
    return Object.fromEntries(comparable.map(({ path, code }) => [path, code]));
  }

  /** The least and the most times that each call may be stored. */
  get expectedCopies(): [id: string, least: number, most: number][] {
    return this.#calls.map(({ id, block, mayBeLate, isTooLate }) => {
      const isKept = !isTooLate && (block?.chain.every(({ hasCommitted }) => hasCommitted) ?? true);
      return [id, Number(isKept && !mayBeLate), Number(isKept)];
    });
  }

  async #steps({ steps = [] }: Step, place: Place): Promise<void> {
    for (const [index, step] of steps.entries()) await this.#step(step, { ...place, path: `${place.path}.${index}` });
  }

  #step(step: Step, place: Place): unknown {
    const { name } = step;
    if (CALLS.includes(name)) return this.#call(name, place);
    switch (name) {
      case 'seq':
        return this.#steps(step, place);
      case 'sleep':
        return setTimeout(SLEEP_MS);
      case 'throw':
        throw new Declined();
      case 'try':
        return this.#try(step, place);
      case 'transaction':
      case 'serializable':
        return this.#transaction(step, place);
      case 'all':
        return this.#all(step, place);
      case 'void':
        return this.#unawaited(() => this.#steps(step, this.#loose(place)));
      case 'other':
        return this.#otherRequest(step, place);
      default:
        if (place.block === undefined) this.#skip('a step needs a transaction');
        return this.#stepInTransaction(step, place, place.block);
    }
  }

  async #stepInTransaction(step: Step, place: Place, { handle, transaction }: Block): Promise<unknown> {
    const { client } = this;
    if (place.isLoose && transaction.isDoomed) this.#skip('a statement races with a rollback');
    // The call of another branch has got the conflict. On a plain client, this would run in the next transaction.
    if (transaction.isDoomed && transaction.hasThrown) throw new Declined();
    switch (step.name) {
      case 'insert':
        return this.#statement(transaction, client.insert(handle, `${this.id}${place.path}`));
      case 'dup':
        return this.#statement(transaction, client.insert(handle, 'taken'));
      case 'read':
        return this.#statement(transaction, client.read(handle));
      case 'miss':
        transaction.isMissing = true;
        void setImmediate().then(() => (transaction.isMissing = false));
        if (transaction.isDoomed) this.#skip('a missing row may hide a conflict');
        return client.miss(handle);
      case 'conflict':
        if (transaction.kind !== 'serializable' || transaction.isDoomed) this.#skip('no conflict is possible');
        transaction.isDoomed = true;
        return this.shop.doom(client, handle);
      case 'stream':
        for await (const { n } of await client.stream(handle, STREAM_ROWS))
          if (ROWS_WITH_STEPS.includes(n)) await this.#steps(step, { ...place, path: `${place.path}.row${n}` });
        return undefined;
      case 'savepoint':
      case 'rawSavepoint':
        return this.#savepoint(step, place, place.block);
      case 'after': {
        const later = this.#loose(place, false);
        return this.#unawaited(() => transaction.ended.opened.then(() => this.#steps(step, later)));
      }
      case 'inHook': {
        const inHook = { path: place.path, block: transaction, isLoose: true };
        return client.onCommit(handle, 'before', () => this.#steps(step, inHook).catch(() => undefined));
      }
      // Work that starts here, and that a hook of the commit awaits.
      case 'beforeCommit':
      case 'afterCommit': {
        const [hookBegan, later] = [new Gate(), this.#loose(place, false)];
        const work = hookBegan.opened.then(() => this.#steps(step, later)).catch(() => undefined);
        return client.onCommit(handle, step.name.replace('Commit', ''), () => (hookBegan.open(), work));
      }
      default:
        throw new Error(`unknown step ${step.name}`);
    }
  }

  #call(name: string, place: Place): unknown {
    const { block, path } = place;
    const { isExplicit, isPrisma } = this.shop.setup;
    if (isPrisma && block?.transaction.isMissing) this.skipReason ??= 'Prisma skips a call in the tick of an error';
    const kind = name.replace(/^void(.)/, (_all, first) => first.toLowerCase());
    const isAwaited = name === kind && name !== 'emit';
    if (!isAwaited) this.#loose(place);
    const call: Call = { id: `${this.id}${path}`, block };
    this.#calls.push(call);
    let result = this.calls[kind](call.id);
    if (isExplicit && block?.hasReturned) {
      call.mayBeLate = name === 'emit';
      result = Promise.resolve(result).catch((error) => {
        call.isTooLate = /this code started has ended/.test(error.message);
        if (!call.isTooLate) throw error;
      });
    }
    return isAwaited ? result : undefined;
  }

  async #statement(transaction: Block, statement: Promise<unknown>): Promise<void> {
    try {
      await statement;
    } catch (error) {
      transaction.isAborted = true;
      throw error;
    }
  }

  async #try(step: Step, place: Place): Promise<void> {
    const { path, block, isLoose } = place;
    const code = await this.#steps(step, place).then(() => 'resolved', codeOf);
    if (isLoose) return;
    this.#outcomes.push({ path, code, block });
    // Its COMMIT would roll back, and report success.
    if (block?.transaction.isAborted && this.client === this.shop.setup.plain) this.#skip('it fails without mmmq');
  }

  async #transaction(step: Step, { path, block: outer }: Place): Promise<void> {
    if (outer?.transaction.isDoomed) this.#skip('a transaction races with a conflict');
    const block = new Block(step.name);
    try {
      await this.#open(step, block, path, (work) => this.client.transaction(work, step.name === 'serializable'));
    } catch (error) {
      if (!block.isDoomed) throw error;
      this.#outcomes.push({ path: `conflict${path}`, code: codeOf(error), block: undefined });
      throw new Declined();
    } finally {
      block.ended.open();
    }
  }

  async #savepoint(step: Step, { path }: Place, outer: Block): Promise<void> {
    const isRaw = step.name === 'rawSavepoint';
    const isUnseen = isRaw || this.shop.setup.isExplicit;
    const hasLooseCalls = () => outer.chain.some((block) => block.hasLooseCalls);
    if (isUnseen && hasLooseCalls()) this.#skip('the manual says to await each call before such a savepoint');
    const startMs = performance.now();
    const open = (work) => (isRaw ? this.#rawSavepoint(outer.handle, work) : this.client.savepoint(outer.handle, work));
    try {
      await this.#open(step, new Block(step.name, outer), path, open);
    } catch (error) {
      outer.transaction.isAborted = false;
      if (hasLooseCalls() && performance.now() - startMs > SAVEPOINT_WAIT_MS)
        this.skipReason ??= 'a call has waited in vain for a savepoint';
      throw error;
    }
  }

  async #rawSavepoint(handle: unknown, work: (handle: unknown) => Promise<void>): Promise<void> {
    const name = `own${(this.#savepointCount += 1)}`;
    await this.client.run(handle, `SAVEPOINT ${name}`);
    try {
      await work(handle);
      await this.client.run(handle, `RELEASE ${name}`);
    } catch (error) {
      await this.client.run(handle, `ROLLBACK TO ${name}`);
      throw error;
    }
  }

  async #open(step: Step, block: Block, path: string, open: (work) => Promise<unknown>): Promise<void> {
    await open(async (handle) => {
      block.handle = handle;
      try {
        await this.#steps(step, { path, block });
      } catch (error) {
        block.hasThrown = true;
        throw error;
      }
      block.hasReturned = true;
    });
    block.hasCommitted = true;
  }

  #all({ steps = [] }: Step, place: Place): Promise<unknown> {
    const loose = this.#loose(place);
    const branches = steps.map(async (step, index) =>
      this.#step(step, { ...(index === 0 ? place : loose), path: `${place.path}.${index}` }),
    );
    this.#running.push(Promise.allSettled(branches));
    return Promise.all(branches);
  }

  #otherRequest(step: Step, { path, block }: Place): void {
    if (block?.transaction.isDoomed) this.#skip('a request races with a conflict');
    const handle = () => void this.#running.push(this.#try(step, { path }));
    this.#running.push(OUTSIDE.runInAsyncScope(() => (this.client.onSocket ?? ((now) => now()))(handle)));
  }

  /** An async method that its caller starts with `void`. Nothing handles its rejection. */
  #unawaited(work: () => Promise<void>): void {
    const done = new Gate();
    this.#running.push(done.opened);
    void work().finally(() => done.open());
  }

  #loose(place: Place, startsNow = true): Place {
    if (place.block?.kind === 'rawSavepoint') this.#skip('the manual says to await each call in such a savepoint');
    if (place.block !== undefined && startsNow) for (const block of place.block.chain) block.hasLooseCalls = true;
    return { ...place, isLoose: true };
  }

  #skip(reason: string): never {
    this.skipReason ??= reason;
    throw new Declined();
  }
}
