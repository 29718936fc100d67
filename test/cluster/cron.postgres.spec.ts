import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { PostgresServer } from '../support/postgres-server.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { untilTrue } from '../support/until.js';

const PROGRAM = join(import.meta.dirname, 'cron.program.mjs');
const CLI = join(import.meta.dirname, '../../dist/cli/main.js');
const TIMEOUT_MS = 180_000;
/** Three times of the method `tick` pass. */
const BACKLOG_MS = 3000;

interface Note {
  readonly method: string;
  readonly step: 'start' | 'end';
  readonly pid: number;
  readonly at: number;
}

const newDirectory = temporaryDirectories();
const start = nodeProcesses();
let server: PostgresServer;

beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.stop());

/** The replicas of one application. */
class Fleet {
  /** @param url of PostgreSQL; without it the store is a directory */
  constructor(
    private readonly cwd: string,
    private readonly url: string | undefined,
  ) {
    writeFileSync(join(cwd, 'runs'), '');
  }

  async add({ work = true, reportCron }: { work?: boolean; reportCron?: string } = {}): Promise<NodeProcess> {
    const options = { store: this.url ?? { dir: 'data', reserveBytes: 0 }, work };
    const env = { SETTINGS: JSON.stringify({ options, reportCron }), TZ: 'Asia/Seoul' };
    const replica = start(PROGRAM, { cwd: this.cwd, env });
    await replica.printed(/ready/);
    return replica;
  }

  async schedules(...words: string[]): Promise<string> {
    const store = this.url === undefined ? ['--dir', 'data'] : ['--database', this.url];
    const command = start(CLI, { cwd: this.cwd, arguments: ['schedules', ...words, ...store] });
    if ((await command.ended()).code !== 0) throw new Error(command.errors);
    return command.output;
  }

  /** @returns a function that lets the method's runs end */
  hold(method: string): () => void {
    const file = join(this.cwd, `hold-${method}`);
    writeFileSync(file, '');
    return () => rmSync(file);
  }

  notes(method: string): Note[] {
    const lines = readFileSync(join(this.cwd, 'runs'), 'utf8').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Note).filter((note) => note.method === method);
  }

  steps(method: string): string[] {
    return this.notes(method).map(({ step, pid }) => `${step} ${pid}`);
  }
}

it.each(['a directory', 'PostgreSQL'])(
  'on %s, one replica at a time runs a cron method, and another repeats the run that kill -9 has cut off',
  async (store) => {
    const fleet = new Fleet(await newDirectory(), store === 'PostgreSQL' ? await server.createDatabase() : undefined);
    const [endTicks, endReport] = [fleet.hold('tick'), fleet.hold('report')];
    const [first, web] = await Promise.all([fleet.add(), fleet.add({ work: false })]);
    await untilTrue(() => fleet.notes('tick').length > 0);
    await fleet.schedules('run', 'report');
    await untilTrue(() => fleet.notes('report').length > 0);

    // The new replica is due a share of the work, and must wait for the runs in progress.
    const second = await fleet.add({ reportCron: '0 10 29 2 *' });
    await untilTrue(() => /schedule report: the nodes .* define it differently/.test(second.output + second.errors));
    const joinedAt = Date.now();
    await untilTrue(() => Date.now() > joinedAt + BACKLOG_MS);
    for (const method of ['tick', 'report']) expect(fleet.steps(method)).toEqual([`start ${first.pid}`]);

    await first.end('SIGKILL');
    endTicks();
    endReport();
    await untilTrue(() => fleet.notes('report').length >= 3 && fleet.notes('tick').length >= 7);
    await Promise.all([second.end(), web.end()]);

    const oneRun = [`start ${second.pid}`, `end ${second.pid}`];
    expect(fleet.steps('report')).toEqual([`start ${first.pid}`, ...oneRun]);
    const [, ...ticks] = fleet.notes('tick').filter(({ step }) => step === 'start');
    expect(fleet.steps('tick').slice(1)).toEqual(ticks.flatMap(() => oneRun));
    // The times that have waited are one run. So a new time has come between the starts of any three runs.
    const seconds = ticks.map(({ at }) => Math.floor(at / 1000));
    expect(seconds.filter((each, index) => each === seconds[index + 2])).toEqual([]);

    const list = await fleet.schedules('list');
    expect(list).toMatch(
      /^report .* Asia\/Seoul .* failed at \S+ \(\d+m?s\) +report failed: the table sales is missing/m,
    );
    expect(list).toMatch(/^tick .* ok at \S+ \(\d+m?s\)/m);
  },
  TIMEOUT_MS,
);
