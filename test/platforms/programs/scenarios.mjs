// What must work on every system and runtime. It runs inside the one under test, because a pipe from Linux does not
// reach into Wine: `scenarios.mjs <name>`, in an application whose folder `bare` is a copy without the native addons.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { PassThrough } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';

const WAIT_MS = 90_000;
const RUNTIME_FLAGS = process.versions.deno === undefined ? process.execArgv : ['run', '-A'];
const HAS_THREAD = process.versions.deno === undefined && !/^1\.[0-4]\./.test(process.versions.bun ?? '');
/** A busy machine makes a takeover slow enough to be logged. */
const EXPECTED_WARNINGS = /.*(waiting for the job queues|use Bun 1\.5 or later|Deno may close).*\n/g;
const APPLICATIONS = { addons: '.', bare: 'bare' };
const scratch = resolve(fs.mkdtempSync('run-'));
const dir = join(scratch, 'data');
const children = [];
/** What the members have logged. An unexpected warning fails the scenario. */
let warnings = '';

function start(script, words, env = {}) {
  const child = spawn(process.execPath, [...RUNTIME_FLAGS, script, ...words], { env: { ...process.env, ...env } });
  const exited = once(child, 'close').then(([code]) => code);
  const kill = () => (child.kill('SIGKILL'), exited);
  children.push(kill);
  return { child, exited, kill };
}

async function until(what, condition) {
  for (const end = Date.now() + WAIT_MS; !(await condition()); await sleep(50))
    assert.ok(Date.now() < end, `timed out: ${what}\n${warnings}`);
}

function member(kind, directory = dir) {
  const { child, exited, kill } = start(join(APPLICATIONS[kind], 'member.mjs'), [directory]);
  child.stderr.on('data', (text) => (warnings += text));
  const answers = new PassThrough({ objectMode: true });
  // Nest's logger writes its warnings to standard output.
  createInterface({ input: child.stdout })
    .on('line', (line) => (line.startsWith('{') ? answers.write(line) : (warnings += `${line}\n`)))
    .on('close', () => answers.end());
  const lines = answers[Symbol.asyncIterator]();
  async function answer() {
    const { value } = await lines.next();
    assert.ok(value, `a member has ended: ${warnings}`);
    const { result, error } = JSON.parse(value);
    if (error) throw Object.assign(new Error(error.message), error);
    return result;
  }
  const ask = (...words) => (child.stdin.write(`${JSON.stringify(words)}\n`), answer());
  return {
    ask,
    kill,
    block: () => ask('block').then(answer),
    completes: (count) => until(`${count} completed jobs`, async () => (await ask('counts')).completed === count),
    async close() {
      await ask('close');
      child.stdin.end();
      assert.equal(await exited, 0);
    },
  };
}

function command(kind, words, env) {
  const started = start(join(APPLICATIONS[kind], 'node_modules/mmmq/dist/cli/main.js'), words, env);
  let output = '';
  for (const stream of [started.child.stdout, started.child.stderr]) stream.on('data', (text) => (output += text));
  return { ...started, output: () => output };
}

async function mmmq(kind, expectedCode, ...words) {
  const { exited, output } = command(kind, words);
  assert.equal(await exited, expectedCode, `mmmq ${words.join(' ')}: ${output()}`);
  return output();
}

async function broker(kind, env) {
  const { child, output, kill } = command(kind, ['start', '--port', '0', '--data-dir', dir], env);
  const url = () => /is ready on (\S+) /.exec(output())?.[1];
  await until('a broker', () => (assert.equal(child.exitCode, null, output()), url()));
  async function publish(content) {
    const body = JSON.stringify({ topic: 'orders', content });
    const headers = { 'content-type': 'application/json' };
    return (await (await fetch(`${url()}/messages`, { method: 'POST', headers, body })).json()).offset;
  }
  return { kill, publish, output };
}

const segmentFiles = (extension) => fs.readdirSync(join(dir, 'orders')).filter((name) => name.endsWith(extension));

