import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { prismaTransaction, withoutTransaction, withTransaction, typeOrmTransaction } from 'mmmq';
import { load } from '../../library-versions/library-set.js';
import { Gate } from '../../support/gate.js';
import { until } from '../../support/until.js';
import type { Client } from './clients.js';
import { type Calls, codeOf, isConflict, type Shop } from './shop.js';

/** The ids of a case's rows and calls get a prefix, so each case sees only its own. */
export interface Case extends Client, Calls {
  readonly shop: Shop;
}

/** Each returns what the application has seen. cases.spec.ts has the right results. */
type Cases = Record<string, (given: Case) => Promise<unknown>>;

const DECLINED = Object.assign(new Error('declined'), { code: 'declined' });
/** This role may not write to the store. */
const DROP_PERMISSIONS = 'SET LOCAL ROLE pg_monitor';
const ROWS = 300;
/** Longer than a call waits for a stream or a commit. */
const SLOW_S = 1.5;

const outcomeOf = (promise: unknown): Promise<string> =>
  Promise.resolve(promise).then(
    () => 'resolved',
    (error) => (isConflict(error) ? 'conflict' : codeOf(error)),
  );
const range = (length: number): number[] => Array.from({ length }, (_, index) => index);
const logged = ({ log }: Shop, pattern: RegExp): number => log.filter((line) => pattern.test(line)).length;

function declined(transaction: Client['transaction'], work: (handle) => unknown): Promise<string> {
  return outcomeOf(
    transaction(async (handle) => {
      await work(handle);
      throw DECLINED;
    }),
  );
}

/** Four callers place 100 orders, and retry on a conflict. It returns the other failures. */
function orders(lastLine: (given: Case, id: string) => unknown): Cases[string] {
  return async (given) => {
    const failures: string[] = [];
    const place = async (id: string): Promise<void> => {
      const placing = given.transaction(async (handle) => {
        await given.read(handle);
        await given.insert(handle, id);
        await lastLine(given, id);
      }, true);
      const outcome = await outcomeOf(placing);
      if (outcome === 'conflict') await place(id);
      else if (outcome !== 'resolved') failures.push(outcome);
    };
    const caller = async (number: number) => {
      for (const order of range(25)) await place(`${number}.${order}`);
    };
    await Promise.all(range(4).map(caller));
    return failures;
  };
}

/** Its rollback undoes the failure of a statement. */
async function inOwnSavepoint({ run }: Case, handle, work: () => Promise<unknown>): Promise<void> {
  await run(handle, 'SAVEPOINT own');
  await work().catch(() => undefined);
  await run(handle, 'ROLLBACK TO own');
}

