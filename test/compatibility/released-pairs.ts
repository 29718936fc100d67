import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { expect, it } from '@jest/globals';
import { releasedSource } from '../queues/support/released-source.js';
import type { nodeProcesses } from '../support/node-process.js';
import { type ProcessOptions, sharedApplication } from '../support/shared-application.js';
import { oneInGate } from '../support/sweep-budget.js';

/** The kinds of process that use a directory. Of two, the one with the higher rank owns it, or else the earlier one. */
const ROLES = {
  'shared node': { rank: 2, options: { shared: true }, listens: true, hasJobs: true },
  'lone broker': { rank: 2, options: {}, listens: true, hasJobs: true },
  'job process': { rank: 1, options: null, listens: false, hasJobs: true },
  guest: { rank: 0, options: { listen: false }, listens: false, hasJobs: false },
} as const;

type Role = keyof typeof ROLES;
type Pair = readonly [released: Role, today: Role];
type Application = Awaited<ReturnType<typeof sharedApplication>>;
type Run = ReturnType<typeof nodeProcesses>;

/** Each role occurs once on each side. */
export const GATE_PAIRS: readonly Pair[] = [
  ['shared node', 'shared node'],
  ['lone broker', 'job process'],
  ['job process', 'guest'],
  ['guest', 'lone broker'],
];

const NAMES = Object.keys(ROLES) as Role[];
export const OTHER_PAIRS: readonly Pair[] = NAMES.flatMap((released) =>
  NAMES.map((today) => [released, today] as const),
).filter((pair) => !GATE_PAIRS.some((inGate) => inGate.join() === pair.join()));

const TOPIC = 'order.a';

interface Side {
  readonly name: 'released' | 'today';
  readonly role: Role;
  readonly root: string;
}

/** Declares a test for each pair and each order of their starts. Today's side needs a build. */
export function itSharesADirectory(
  commit: string,
  pairs: readonly Pair[],
  run: Run,
  newDirectory: () => Promise<string>,
): void {
  const cases = pairs.flatMap((pair) => oneInGate(['released', 'today']).map((first) => [...pair, first] as const));

  it.each(cases)("lose nothing as a released %s and today's %s when the owner is killed (%s first)", async (...row) => {
    const [releasedRole, todayRole, firstName] = row;
    const released: Side = { name: 'released', role: releasedRole, root: (await releasedSource(commit)).root };
    const today: Side = { name: 'today', role: todayRole, root: resolve('dist') };
    const [first, second] = firstName === 'released' ? [released, today] : [today, released];
    await killTheOwner(sceneOf(await sharedApplication(run, await newDirectory()), run), first, second);
  });
}

async function killTheOwner(scene: ReturnType<typeof sceneOf>, first: Side, second: Side): Promise<void> {
  const [owner, survivor] = ROLES[second.role].rank > ROLES[first.role].rank ? [second, first] : [first, second];
  const roles = [first.role, second.role];
  const isRefused = roles.includes('lone broker') && roles.every((role) => ROLES[role].listens);

  await scene.start(first, first === survivor);
  await scene.write(first, 'alone');
  if (isRefused) await scene.expectRefusal(second, first);
  else await scene.start(second, second === survivor);
  for (const side of isRefused ? [first] : [second, first]) await scene.write(side, 'beside');
  // An owner that cannot start its thread serves in place, and the test would miss the move.
  if (roles.every((role) => role === 'shared node')) await scene.seen(new RegExp(`^${owner.name} thread started`));
  if (!isRefused) await scene.expectAllWork(survivor);

  await scene.killOwner(owner);
  if (isRefused) await scene.start(survivor, true);
  await scene.write(survivor, 'after');
  await scene.expectAllWork(survivor);
  await scene.closeAndCheck(survivor);
}

/** The two processes of a test, and what the directory has acknowledged to them. */
function sceneOf(app: Application, run: Run) {
  const processes = new Map<Side, Awaited<ReturnType<Application['start']>>>();
  /** Their texts, which are also the ids of the messages. */
  const messages: string[] = [];
  const jobs: string[] = [];
  const processOf = (side: Side) => processes.get(side)!;

  /** @param consumes true for the survivor alone, so that the kill is no reason to repeat a message or a job */
  async function start(side: Side, consumes: boolean): Promise<void> {
    const { options, listens, hasJobs } = ROLES[side.role];
    const listeners = consumes && listens ? [['orders', TOPIC]] : [];
    const given: ProcessOptions = { root: side.root, options, listeners, works: consumes && hasJobs };
    processes.set(side, await app.start(side.name, given));
  }

  async function expectRefusal({ name, role, root }: Side, owner: Side): Promise<void> {
    const refused = app.launch(name, { root, options: { ...ROLES[role].options, lockWaitMs: 0 } });
    const [refusal] = await refused.printed(/refused .*/);
    expect(refusal).toMatch(new RegExp(`MMMQ_LOCKED .*process ${processOf(owner).pid}\\b`));
  }

  /** Publishes and adds a job, as far as the role can. It also repeats the first message, which must get no copy. */
  async function write(side: Side, step: string): Promise<void> {
    const { options, hasJobs } = ROLES[side.role];
    const program = processOf(side);
    const text = `${side.name}-${step}`;
    if (options !== null) {
      expect(await program.run('publish', TOPIC, { text }, { id: text })).toBe(messages.length);
      messages.push(text);
      const [id] = messages;
      expect(await program.run('publish', TOPIC, { text: id }, { id })).toBe(0);
    }
    if (!hasJobs) return;
    await program.run('addJob', { text });
    jobs.push(text);
  }

  /** The consumer has got each message and job once, and in order. A guest runs no job, so its command counts them. */
  async function expectAllWork(consumer: Side): Promise<void> {
    const { listens, hasJobs } = ROLES[consumer.role];
    if (listens) await expectReceived(TOPIC, messages);
    if (hasJobs) await expectReceived('job', jobs);
    else if (jobs.length > 0) await expectWaiting(consumer);
  }

  async function killOwner(side: Side): Promise<void> {
    const owner = processOf(side);
    const signature = await readFile(join(app.dir, '.mmmq.lock'), 'utf8');
    expect(Number.parseInt(signature)).toBe(owner.pid);
    await owner.end('SIGKILL');
  }

  async function closeAndCheck(survivor: Side): Promise<void> {
    await processOf(survivor).close();
    if (messages.length > 0) expect(await app.stored(TOPIC)).toEqual(messages);
    expect(app.lines(/^\w+ error /)).toEqual([]);
  }

  async function expectReceived(what: string, texts: readonly string[]): Promise<void> {
    const pattern = new RegExp(`^\\w+ got ${what} `);
    await app.seen(pattern, texts.length);
    expect(app.lines(pattern).map((line) => line.split(' ')[3])).toEqual(texts);
  }

  async function expectWaiting({ root }: Side): Promise<void> {
    const words = ['queues', 'list', '--json', '--dir', app.dir];
    const command = run(join(root, 'cli/main.js'), { cwd: process.cwd(), arguments: words });
    expect({ ...(await command.ended()), errors: command.errors }).toMatchObject({ code: 0 });
    expect(JSON.parse(command.output)).toMatchObject({
      items: [{ name: 'mail', counts: { waiting: jobs.length } }],
    });
  }

  return { seen: app.seen, start, expectRefusal, write, expectAllWork, killOwner, closeAndCheck };
}