const SCENARIOS = {
  /** Each reads and checks the bytes that the other has written. */
  async job() {
    for (const [round, kind] of ['addons', 'bare', 'addons'].entries()) {
      const alone = member(kind);
      await alone.ask('add', 3);
      await alone.ask('work');
      await alone.completes(3 * (round + 1));
      await (round === 1 ? alone.kill() : alone.close());
    }
  },

  async lock() {
    let depth = 0;
    for (const first of ['addons', 'bare'])
      for (const second of ['addons', 'bare']) {
        const [holder, contender] = [member(first), member(second)];
        await holder.ask('lock');
        await assert.rejects(contender.ask('lock'), { code: 'MMMQ_LOCKED' }, `${first} admits ${second}`);
        // The refusal has not released the lock.
        await assert.rejects(contender.ask('lock'), { code: 'MMMQ_LOCKED' });
        assert.equal(await holder.ask('put', 10), (depth += 10));
        await holder.kill();
        await contender.ask('lock');
        await contender.close();
      }
  },

  /** The backlog of a paused holder's socket fills up, after which it no longer accepts a connection. */
  async paused() {
    const [holder, contender] = [member('bare'), member('bare')];
    await holder.ask('lock');
    await holder.block();
    for (let count = 0; count < 600; count += 1) await assert.rejects(contender.ask('lock'), { code: 'MMMQ_LOCKED' });
  },

  async share() {
    for (const [round, kinds] of [
      ['addons', 'bare'],
      ['bare', 'addons'],
    ].entries()) {
      const [owner, other] = kinds.map((kind) => member(kind));
      const before = 15 * round;
      await owner.ask('add', 5);
      await other.ask('work');
      await owner.completes(before + 5);
      // Only a store that has moved to its thread can serve now.
      if (HAS_THREAD) await owner.block();
      else await until('a warning that there is no thread', () => /cannot move .* to a thread/.test(warnings));
      await other.ask('add', 5);
      await other.completes(before + 10);
      await owner.kill();
      await other.ask('add', 5);
      await other.completes(before + 15);
      await other.close();
    }
  },

  async events() {
    const [owner, web, worker] = ['addons', 'bare', 'addons'].map((kind) => member(kind));
    for (const each of [owner, web, worker]) await each.ask('events', each === worker);
    assert.equal(await owner.ask('publish', 0), 0);
    await web.ask('add', 1);
    if (HAS_THREAD) await owner.block();
    assert.equal(await web.ask('publish', 1), 1);
    await owner.kill();
    assert.equal(await web.ask('publish', 2), 2);
    await until('three messages', async () => (await worker.ask('heard')).includes(2));
    assert.deepEqual([...new Set(await worker.ask('heard'))], [0, 1, 2]);
    assert.equal((await worker.ask('counts')).waiting, 1);
    for (const each of [web, worker]) await each.close();
  },

  async crowd() {
    const members = ['bare', 'addons', 'bare', 'addons'].map((kind) => member(kind));
    // All have loaded before any opens the directory.
    await Promise.all(members.map((each) => each.ask('add', 0)));
    await Promise.all(members.map((each) => each.ask('add', 5)));
    for (const each of members) {
      assert.equal((await each.ask('counts')).waiting, 20);
      await each.close();
    }
  },

  /** A copy of a directory in use has the files that lead to its owner. */
  async copy() {
    const original = member('addons');
    await original.ask('add', 2);
    const copied = join(scratch, 'copy');
    fs.cpSync(dir, copied, { recursive: true, filter: (path) => !fs.lstatSync(path).isSocket() });
    const other = member('addons', copied);
    await other.ask('add', 1);
    assert.deepEqual([(await original.ask('counts')).waiting, (await other.ask('counts')).waiting], [2, 3]);
  },

  async broker() {
    for (const [round, kind] of ['addons', 'bare'].entries()) {
      const queues = member(kind);
      await queues.ask('work');
      const running = await broker(kind);
      assert.equal(await running.publish('a'), round);
      await queues.ask('add', 1);
      await queues.completes(2 * round + 1);
      assert.match(await mmmq('addons', 2, 'verify', dir), /is in use by/);
      await running.kill();
      await queues.ask('add', 1);
      await queues.completes(2 * round + 2);
      await queues.close();
    }
  },

  async repair() {
    const env = { MMMQ_BROKER_SEGMENT_MAX_BYTES: '300' };
    const first = await broker('addons', env);
    for (let count = 0; count < 12; count += 1) await first.publish('x'.repeat(50));
    await mmmq('addons', 0, 'backup', dir, join(scratch, 'backup'));
    await mmmq('bare', 0, 'verify', join(scratch, 'backup'));
    await first.kill();
    const [damaged, missing] = segmentFiles('.idx').map((name) => join(dir, 'orders', name));
    const intact = [damaged, missing].map((path) => fs.readFileSync(path));
    fs.writeFileSync(damaged, Buffer.alloc(intact[0].length, 0xff));
    fs.rmSync(missing);
    await mmmq('addons', 1, 'verify', dir);
    assert.match(await mmmq('addons', 0, 'repair', dir, '--write'), /Done\./);
    assert.deepEqual(
      [damaged, missing].map((path) => fs.readFileSync(path)),
      intact,
    );
    assert.equal(await (await broker('addons', env)).publish('next'), 12);
  },

  /** Removes segments while another program has one of them open. */
  async erase() {
    const owner = member('addons');
    await owner.ask('add', 3);
    const log = join(dir, '@queues');
    const [segment] = fs.readdirSync(log).filter((name) => name.endsWith('.mmm'));
    const reader = fs.openSync(join(log, segment), 'r');
    await mmmq('addons', 0, 'erase', dir);
    await mmmq('addons', 0, 'erase', dir);
    fs.closeSync(reader);
    assert.ok(!fs.existsSync(join(log, segment)));
    assert.equal((await owner.ask('counts')).waiting, 3);
  },

  /** Enough jobs for an index in SQLite, where the runtime has that. */
  async index() {
    const first = member('addons');
    await first.ask('add', 130_000);
    process.removeAllListeners('warning');
    const hasSqlite = process.getBuiltinModule('node:sqlite') !== undefined;
    if (hasSqlite) await until('an index', () => fs.existsSync(join(dir, '.mmmq.jobs/index.db')));
    // The store moves to its thread, which opens the index again.
    const second = member('addons');
    await second.ask('add', 1);
    await first.kill();
    assert.equal((await second.ask('counts')).waiting, 130_001);
    await second.close();
    // Only the move completes the index before the kill.
    if (!HAS_THREAD) warnings = warnings.replace(/.*rebuilding the index .* it is incomplete.*\n/, '');
    assert.equal(/Removed the index/.test(await mmmq('addons', 0, 'repair', dir, '--write')), hasSqlite);
  },
};

try {
  await SCENARIOS[process.argv.at(-1)]();
  assert.equal(warnings.replaceAll(EXPECTED_WARNINGS, ''), '');
  console.log('passed');
} finally {
  await Promise.all(children.map((kill) => kill()));
}