/** These work on 0.7.0 too. */
export const RELEASED: Cases = {
  'rolls back its own savepoint around calls': (given) =>
    outcomeOf(
      given.transaction(async (handle) => {
        await inOwnSavepoint(given, handle, () => Promise.all([given.emitAsync('event'), given.add('job')]));
        await given.add('kept');
      }),
    ),

  'changes its role and becomes read-only after its calls': ({ transaction, run, emitAsync, add }) =>
    outcomeOf(
      transaction(async (handle) => {
        await Promise.all([emitAsync('event'), add('job')]);
        await run(handle, DROP_PERMISSIONS);
        await run(handle, 'SET TRANSACTION READ ONLY');
      }),
    ),

  'falls back after a call in a read-only transaction': ({ transaction, run, add }) =>
    transaction(async (handle) => {
      await run(handle, 'SET TRANSACTION READ ONLY');
      const error = await add('job').catch((thrown) => thrown);
      await withoutTransaction(() => add('fallback'));
      return [error.code, error.message];
    }),

  'rolls back its own savepoint around a failed write': (given) =>
    outcomeOf(
      given.transaction(async (handle) => {
        await inOwnSavepoint(given, handle, () => given.run(handle, DROP_PERMISSIONS).then(() => given.add('job')));
        await given.insert(handle, 'order');
      }),
    ),

  'commits by itself, and then throws': ({ transaction, run, emitAsync, add }) =>
    declined(transaction, async (handle) => {
      await Promise.all([emitAsync('event'), add('job')]);
      await run(handle, 'COMMIT');
    }),

  async 'falls back after a call that follows a rollback'({ transaction, add }) {
    const ended = new Gate();
    let late: Promise<unknown>;
    await declined(transaction, () => void (late = ended.opened.then(() => add('job'))));
    ended.open();
    return late.catch(async (error) => (await withoutTransaction(() => add('fallback')), error.code));
  },

  'wraps the error of a call that has lost a conflict': (given) =>
    given
      .transaction(async (handle) => {
        await given.shop.doom(given, handle);
        await given.add('job').catch((cause) => Promise.reject(new RangeError('not placed', { cause })));
      }, true)
      .catch((error) => error.name),

  'wraps the error of a statement after such a call': (given) =>
    given
      .transaction(async (handle) => {
        await given.shop.doom(given, handle);
        await given.add('job').catch(() => undefined);
        await given.read(handle).catch((cause) => Promise.reject(new RangeError('not placed', { cause })));
      }, true)
      .catch((error) => error.name),

  'throws its own error after such a call': (given) =>
    declined(
      (work) => given.transaction(work, true),
      async (handle) => {
        await given.shop.doom(given, handle);
        await given.add('job').catch(() => undefined);
      },
    ),

  async 'throws its own error after an inner block has reported the conflict of two calls'(given) {
    const adapt = given.shop.setup.isPrisma ? prismaTransaction : typeOrmTransaction;
    const joined = (handle, work) => withTransaction(adapt(handle), work);
    const after = (inner) =>
      declined(
        (work) => given.transaction(work, true),
        async (handle) => {
          await given.shop.doom(given, handle);
          await inner(handle, () => Promise.all([given.add('job'), given.produce('event')])).catch(() => undefined);
        },
      );
    // Prisma 6 has no savepoints.
    return [await after(joined), await after(given.savepoint ?? joined)];
  },

  'gets the error of its own call': async ({ transaction, shop }) => {
    let thrown: unknown;
    const invalid = () => shop.queue.add('job', {}, { jobId: '1' }).catch((error) => Promise.reject((thrown = error)));
    return transaction(invalid).catch((error) => error === thrown);
  },
};

