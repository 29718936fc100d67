import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { Gate } from '../support/gate.js';
import { listenerNode } from '../support/listener-node.js';
import type { MemoryNode } from '../support/memory-cluster.js';
import { MemoryEngine } from '../support/memory-engine.js';
import { ScriptedCommand } from '../support/scripted-shell.js';
import { until } from '../support/until.js';

const NO_RETRY = { initialMs: 600_000, maxMs: 600_000 };
let gate: Gate;
const nodes: MemoryNode[] = [];

beforeEach(() => void (gate = new Gate()));
afterEach(async () => {
  gate.open();
  await Promise.all(nodes.splice(0).map((node) => node.close()));
});

async function start(...args: Parameters<typeof listenerNode>): Promise<MemoryNode> {
  nodes.push(await listenerNode(...args));
  return nodes.at(-1) as MemoryNode;
}

const publish = (node: MemoryNode, key: string) => node.call('POST messages', { topic: 'mail.a', key, content: key });
const cli = ({ url }: MemoryNode, args: string) =>
  new ScriptedCommand(args.split(' '), { env: { MMMQ_URL: url, MMMQ_ADMIN_URL: url } }).end;
const scrape = async ({ url }: MemoryNode): Promise<string> => (await fetch(`${url}/metrics`)).text();

function explode(): never {
  const error = new Error('no such mailbox');
  // Jest keeps 100 frames, and the last ones depend on what has woken the dispatcher.
  error.stack = error.stack.split('\n').slice(0, 3).join('\n');
  throw error;
}

