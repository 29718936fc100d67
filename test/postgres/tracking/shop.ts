import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { EventEmitter2 } from '@nestjs/event-emitter';
import { Queue } from 'bullmq';
import { DurableOnEvent, MessageListener, MMMQ_CONNECTION, MmmqModule, Producer } from 'mmmq';
import { untilDelivered } from 'mmmq/testing';
import { Pool } from 'pg';
import { type Client, openSetup, TABLES } from './clients.js';

/** Each call stores its id. */
export type Calls = Record<'emit' | 'emitAsync' | 'add' | 'produce', (id: string) => unknown>;

/** The results of {@link codeOf} on which an application retries. */
export const CONFLICT = /^(P2034|((DriverAdapter|DrizzleQuery)Error )?(40001|40P01))$/;
const HANG_MS = 120_000;
/** Marks the connections of the library. */
const APPLICATION_NAME = 'shop';

export type Shop = Awaited<ReturnType<typeof openShop>>;

/** An application with a durable handler, a listener and a queue, in the empty database of DATABASE_URL. */
export async function openShop(setupName: string) {
  const url = process.env['DATABASE_URL'];
  const database = new Pool({ connectionString: url });
  await database.query(TABLES);
  const setup = await openSetup(setupName, `${url}?application_name=${APPLICATION_NAME}`);
  const stored: string[] = [];
  const log: string[] = [];
  let hasHung = false;

  class Handlers {
    @DurableOnEvent('placed', { name: 'placed' })
    onEvent(id: string) {
      stored.push(id);
    }

    @MessageListener('orders')
    onMessage(id: string) {
      stored.push(id);
    }
  }
  const { currentTransaction } = setup;
  @Module({ imports: [MmmqModule.forRoot({ store: url, jobs: true, currentTransaction })], providers: [Handlers] })
  class AppModule {}

  const keep = (line: unknown) => void log.push(String(line));
  const logger = { log() {}, warn: keep, error: keep };
  const app = await NestFactory.createApplicationContext(AppModule, { logger, abortOnError: false });
  const queue = new Queue('mail', { connection: app.get(MMMQ_CONNECTION) });
  await queue.waitUntilReady();
  const [emitter, producer] = [app.get(EventEmitter2), app.get(Producer)];
  const calls: Calls = {
    emit: (id) => emitter.emit('placed', id),
    emitAsync: (id) => emitter.emitAsync('placed', id),
    add: (id) => queue.add(id, {}),
    produce: (id) => producer.produce('orders', id),
  };
  return {
    setupName,
    setup,
    calls,
    queue,
    database,
    log,

    /** The ids of all calls that have been stored so far. */
    async stored(): Promise<string[]> {
      // A call that hangs would hold up this wait.
      if (!hasHung) await untilDelivered(app, { timeoutMs: HANG_MS });
      for (const job of await queue.getJobs()) {
        stored.push(job.name);
        await job.remove();
      }
      return stored;
    },

    /** The committed rows whose ids have the prefix. */
    async rows(prefix: string): Promise<string[]> {
      const range = [prefix, `${prefix}~`];
      const { rows } = await database.query('SELECT id FROM shop_order WHERE id BETWEEN $1 AND $2 ORDER BY id', range);
      return rows.map(({ id }) => id);
    },

    /** Makes the SERIALIZABLE transaction lose a conflict. It fails at its next write, or else at its commit. */
    async doom(client: Client, handle: unknown): Promise<void> {
      const readAndWrite = 'INSERT INTO skew SELECT count(*) FROM skew WHERE n < 0';
      await client.run(handle, readAndWrite);
      await database.query(`BEGIN ISOLATION LEVEL SERIALIZABLE; ${readAndWrite}; COMMIT`);
    },

    async endHungTransactions(): Promise<void> {
      hasHung = true;
      const hung = "datname = current_database() AND application_name = $1 AND state <> 'idle'";
      await database.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE ${hung}`, [APPLICATION_NAME]);
    },

    async close(): Promise<void> {
      await queue.close();
      await app.close();
      await Promise.all([setup.close(), database.end()]);
    },
  };
}

/** What an application would test to recognize the error. */
export function codeOf(error): string {
  const code = error.code ?? error.original?.code ?? error.sqlState;
  if (code !== undefined) return String(code);
  const name = error.name === 'Error' ? error.constructor.name : error.name;
  return error.cause === undefined ? name : `${name} ${error.cause.originalCode ?? codeOf(error.cause)}`;
}

/** Whether it is how the library reports a conflict. Prisma does not translate that of a COMMIT. */
export function isConflict(error): boolean {
  return CONFLICT.test(codeOf(error));
}