export const RELEASED_ON_TYPEORM: Cases = {
  'rolls back its own savepoint around a failed write in a commit hook': (given) =>
    outcomeOf(
      given.transaction(async (manager) => {
        await given.insert(manager, 'order');
        const fail = () => given.run(manager, DROP_PERMISSIONS).then(() => given.add('job'));
        given.onCommit(manager, 'before', () => inOwnSavepoint(given, manager, fail));
      }),
    ),

  async 'catches a call whose statements a query hook forbids'(given) {
    const beforeQuery = ({ query }) => {
      if (query.startsWith('SELECT 1 AS n')) throw DECLINED;
    };
    given.native.subscribers.push({ beforeQuery });
    const placing = given.transaction(async (manager) => {
      await given.insert(manager, 'order');
      await given.add('job').catch(() => undefined);
    });
    return outcomeOf(placing).finally(() => given.native.subscribers.pop());
  },

  async 'gets the unhandled rejection of a call that times out in a hook, if the commit succeeds'(given) {
    const hasTimedOut = new Gate();
    const beforeQuery = ({ query }) => {
      if (!query.includes('set_config')) return;
      hasTimedOut.open();
      throw new Error('Query read timeout');
    };
    given.native.subscribers.push({ beforeQuery });
    const reported = once(process, 'unhandledRejection');
    const placing = given.transaction(async (manager) => {
      await given.insert(manager, 'order');
      given.onCommit(manager, 'before', () => (void given.add('job'), hasTimedOut.opened.then(() => setImmediate())));
    });
    const [outcome, [reason]] = await Promise.all([outcomeOf(placing), reported]);
    given.native.subscribers.pop();
    return [outcome, reason.message];
  },

  async 'calls during a slow commit hook of a read-only transaction'(given) {
    let late: Promise<string>;
    await given.transaction(async (manager) => {
      await manager.query('SET TRANSACTION READ ONLY');
      const began = new Gate();
      late = outcomeOf(began.opened.then(() => given.add('job')));
      given.onCommit(manager, 'before', () => (began.open(), manager.query(`SELECT pg_sleep(${SLOW_S})`)));
    });
    return late;
  },

  'catches a call that has waited for a slow stream in a read-only transaction': (given) =>
    given.transaction(async (manager) => {
      await manager.query('SET TRANSACTION READ ONLY');
      const rows = await manager.queryRunner.stream(`SELECT pg_sleep(${SLOW_S})`);
      const [outcome] = await Promise.all([outcomeOf(given.add('job')), rows.toArray()]);
      return outcome;
    }),

  async 'calls during a commit that is slow, and succeeds or fails'(given) {
    const slowCommit = async (id: string, check: string) => {
      let late: Promise<string>;
      const committing = given.transaction(async (manager) => {
        await manager.query(`CREATE OR REPLACE FUNCTION pg_temp.slow() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN PERFORM pg_sleep(${SLOW_S}); ${check}; RETURN NULL; END';
          CREATE TEMP TABLE ${id} (n integer);
          CREATE CONSTRAINT TRIGGER slow AFTER INSERT ON ${id} INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION pg_temp.slow();
          INSERT INTO ${id} VALUES (1)`);
        const began = new Gate();
        late = outcomeOf(began.opened.then(() => given.add(id)));
        given.onCommit(manager, 'before', async () => began.open());
      });
      return [await outcomeOf(committing), await late];
    };
    return Promise.all([slowCommit('committed', 'NULL'), slowCommit('failed', 'RAISE division_by_zero')]);
  },

  'listens on a connection that withoutTransaction has opened, and rolls back': (given) =>
    declined(given.transaction, async () => {
      const notify = await withoutTransaction(() => listenOnNewConnection(given));
      await notify();
    }),

  async 'listens on a connection that a released savepoint has opened'(given) {
    const notify = await given.transaction((manager) => given.savepoint(manager, () => listenOnNewConnection(given)));
    return (notify as () => Promise<string>)();
  },
};

/** @returns a function that sends a notification, for which the listener adds a job */
async function listenOnNewConnection({ native, add, shop }: Case): Promise<() => Promise<string>> {
  const pool = native.driver.master;
  for (const idle of await Promise.all(range(pool.idleCount).map(() => pool.connect()))) idle.release(true);
  const queryRunner = native.createQueryRunner();
  const connection = await queryRunner.connect();
  const added = new Promise((resolve) => connection.once('notification', () => resolve(add('job'))));
  const outcome = outcomeOf(added);
  await queryRunner.query('LISTEN orders');
  useUp({ queryRunner });
  return () => shop.database.query('NOTIFY orders').then(() => outcome.finally(() => queryRunner.release()));
}