describe('an operator sees', () => {
  it('a call that runs past its timeout, on its own node and on another', async () => {
    const engine = new MemoryEngine();
    const handle = async (content, context): Promise<void> => {
      // Keeps the abandon limit away on a busy machine.
      context.extend(600_000);
      if (content !== 'quick') await gate.opened;
    };
    const worker = await start(engine, handle, { timeoutMs: 200, order: 'key' });
    const web = await start(engine.peer());
    await publish(worker, 'quick');
    await publish(worker, '김 100%');

    for (const node of [worker, web]) {
      await until(async () => (await node.get('dispatchers/mailer')).longestStuck?.offset === 1);
      const detail = await node.get('dispatchers/mailer');
      const stuck = {
        offset: 1,
        key: '김 100%',
        attempts: 1,
        cause: 'running',
        runningSince: detail.longestStuck.since,
      };
      expect(detail).toMatchObject({ overdueCalls: 1, stuckTopics: 0, topics: { items: [{ stuck: [stuck] }] } });
      expect(await cli(node, 'status')).toMatchObject({
        code: 0,
        output: expect.stringMatching(
          /^warning +mailer is stuck in mail\.a at offset 1 \(key 김 100%\) for \d.*\n +If .*timeoutMs \(now 200\)/,
        ),
      });
      expect((await cli(node, 'dispatchers show mailer')).output).toMatch(
        /Stuck +mail\.a at offset 1, key 김 100%, for .*\nAdvice +If/,
      );
      const metrics = await scrape(node);
      expect(metrics).toMatch(/^mmmq_stuck_message_seconds\{dispatcher="mailer",topic="mail.a",cause="running"\} \d/m);
      expect(metrics).toContain('mmmq_stuck_message_offset{dispatcher="mailer",topic="mail.a"} 1');
      expect(metrics).toContain('mmmq_overdue_calls{dispatcher="mailer"} 1');
    }

    gate.open();
    await until(async () => (await web.get('overview')).problems.length === 0);
    expect(await scrape(web)).not.toContain('mmmq_stuck_message_seconds{');
  });

  it('an abandoned call', async () => {
    const node = await start(new MemoryEngine(), () => gate.opened, { timeoutMs: 20, backoff: NO_RETRY });
    await publish(node, 'k');
    await until(async () => (await node.get('dispatchers/mailer')).longestStuck?.cause === 'abandoned');
    expect((await node.get('overview')).problems).toMatchObject([
      { severity: 'error', advice: expect.stringMatching(/never returned.*set maxAttempts.*order: key/) },
    ]);
    expect(await scrape(node)).toMatch(/^mmmq_abandoned_calls_total\{node_id=".+",dispatcher="mailer"\} 1$/m);
  });

  it('the time since the first attempt, while the attempt after an abandoned one is overdue', async () => {
    const handle = (_, context): Promise<void> => {
      if (context.attempt > 1) context.extend(600_000);
      return gate.opened;
    };
    const node = await start(new MemoryEngine(), handle, { timeoutMs: 20, backoff: { initialMs: 1, maxMs: 1 } });
    await publish(node, 'k');
    const longestStuck = async () => (await node.get('dispatchers/mailer')).longestStuck;
    await until(async () => {
      const stuck = await longestStuck();
      return stuck?.attempts === 2 && stuck.cause === 'running';
    });
    const { since, runningSince, problem } = await longestStuck();
    const abandonedAfterMs = Number(/abandoned after (\d+) ms/.exec(problem.reason)?.[1]);
    expect(runningSince - since).toBeGreaterThan(abandonedAfterMs / 2);
    expect((await cli(node, 'status')).output).toMatch(/ for [1-9]\d* m?s: attempt 2 has run for [1-9]\d* m?s,/);
  });

  it("a local listener's failure without an HTTP status, from another node", async () => {
    const engine = new MemoryEngine();
    await start(engine, explode, { maxResends: 1, backoff: NO_RETRY });
    const web = await start(engine.peer());
    await publish(web, 'k');
    await until(async () => (await web.get('dispatchers/mailer')).longestStuck?.cause === 'nack');
    expect((await web.get('dispatchers/mailer')).lastProblem.answer.isLocal).toBe(true);
    expect((await cli(web, 'dispatchers show mailer')).output).toMatch(/^Response +\{/m);
  });

  // More than 100 keys leave the window, and come back from their stored notes.
  it.each([3, 120])('the error of %d waiting keys on each node and after a restart, and retries all', async (count) => {
    const engine = new MemoryEngine();
    const web = await start(engine.peer());
    let isDown = true;
    const handle = (key): void => {
      if (isDown) throw new Error(`no mailbox for ${key}!`);
    };
    const startWorker = () => start(engine.peer(), handle, { order: 'key', backoff: NO_RETRY });
    const expectError = async (node: MemoryNode): Promise<void> => {
      await until(async () => (await node.get('dispatchers/mailer')).waitingRetries === count);
      const { code, output } = await cli(node, 'status');
      expect(output).toMatch(/^error +mailer is stuck .*\(key (k\d+)\).*no mailbox for \1!/);
      expect([code, output]).toEqual([1, expect.stringContaining(`${count} messages wait for a retry`)]);
    };
    const worker = await startWorker();
    for (let n = 0; n < count; n += 1) await publish(worker, `k${n}`);
    for (const node of [worker, web]) await expectError(node);
    await nodes.pop().close();
    for (const node of [await startWorker(), web]) await expectError(node);

    isDown = false;
    for (const wrong of ['', ' mailer --all', ' --all --topic mail.a'])
      expect((await cli(web, `listeners retry${wrong}`)).code).toBe(2);
    expect((await cli(web, 'listeners retry --all --dry-run')).output).toContain(`This retries ${count} messages`);
    expect((await cli(web, 'listeners retry --all')).output).toContain(`Retrying ${count} messages now`);
    await until(async () => (await web.get('overview')).lag === 0);
  });

  it('how many messages wait for a retry, and since when the first has failed', async () => {
    const engine = new MemoryEngine();
    const worker = await start(engine, explode, { order: 'key', backoff: NO_RETRY });
    const web = await start(engine.peer());
    for (let n = 0; n < 30; n += 1) await publish(worker, `k${n}`);
    await until(async () => (await web.get('dispatchers/mailer')).waitingRetries === 30);
    const { longestStuck, topics } = await web.get('dispatchers/mailer');
    expect([longestStuck, topics.items[0].waiting]).toMatchObject([{ offset: 0, key: 'k0', cause: 'nack' }, 30]);

    await worker.call('POST dispatchers/mailer/retry');
    await until(async () => (await worker.get('dispatchers/mailer')).longestStuck?.attempts === 2);
    expect((await worker.get('dispatchers/mailer')).longestStuck.since).toBe(longestStuck.since);
  });

  it('each attempt of a delivery and of its failed redrive, with the stack', async () => {
    const node = await start(new MemoryEngine(), explode, { maxResends: 1, backoff: { initialMs: 1, maxMs: 1 } });
    const count = async () => (await node.get('dispatchers/mailer/dead-letters')).items.length;
    await publish(node, 'k');
    await until(async () => (await count()) === 1);
    expect((await cli(node, 'dead-letters show mailer 0')).output).toMatch(
      /^Attempt 1 [^]*^Attempt 2 [^]*at .*explode/m,
    );
    await node.call('POST dispatchers/mailer/redrives', { all: true });
    await until(async () => (await count()) === 2);
    const { output } = await cli(node, 'dead-letters show mailer 1');
    expect(output).toMatch(/^Key +k\n[^]*^Response +\{/m);
    expect(output).toMatch(
      /^Attempt 1 +\d{4}-\S+ .*no such mailbox\n.*\n +at .*explode[^]*^Attempt 2 .*no such mailbox\n$/m,
    );
  });
});

it("accepts the console's words on the command line, and names the option of a listener", async () => {
  const node = await start(new MemoryEngine(), explode, { maxResends: 0 });
  for (const key of ['ada', 'bob']) await publish(node, key);
  await until(async () => (await node.get('overview')).deadLettersOpen === 2);
  for (const search of ['messages mail.a', 'dead-letters list mailer'])
    expect((await cli(node, `${search} --text ada`)).output.match(/"(ada|bob)"/g)).toEqual(['"ada"']);
  expect((await cli(node, 'find --text ada')).output).toContain('dead letter');
  expect((await cli(node, 'topics list --text dlq')).output.match(/dlq\.mailer|mail\.a/g)).toEqual(['dlq.mailer']);
  expect(await cli(node, 'listeners set mailer --timeout 5s --concurrency 3')).toMatchObject({
    code: 2,
    notes: expect.stringContaining('set events.listeners.mailer.concurrency and events.listeners.mailer.timeoutMs of'),
  });
});