export const CORRECTED: Cases = {
  'orders that end with a caught add': orders(({ add }, id) => add(id).catch(() => undefined)),
  'orders that end with an add': orders(({ add }, id) => add(id)),
  'orders that end with an emit': orders(({ emit }, id) => emit(id)),

  async 'a caught call loses a deadlock'({ transaction, run, insert, produce, shop }) {
    const other = await shop.database.connect();
    const { processID } = other;
    const isBlocked = async () => (await shop.database.query(`SELECT unnest(pg_blocking_pids(${processID}))`)).rowCount;
    await other.query("BEGIN; SET LOCAL deadlock_timeout = '1h'; LOCK mmmq_broker.staged IN SHARE MODE");
    const placing = transaction(async (handle) => {
      await insert(handle, 'order');
      await run(handle, "SET LOCAL deadlock_timeout = '10ms'");
      await run(handle, 'LOCK skew');
      void other.query('LOCK skew; ROLLBACK').finally(() => other.release());
      await until(async () => (await isBlocked()) > 0);
      await produce('event').catch(() => undefined);
    });
    return outcomeOf(placing);
  },

  async 'a caught call lacks a permission'({ transaction, run, read, insert, add }) {
    const place = (afterwards: (handle) => unknown) =>
      transaction(async (handle) => {
        await insert(handle, 'order');
        await run(handle, DROP_PERMISSIONS);
        await add('job').catch(() => undefined);
        await afterwards(handle);
      }).catch((error) => /its role lacks a permission/.test(error.message));
    return [await place(() => undefined), await place(read)];
  },

  'a caught call follows a write in a transaction that is now read-only': ({ transaction, run, insert, add }) =>
    transaction(async (handle) => {
      await insert(handle, 'order');
      await run(handle, 'SET TRANSACTION READ ONLY');
      return outcomeOf(add('job'));
    }),

  'a statement follows two calls that have lost a conflict': (given) =>
    outcomeOf(
      given.transaction(async (handle) => {
        await given.shop.doom(given, handle);
        await given.add('first').catch(() => undefined);
        given.emit('second');
        // Prisma resolves a statement that it has skipped.
        return (await given.read(handle)).id;
      }, true),
    ),

  async 'methods that nobody awaits meet a rollback'({ transaction, insert, add, emitAsync }) {
    const [ended, methods] = [new Gate(), []];
    const start = (work: () => unknown) => {
      const done = new Gate();
      methods.push(done.opened);
      void (async () => work())().finally(() => done.open());
    };
    const outcome = await outcomeOf(
      transaction(async (handle) => {
        for (const call of [add, emitAsync]) {
          start(() => call('during'));
          start(() => ended.opened.then(() => call('after')));
          start(() => call('wrapped').catch((cause) => Promise.reject(new Error('not notified', { cause }))));
        }
        await insert(handle, 'twice');
        await insert(handle, 'twice');
      }),
    );
    ended.open();
    await Promise.all(methods);
    await setImmediate();
    return outcome.replace(/^(23505|P2002)$/, 'duplicate');
  },

  'a method that nobody awaits loses a conflict, and cleans up after the rollback': async (given) => {
    const [ended, done] = [new Gate(), new Gate()];
    const notify = () => given.add('job').finally(() => ended.opened.then(() => done.open()));
    const placing = given.transaction(async (handle) => {
      await given.shop.doom(given, handle);
      void notify();
    }, true);
    const outcome = await outcomeOf(placing);
    ended.open();
    await done.opened;
    await setImmediate();
    return outcome;
  },

  'a call that nobody handles fails in a savepoint of the application': (given) =>
    outcomeOf(
      given.transaction(async (handle) => {
        await inOwnSavepoint(given, handle, async () => {
          await given.run(handle, DROP_PERMISSIONS);
          const done = new Gate();
          void given.add('job').finally(() => done.open());
          await done.opened;
        });
        await given.insert(handle, 'order');
      }),
    ),

  async 'a transaction that nobody awaits fails with the error of a call'(given) {
    const unhandled = async (work: (handle) => unknown) => {
      const reported = once(process, 'unhandledRejection');
      void given.transaction(async (handle) => {
        await given.shop.doom(given, handle);
        await work(handle);
      }, true);
      const [reason] = await reported;
      return isConflict(reason) ? 'conflict' : reason.message;
    };
    const wrapped = () => given.add('job').catch((cause) => Promise.reject(new Error('not placed', { cause })));
    return [
      await unhandled(() => given.add('job')),
      await unhandled(() => given.emit('event')),
      await unhandled(wrapped),
    ];
  },

  async 'a shared task queue has started in a transaction that rolls back'({ transaction, add, shop }) {
    const ended = new Gate();
    let tasks: Promise<string[]>;
    const serve = () =>
      Promise.all([add('lost'), add('also lost'), withoutTransaction(() => add('kept'))].map(outcomeOf));
    await declined(transaction, () => void (tasks = ended.opened.then(serve)));
    ended.open();
    return [await tasks, logged(shop, /also serves other requests.* withoutTransaction/)];
  },

  async 'an event follows the commit of an inner transaction, and the outer one rolls back'(given) {
    const { transaction, insert, emit, emitAsync, shop } = given;
    const library = shop.setupName === 'typeorm-transactional' ? await load('typeorm-transactional') : undefined;
    const place = (id: string, onCommit: () => unknown) =>
      declined(transaction, async () => {
        const called = new Gate();
        const hook = () => called.open(onCommit());
        await transaction(async (handle) => (library?.runOnTransactionCommit(hook), insert(handle, id)));
        if (library === undefined) hook();
        await called.opened;
      });
    const pattern = /runOnTransactionCommit, make it inside that transaction or wrap it in withoutTransaction/;
    let sent: unknown;
    await place('with the remedy', () => (sent = withoutTransaction(() => emitAsync('with the remedy'))));
    await sent;
    const before = logged(shop, pattern);
    await place('plain', () => emit('plain'));
    return [before, logged(shop, pattern)];
  },

  async 'a missing row is caught after a call'({ transaction, savepoint, insert, read, miss, emit, add }) {
    const place = (id: string) => async (handle) => {
      emit(`${id} event`);
      void add(`${id} job`);
      await insert(handle, id);
      await miss(handle).catch(() => undefined);
      await read(handle);
      await miss(handle).catch(() => undefined);
    };
    await transaction(place('first'));
    await transaction((handle) =>
      savepoint === undefined ? place('second')(handle) : savepoint(handle, place('second')),
    );
    return 'resolved';
  },
};

/** Lets a transaction that rolls back open every connection of the pool. */
async function openConnectionsInRollback({ transaction, native }: Case): Promise<void> {
  const pool = native.driver.master;
  for (const connection of await Promise.all(range(pool.totalCount).map(() => pool.connect())))
    connection.release(true);
  await declined(transaction, async () => undefined);
}

/** The pool closes the transaction's connection when it gets that back. */
function useUp({ queryRunner }): void {
  Reflect.set(queryRunner.databaseConnection, '_poolUseCount', Infinity);
}

function breakConnection({ queryRunner }): void {
  queryRunner.databaseConnection.connection.stream.destroy();
}

/** Only the last call of its commit hook is handled. It returns whether the transaction and that call have failed. */
async function failCommitUnderCalls(
  given: Case,
  prepareFailure: (manager) => Promise<void>,
  furtherHook: (last: Promise<string>) => Promise<unknown> = async () => undefined,
): Promise<unknown[]> {
  let last: Promise<string>;
  const placing = given.transaction(async (manager) => {
    await given.insert(manager, 'order');
    await prepareFailure(manager);
    given.onCommit(manager, 'before', async () => {
      for (const call of [given.add, given.produce, given.emitAsync]) void call('unawaited');
      last = outcomeOf(given.add('last'));
    });
    given.onCommit(manager, 'before', () => furtherHook(last));
  }, true);
  return [await outcomeOf(placing), await last].map((outcome) => outcome !== 'resolved');
}

async function eachRow({ stream }: Case, manager, work: (id: string) => unknown): Promise<void> {
  for await (const { n } of await stream(manager, ROWS)) await work(String(n));
}

export const CORRECTED_ON_TYPEORM: Cases = {
  async 'another request streams on a connection that a rolled back transaction has opened'(given) {
    await openConnectionsInRollback(given);
    const runner = given.native.createQueryRunner();
    const adds = [];
    // The first rows may arrive before the listener, and then have the context of this code.
    const rows = await runner.stream('SELECT n, pg_sleep(0.001) FROM generate_series(1, 20) AS n');
    await once(
      rows.on('data', ({ n }) => adds.push(outcomeOf(given.add(String(n))))),
      'end',
    );
    await runner.release();
    return [...new Set(await Promise.all(adds))];
  },

  async 'another request listens on such a connection'(given) {
    await openConnectionsInRollback(given);
    const runner = given.native.createQueryRunner();
    const connection = await runner.connect();
    const added = new Promise((resolve) => connection.once('notification', () => resolve(given.add('job'))));
    await runner.query('LISTEN orders');
    await given.shop.database.query('NOTIFY orders');
    return outcomeOf(added).finally(() => runner.query('UNLISTEN orders').then(() => runner.release()));
  },

  async 'a request waits for a connection that a rolled back transaction discards'(given) {
    const pool = given.native.driver.master;
    const taken = await Promise.all(range(pool.options.max - 1).map(() => pool.connect()));
    const [began, isWaiting] = [new Gate(), new Gate()];
    const holding = declined(given.transaction, async (manager) => {
      useUp(manager);
      began.open();
      await isWaiting.opened;
    });
    await began.opened;
    const runner = given.native.createQueryRunner();
    const connecting = runner.connect();
    isWaiting.open();
    const [connection] = await Promise.all([connecting, holding]);
    const added = new Promise((resolve) => connection.query('SELECT 1', () => resolve(given.add('job'))));
    const outcome = await outcomeOf(added);
    for (const each of [...taken, runner]) await each.release();
    return outcome;
  },

  'a loop over a stream awaits an add for each row': (given) =>
    outcomeOf(given.transaction((manager) => eachRow(given, manager, given.add))),

  'such a loop is in a savepoint that rolls back': (given) =>
    outcomeOf(
      given.transaction(async (manager) => {
        await inOwnSavepoint(given, manager, () => eachRow(given, manager, given.emitAsync));
        await declined(
          (work) => given.savepoint(manager, work),
          (inner) => eachRow(given, inner, given.add),
        );
        await given.add('kept');
      }),
    ),

  'such a loop is in a commit hook': (given) =>
    outcomeOf(
      given.transaction(async (manager) =>
        given.onCommit(manager, 'before', () => eachRow(given, manager, given.produce)),
      ),
    ),

  'such a loop has withTransaction for each row': (given) =>
    outcomeOf(
      given.transaction((manager) =>
        eachRow(given, manager, (id) => withTransaction(typeOrmTransaction(manager), () => given.emitAsync(id))),
      ),
    ),

  async 'the write of a held call fails'(given) {
    const place = (prepare: (manager) => Promise<unknown>) =>
      outcomeOf(
        given.transaction(async (manager) => {
          await given.insert(manager, 'order');
          await prepare(manager);
          await eachRow(given, manager, given.add);
        }, true),
      );
    return [
      await place((manager) => manager.query(DROP_PERMISSIONS)),
      await place((manager) => given.shop.doom(given, manager)),
    ];
  },

  'another branch fails beside such a loop': (given) =>
    outcomeOf(
      given.transaction((manager) => {
        const calling = new Gate();
        const loop = eachRow(given, manager, (id) => (calling.open(), given.add(id)));
        return Promise.all([loop, calling.opened.then(() => Promise.reject(DECLINED))]);
      }),
    ),

  async 'a commit hook awaits work that a subscriber has started'(given) {
    const place = async (when: 'before' | 'after') => {
      const hookBegan = new Gate();
      let work: Promise<unknown>;
      const addJobs = () => given.add(`${when} first`).then(() => given.add(`${when} second`));
      const afterInsert = () => void (work ??= hookBegan.opened.then(addJobs));
      given.native.subscribers.push({ afterInsert });
      const placing = given.transaction(async (manager) => {
        await given.insert(manager, when);
        given.onCommit(manager, when, () => (hookBegan.open(), work));
      });
      return outcomeOf(placing).finally(() => given.native.subscribers.pop());
    };
    return [await place('before'), await place('after')];
  },

  'a savepoint of that hook undoes the call of such work': (given) =>
    given
      .transaction(async (manager) => {
        await given.insert(manager, 'order');
        const hookBegan = new Gate();
        const work = hookBegan.opened.then(() => given.add('job'));
        given.onCommit(manager, 'before', () => inOwnSavepoint(given, manager, () => (hookBegan.open(), work)));
      })
      .catch((error) => /has undone an event or a job/.test(error.message)),

  async 'a query hook hides the errors of the server'(given) {
    const afterQuery = async ({ success }) => success || Promise.reject(DECLINED);
    given.native.subscribers.push({ afterQuery });
    const placing = given.transaction(async (manager) => {
      await given.insert(manager, 'order');
      await manager.query(DROP_PERMISSIONS);
      await given.add('job').catch(() => undefined);
    });
    return outcomeOf(placing).finally(() => given.native.subscribers.pop());
  },

  async 'a rollback hook awaits such work after a failed commit'(given) {
    const hookBegan = new Gate();
    let work: Promise<string>;
    given.native.subscribers.push({ afterTransactionRollback: () => (hookBegan.open(), work) });
    const placing = given.transaction(async (manager) => {
      work = outcomeOf(hookBegan.opened.then(() => given.add('job')));
      await given.shop.doom(given, manager);
    }, true);
    const outcomes = [await outcomeOf(placing), await work];
    given.native.subscribers.pop();
    return outcomes;
  },

  async 'a commit hook catches a call that has lost a conflict'(given) {
    let hasRunAfterCommit = false;
    const placing = given.transaction(async (manager) => {
      await given.insert(manager, 'order');
      await given.shop.doom(given, manager);
      given.onCommit(manager, 'before', () => given.add('job').catch(() => undefined));
      given.onCommit(manager, 'after', async () => (hasRunAfterCommit = true));
    }, true);
    return [await outcomeOf(placing), hasRunAfterCommit];
  },

  async 'the write of a commit hook fails when COMMIT is on its way'(given) {
    const isWriting = new Gate();
    const beforeQuery = ({ query }) => void (query.includes('job_add') && isWriting.open());
    given.native.subscribers.push({ beforeQuery });
    const placing = given.transaction(async (manager) => {
      await given.insert(manager, 'order');
      await given.shop.doom(given, manager);
      given.onCommit(manager, 'before', () => (void given.add('job'), isWriting.opened));
      given.onCommit(manager, 'after', () => given.add('after the commit').catch(() => undefined));
    }, true);
    return outcomeOf(placing).finally(() => given.native.subscribers.pop());
  },

  async 'the pool closes the connection under a call that the commit has overtaken'(given) {
    let added: Promise<string>;
    await given.transaction(async (manager) => {
      useUp(manager);
      given.onCommit(manager, 'before', async () => void (added = outcomeOf(given.add('job'))));
    });
    return added;
  },

  'the pool closes it under calls that a failed commit has overtaken': (given) =>
    failCommitUnderCalls(given, async (manager) => {
      useUp(manager);
      await given.shop.doom(given, manager);
    }),

  'the connection breaks under such calls': (given) =>
    failCommitUnderCalls(given, async (manager) => {
      given.onCommit(manager, 'before', async () => breakConnection(manager));
    }),

  'it breaks while a further hook runs': (given) =>
    failCommitUnderCalls(
      given,
      async (manager) => given.onCommit(manager, 'before', async () => breakConnection(manager)),
      (last) => last.then(() => setImmediate()),
    ),

  async 'a runner serves further transactions after a call in a commit hook has failed'(given) {
    const runner = given.native.createQueryRunner();
    const place = (id: string, prepare: string) =>
      outcomeOf(
        runner.manager.transaction(async (manager) => {
          await given.insert(manager, id);
          await manager.query(prepare);
          if (id === 'first') given.onCommit(manager, 'before', () => given.add('job').catch(() => undefined));
        }),
      );
    const outcomes = [await place('first', DROP_PERMISSIONS)];
    outcomes.push(await place('second', 'SELECT 1'));
    await runner.release();
    return outcomes;
  },

  'a savepoint follows a call that has lost a conflict': (given) =>
    outcomeOf(
      given.transaction(async (manager) => {
        await given.shop.doom(given, manager);
        void given.add('job');
        await given.savepoint(manager, async () => undefined).catch(() => undefined);
        await given.insert(manager, 'order');
      }, true),
    ),

  async 'the same under withTransaction, inside another that catches its error'(given) {
    const { plain } = given.shop.setup;
    const joined = (manager, work) => withTransaction(typeOrmTransaction(manager), work);
    const placing = plain.native.transaction('SERIALIZABLE', (manager) =>
      joined(manager, () =>
        joined(manager, async () => {
          await given.shop.doom(given, manager);
          await given.add('job').catch(() => undefined);
          await manager.transaction(async () => undefined).catch(() => undefined);
          await given.insert(manager, 'order');
        }).catch(() => undefined),
      ),
    );
    return outcomeOf(placing);
  },
};
