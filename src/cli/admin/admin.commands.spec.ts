import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type RequestListener, request, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { brokerApplication } from '../../../test/support/broker-application.js';
import { type Script, ScriptedCommand } from '../../../test/support/scripted-shell.js';
import { selfSigned } from '../../../test/support/self-signed.js';
import { ack, answer, type TestAnswer, TestConsumer } from '../../../test/support/test-consumer.js';
import { until } from '../../../test/support/until.js';
import { OperationsModule } from '../../index.js';

const ESCAPES = '\u001b[2J\u009b31m\u202e\u2066\u007f';
const RAW_CONTROL = /(?!\n)[\p{Cc}\p{Bidi_Control}]/u;
const TOKENS = { root: ['admin', 'publish:**'], reader: ['read'], limited: ['publish:**'] };

const reject: TestAnswer = (_message, response) =>
  answer(response, 200, `{"acknowledgement":"NACK","retry":false,"reason":${JSON.stringify(`bad ${ESCAPES}`)}}`);
const fail: TestAnswer = (_message, response) => answer(response, 500, `down ${ESCAPES}`);

let directory: string;
let broker: Awaited<ReturnType<typeof brokerApplication>>;
let consumer: TestConsumer;
/** By topic. The default is an ACK. */
const answers = new Map<string, TestAnswer>();
const requests: string[] = [];
const running: ScriptedCommand[] = [];
const servers: Server[] = [];

async function startBroker(): Promise<void> {
  const tokens = Object.entries(TOKENS).map(([name, scopes]) => ({
    name,
    scopes,
    sha256: createHash('sha256').update(`mmmq_${name}`).digest('hex'),
    ...(name === 'limited' && { rate: { perSecond: 50, burst: 5 } }),
  }));
  broker = await brokerApplication({
    broker: {
      storage: { rootDir: join(directory, 'data') },
      batch: { maxMessages: 100 },
      retention: { policies: [{ patterns: ['due'], maxBytes: 1 }] },
    },
    metadata: {
      imports: [OperationsModule.forRoot({ path: '/mmmq', auth: { tokens }, admin: { allowedHosts: ['127.0.0.1'] } })],
    },
  });
  (broker.app.getHttpServer() as Server).prependListener('request', ({ method, url }: IncomingMessage) =>
    requests.push(`${method} ${url?.split('?')[0]}`),
  );
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'mmmq-cli-'));
  consumer = await TestConsumer.start((message, response) => (answers.get(message.topic) ?? ack)(message, response));
  await startBroker();
});

afterEach(async () => {
  await Promise.all(running.splice(0).map((command) => command.pressCtrlC()));
  for (const server of servers.splice(0)) server.close().closeAllConnections();
});

afterAll(async () => {
  await broker.app.close();
  await consumer.stop();
  await rm(directory, { recursive: true });
});

/** Both addresses are always set, so that no command uses a default one. */
function start(args: string | readonly string[], { env, ...script }: Partial<Script> = {}): ScriptedCommand {
  const own = { MMMQ_URL: broker.url, MMMQ_ADMIN_URL: `${broker.url}/mmmq/`, MMMQ_TOKEN: 'mmmq_root' };
  const command = new ScriptedCommand(typeof args === 'string' ? args.split(' ') : args, {
    ...script,
    env: { ...own, ...env },
  });
  running.push(command);
  return command;
}

const run = (...args: Parameters<typeof start>): ScriptedCommand['end'] => start(...args).end;

async function ok(...args: Parameters<typeof start>): Promise<string> {
  const { code, output, notes } = await run(...args);
  expect({ code, notes: code === 0 ? '' : notes }).toEqual({ code: 0, notes: '' });
  expect(output + notes).not.toMatch(RAW_CONTROL);
  return output;
}

const json = async (args: string) => JSON.parse(await ok(`${args} --json`));

const failure = (code: number, note: string) => ({ code, output: '', notes: expect.stringContaining(note) });

const offsetsOf = async (args: string): Promise<number[]> =>
  (await json(args)).items.map(({ offset }: { offset: number }) => offset);

function fill(topic: string, count: number): Promise<string> {
  return ok(`publish ${topic} --ndjson`, { input: [Array.from({ length: count }, (_, n) => `{"n":${n}}\n`).join('')] });
}

function addDispatcher(name: string, more = ''): Promise<string> {
  return ok(`dispatchers add ${name} --host ${consumer.url} --pattern ${name}.** ${more}`.trim());
}

const untilLag = (name: string, lag: number): Promise<void> =>
  until(async () => (await json(`dispatchers show ${name}`)).lag === lag);

async function serve(server: Server, protocol = 'http'): Promise<string> {
  servers.push(server.listen(0, '127.0.0.1'));
  await once(server, 'listening');
  return `${protocol}://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Forwards to the broker's current port, and drops the connection instead of a response that `drops` selects. */
function forwarder(drops: (incoming: IncomingMessage) => boolean = () => false): RequestListener {
  return (incoming, outgoing) => {
    const { method, headers, url } = incoming;
    const forwarded = request(`${broker.url}${url}`, { method, headers, agent: false }, (response) => {
      if (drops(incoming)) return void (response.resume(), outgoing.destroy());
      response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers));
    });
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()));
  };
}

describe('mmmq publish', () => {
  it('keeps the exact bytes of an argument, a file and standard input', async () => {
    const content = '{"big": 12345678901234567890,"f":1.10}';
    const file = join(directory, 'one.json');
    await writeFile(file, `\ufeff${content}\r\n`);
    expect(await ok(['publish', 'exact', content, '--id', 'a', '--key', 'k', '-H', 'Tenant=x=y'])).toBe(
      'Published to exact at offset 0.\n',
    );
    await ok(`publish exact --file ${file}`);
    await ok('publish exact --admin', { input: [content.slice(0, 9), content.slice(9)] });
    const { items } = await json('messages exact');
    expect(items.map(({ message }: { message: string }) => message.includes(`"content":${content}`))).toEqual([
      true,
      true,
      true,
    ]);
    expect(items[0]).toMatchObject({ id: 'a', key: 'k', headers: { tenant: 'x=y' } });
    expect(await ok('messages exact 0')).toContain(`Header   tenant: x=y\nContent  ${content}\n`);
  });

  it.each(['', ' --delay 1h'])('reports a duplicate through the admin API%s', async (delay) => {
    const args = `publish twice 1 --admin --id id${delay.length}${delay}`;
    const first = await json(args);
    expect(first).not.toHaveProperty('duplicate');
    expect(await json(args)).toEqual({ ...first, duplicate: true });
    expect(await ok(args)).toContain('This id was published before');
    if (delay !== '') await ok(`delayed cancel twice ${first.id} --yes`);
  });

  it.each([
    ['pretty', JSON.stringify([{ tags: ['a'] }, 'b'], null, 2)],
    ['pretty', JSON.stringify({ tags: ['a'] }, null, 2)],
    ['pretty', '\n[{"a":1},\n{"a":2}\n]'],
    ['pretty', '{}\n{\n"a":\n1\n}'],
    ['', JSON.stringify([{ topic: 'pretty', content: { topic: 'pretty', content: 1 } }], null, 2)],
  ])('publishes no fragments of pretty-printed JSON (%#)', async (topic, text) => {
    const { code, notes } = await run(`publish ${topic} --ndjson`.replace('  ', ' '), { input: [text] });
    expect(code).not.toBe(0);
    expect(notes).toMatch(/starts a JSON value of several lines.*jq -c '\.\[\]'.*0 messages published/);
    expect(await ok('topics list')).not.toContain('pretty');
  });

  it('publishes lines across chunks, with a BOM and CRLF, and reports bad lines by number', async () => {
    const bytes = Buffer.from('\ufeff"é"\r\n\r\n1,"key":"x"\nnull\n90071992547409931');
    const input = Array.from(bytes, (byte) => Buffer.of(byte));
    for (let repeat = 0; repeat < 2; repeat += 1) {
      expect(await run('publish lines --ndjson --id load', { input })).toEqual({
        code: 1,
        output: 'Published 2 messages; 2 rejected.\n',
        notes: expect.stringMatching(
          /^mmmq: line 3: the content is not one JSON value: .* at column 2\nmmmq: line 4: .*content.*\n$/,
        ),
      });
    }
    expect(await ok('messages lines')).toMatch(
      /^OFFSET.*\n +0 .* load-1 +- +"é"\n +1 .* load-5 +- +90071992547409931\n$/,
    );
  });

  it("splits a file of whole messages to fit the broker's limit, in order, and shows progress", async () => {
    const file = join(directory, 'many.ndjson');
    const text = Array.from({ length: 450 }, (_, n) => `{"topic":"many","content":${n},"key":"k${n % 200}"}\n`).join(
      '',
    );
    await writeFile(file, text);
    const command = start(`publish --ndjson -f ${file} --json`);
    expect(await command.end).toEqual({ code: 0, output: '{"published":450,"rejected":0}\n', notes: '' });
    expect(command.bars.at(-1)).toBe(`${text.length}/${text.length} 450 published`);
    expect(await offsetsOf('messages many --key k7')).toEqual([7, 207, 407]);
  });

  it.each(['utf8', 'utf16le'] as const)('gives the line and column of a mistake in a %s file', async (encoding) => {
    const file = join(directory, 'comma.json');
    await writeFile(file, '\ufeff{\r\n  "é": 1,,\r\n}\r\n', encoding);
    expect(await run(`publish bad --file ${file}`)).toEqual(failure(2, 'field name at line 2, column 10;'));
  });

  it.each([
    ['publish --ndjson', '{"topic":"bad","content":{"名前":1,}}', 'the message is .* field name at column 34'],
    ['publish --ndjson', '{"topic":"bad","content":1}\r{}', 'the message is .* after a CR; end each line with LF'],
    ['publish bad --ndjson', '1\r2\r', 'the content is .* after a CR; end each line with LF'],
  ])('locates the mistake in a line: %s with %j', async (args, line, reason) => {
    expect(await run(args, { input: [`\n${line}\n`] })).toEqual({
      code: 1,
      output: 'Published 0 messages; 1 rejected.\n',
      notes: expect.stringMatching(`^mmmq: line 2: ${reason}`),
    });
  });

  it('waits when its token is over its rate', async () => {
    const script = { env: { MMMQ_TOKEN: 'mmmq_limited' }, input: ['1\n'.repeat(20)] };
    expect(await ok('publish rated --ndjson --batch 5', script)).toBe('Published 20 messages.\n');
  });

  it('says which lines are unconfirmed when a response is lost', async () => {
    let count = 0;
    const url = await serve(createServer(forwarder(() => ++count === 2)));
    expect(await run(`publish lost --ndjson --batch 2 --url ${url}`, { input: ['1\n2\n3\n4\n5\n'] })).toEqual(
      failure(3, '(2 messages published; unconfirmed from line 3)'),
    );
  });

  it.each([
    ['publish bad 1,"key":"x"', 'not one JSON value'],
    ['schedules put bad --cron @daily --topic bad --content [1,]', 'at line 1, column 4'],
    ['publish bad null', 'content'],
    ['publish a..b 1', 'invalid topic'],
    ['publish bad 1 -H a=1 -H A=2', 'its own name'],
    ['publish --ndjson --key k', 'need a topic'],
    ['publish bad -f missing.json', 'cannot read missing.json'],
  ])('rejects %s', async (args, note) => {
    expect(await run(args)).toEqual(failure(2, note));
    expect((await json('topics list --search bad')).items).toEqual([]);
  });
});

describe('mmmq messages and topics', () => {
  it('pages, searches and fits the terminal', async () => {
    await fill('paged', 250);
    const first = await run('messages paged --limit 2');
    expect([first.output.split('\n').length, first.notes]).toEqual([
      4,
      'There may be more: add --cursor 2, or --all.\n',
    ]);
    expect(await offsetsOf('messages paged --cursor 2 --limit 2')).toEqual([2, 3]);
    expect((await ok('messages paged --all')).match(/"n"/g)).toHaveLength(250);
    expect(await offsetsOf('messages paged --content :249}')).toEqual([249]);
    expect(await offsetsOf('messages paged --since 1h --from 248')).toEqual([248, 249]);
    expect(await json('messages paged --since 2999-01-01T00:00:00Z')).toEqual({ items: [], next: null });
    await ok(`publish paged ${'x'.repeat(500)} --text --id long`);
    const [, row = ''] = (await ok('messages paged --id long', { columns: 80 })).split('\n');
    expect([row.length, row.at(-1)]).toEqual([80, '…']);
    expect(await ok('topics list --search paged')).toMatch(/\npaged +ok +251 +0 +251 +[\d.]+ KiB +keep all\n$/);
  });

  it('joins many pages into one JSON document, and stops quietly at a closed pipe', async () => {
    await fill('long', 1100);
    expect(await offsetsOf('messages long --all')).toEqual(Array.from({ length: 1100 }, (_, n) => n));
    const closed = await run('messages long --all', { isClosed: true });
    expect([closed.code, closed.notes, closed.output.match(/OFFSET/g)?.length]).toEqual([0, '', 1]);
  });

  it('says that idGraceMs keeps due messages', async () => {
    await fill('due', 10);
    const said = /due keeps 10 messages from offset 0: .* idGraceMs \(3600000\).*\n {2}Remedy: .*id-grace-ms/;
    for (const line of ['retention run', 'topics show due']) expect(await ok(line)).toMatch(said);
  });

  it('purges only after a confirmation that states the count', async () => {
    await fill('purged', 3);
    expect(await run('topics purge purged')).toEqual(failure(2, 'This deletes 3 messages'));
    expect(await run('topics purge purged', { answer: '' })).toEqual(failure(1, 'nothing was changed'));
    expect(await ok('topics show purged')).toContain('3, offsets 0 to 2');
    expect(await ok('topics purge purged', { answer: 'y' })).toMatch(/^Deleted 3 messages/);
    expect(await run('messages purged 0')).toEqual(failure(5, 'offset 0 was deleted'));
    expect(await json('retention run')).toMatchObject({ messages: 0, failed: 0 });
    expect(await ok('history')).toMatch(/^TIME +PUBLISHED +DELIVERED +FAILED +DEAD LETTERS +LAG/);
    expect(await ok('nodes')).toMatch(/^NODE +HOST +STARTED +ROLES +TOPICS\n\S+ \(responding\) .*jobs/);
    expect(await ok('audit --limit 2')).toMatch(/root +retention\.run.*\n.*root +topic\.purge +purged +ok/);
  });
});

describe('mmmq dispatchers', () => {
  it('adds, changes, pauses, moves and removes a dispatcher', async () => {
    await fill('life.a', 4);
    expect(await addDispatcher('life', '--start end --timeout 50s --batch 7')).toBe(
      'Added life, with 0 messages waiting.\n',
    );
    expect(await run(`dispatchers add life --host ${consumer.url} --pattern x`)).toEqual(failure(2, 'already exists'));
    expect((await json('dispatchers set life --backoff-max 2m')).settings).toMatchObject({
      patterns: ['life.**'],
      timeoutMs: 50_000,
      backoff: { maxMs: 120_000 },
      batch: { maxMessages: 7 },
    });
    expect((await json('dispatchers set life --no-batch')).settings.batch).toBeUndefined();
    const flow = { order: 'key', concurrency: 8, rate: { perSecond: 500.5, burst: 4 }, ttlMs: 3_600_000 };
    const flags = '--order key --concurrency 8 --rate 500.5 --burst 4 --ttl 1h';
    expect((await json(`dispatchers set life ${flags}`)).settings).toMatchObject(flow);
    expect(await ok('dispatchers show life')).toMatch(/Order:? +per key.*500\.5 per second, burst 4/s);
    expect(await run('dispatchers set life --batch 2')).toEqual(failure(2, 'batch'));
    expect((await json('dispatchers set life --no-rate --no-ttl')).settings).not.toHaveProperty('rate');
    expect(await run('dispatchers seek life --first')).toEqual(failure(2, 'mmmq dispatchers pause life'));
    await ok('dispatchers pause life');
    expect(await run('dispatchers seek life --topic life.a --offset 1')).toEqual(failure(2, 'repeats 3 messages'));
    expect(await ok('dispatchers seek life --time 1h -y')).toContain('with 4 messages waiting');
    expect(await run('dispatchers seek life --end')).toEqual(failure(2, 'skips 4 messages'));
    expect(await ok('dispatchers list')).toMatch(/\nlife +paused +4 /);
    await ok('dispatchers resume life');
    await untilLag('life', 0);
    expect(await run('dispatchers forget-pattern life x.*')).toEqual(failure(2, '--yes'));
    expect(await run('dispatchers forget-pattern life x.* -y')).toEqual(failure(5, 'has no pattern "x.*"'));
    expect(await run('dispatchers remove life')).toEqual(failure(2, '--yes'));
    await ok('dispatchers remove life --yes');
    expect(await ok('topics show life.a')).toMatch(/life +4 +0 +unused/);
    expect(await run('topics forget-checkpoint life.a life')).toEqual(failure(2, '--yes'));
    await ok('topics forget-checkpoint life.a life -y');
    expect((await json('topics show life.a')).positions).toEqual([]);
    expect(await ok('topics show life.a')).toMatch(/Dispatchers.* none reads this topic/);
  });

  it('shows why a dispatcher is stuck, and retries and skips the message', async () => {
    answers.set('stuck.a', fail);
    await fill('stuck.a', 1);
    await addDispatcher('stuck', '--backoff-initial 1m');
    await until(async () => (await json('dispatchers show stuck')).stuckTopics === 1);
    expect(await ok('dispatchers show stuck')).toMatch(
      /Response +500 down \\u001b\[2J[^]*stuck\.a +stuck +0 +1 .*offset 0/,
    );
    expect(await run('status')).toMatchObject({ code: 1, output: expect.stringMatching(/^error +stuck is stuck/) });
    await ok('dispatchers retry stuck');
    await consumer.until((received) => received.filter(({ topic }) => topic === 'stuck.a').length === 2);
    expect(await run('dispatchers skip stuck stuck.a 0')).toEqual(failure(2, '--yes'));
    await ok('dispatchers skip stuck stuck.a 0 --yes');
    expect(await ok('status')).toMatch(/stuck has 1 open dead letter/);
    await ok('dispatchers remove stuck --forget --yes');
  });
});

describe('mmmq dead-letters and tasks', () => {
  it('lists, discards and redrives dead letters', async () => {
    answers.set('dead.a', reject).set('dead.b', reject);
    await fill('dead.a', 3);
    await fill('dead.b', 2);
    await addDispatcher('dead');
    await untilLag('dead', 0);
    expect(await ok('dead-letters summary dead')).toMatch(/^dead has 5 open dead letters\.\n\nCOUNT +REASON\n +5 /);
    expect(await ok('dead-letters list dead --topic dead.b')).toMatch(/open .* dead\.b@1 .*\{"n":1\}\n$/);
    expect(await offsetsOf('dead-letters list dead --content "n":2')).toHaveLength(1);
    expect(await ok('dead-letters show dead 0')).toMatch(/Response +200 .*\\u009b31m\\u202e/);
    expect(await run('dead-letters show dead 9')).toEqual(failure(5, 'no dead letter at offset 9'));
    expect(await run('dead-letters redrive dead')).toEqual(failure(2, 'select dead letters'));
    expect(await run('dead-letters discard dead --all --topic dead.b --reason x -y')).toEqual(
      failure(2, 'select dead'),
    );
    expect(await run('dead-letters discard dead --all --reason x')).toEqual(failure(2, 'discards 5 open'));
    const discarded = await run(`dead-letters discard dead --topic dead.b --reason ${ESCAPES}`, { answer: 'yes' });
    expect(discarded).toMatchObject({ code: 0, notes: expect.stringContaining('discards 2 open dead letters') });
    const [job] = (await json('jobs list')).items;
    expect(await ok(`jobs show ${job.id}`)).toMatch(/2 of 2 discarded\nReason +\\u001b/);
    expect(await ok('audit')).toContain('\\u202e');
    const [open] = await offsetsOf('dead-letters list dead');
    expect(await run(`dead-letters redrive dead --offset ${open}`)).toMatchObject({
      code: 1,
      output: expect.stringContaining('0 of 1 delivered, 1 failed'),
    });
    const { letter } = (await json('dead-letters list dead')).items.at(-1);
    expect([letter.task, letter.job]).toEqual(Array(2).fill((await json('tasks list')).items[0].id));
    answers.delete('dead.a');
    expect(await ok('dead-letters redrive dead --all --dry-run')).toContain('sends 3 open dead letters to dead again');
    expect(await json('dead-letters discard dead --topic dead.a --reason x --dry-run --yes')).toEqual({ selected: 3 });
    expect(await json('topics purge dead.a --dry-run --yes')).toEqual({ selected: 3 });
    expect(await json('replay dead dead.a --from 1 --dry-run')).toEqual({ selected: 2 });
    expect(await json('replay dead dead.a --since 1h --dry-run')).toEqual({ selected: 3 });
    expect(await json('replay dead dead.a --until 1h --dry-run')).toEqual({ selected: 0 });
    expect(await run('replay nobody dead.a --dry-run')).toEqual(failure(5, 'nobody'));
    expect(await ok('dead-letters redrive dead --all --yes')).toContain('is done: 3 of 3 delivered.');
    expect(await offsetsOf('dead-letters list dead')).toEqual([]);
    expect(await offsetsOf('dead-letters list dead --state any')).toHaveLength(6);
  });

  it('leaves a task running at Ctrl-C, and waits for it or cancels it later', async () => {
    await fill('again.a', 5);
    await addDispatcher('again', '--start end');
    await ok('dispatchers pause again');
    const command = start('replay again again.a --from 1 --to 4');
    await until(() => command.bars.length > 0);
    const { code, notes } = await command.pressCtrlC();
    const [, id] = /mmmq tasks cancel (\S+)"/.exec(notes) ?? [];
    expect([code, command.bars[0]]).toEqual([130, '0/3 0 of 3 delivered']);
    const other = await json('replay again again.a --since 1h --no-wait');
    expect(await ok(`tasks cancel ${other.id}`)).toContain('is cancelled: 0 of 5');
    expect((await run(`tasks wait ${other.id}`)).code).toBe(1);
    await ok('dispatchers resume again');
    expect(await ok(`tasks wait ${id}`)).toContain('is done: 3 of 3 delivered.');
    expect(await json('tasks list')).toEqual(await json('jobs list'));
    expect(await ok('jobs list --limit 2')).toMatch(/replay +again +cancelled.*\n.*replay +again +done/);
  });

  it('starts one task if the first response is lost', async () => {
    await fill('once.a', 2);
    await addDispatcher('once', '--start end');
    let count = 0;
    const url = await serve(createServer(forwarder(() => ++count === 1)));
    await ok(`replay once once.a --url ${url}/mmmq`);
    expect(requests.filter((line) => line.endsWith('once/replays'))).toHaveLength(2);
    expect((await ok('jobs list')).match(/ once /g)).toHaveLength(1);
  });
});

describe('mmmq tail', () => {
  it('waits for a topic, and follows it through a restart and a purge', async () => {
    let isCut = false;
    const url = await serve(createServer(forwarder(() => isCut)));
    const tail = start(`tail followed --url ${url}/mmmq`);
    await until(() => tail.notes.includes('does not exist yet'));
    await fill('followed', 2);
    await until(() => tail.output.includes('{"n":1}'));
    isCut = true;
    await until(() => tail.notes.includes('Waiting for the broker'));
    await broker.app.close();
    await startBroker();
    await fill('followed', 3);
    await ok('topics purge followed --yes');
    await ok('publish followed "last"');
    isCut = false;
    await until(() => tail.output.includes('"last"'));
    const { code, output, notes } = await tail.pressCtrlC();
    expect([code, output.match(/^\d+/gm)]).toEqual([0, ['0', '1', '5']]);
    expect(notes).toContain('3 messages had been deleted. Continuing at offset 5.');
  });

  it.each([
    ['-n 2', ['3', '4']],
    ['--from 0', ['2', '3', '4']],
    ['--since 1h', ['2', '3', '4']],
  ])('starts at %s, and ends at a closed pipe', async (args, offsets) => {
    const topic = `tail${args.replaceAll(' ', '')}`;
    await fill(topic, 2);
    await ok(`topics purge ${topic} -y`);
    await fill(topic, 3);
    expect((await ok(`tail ${topic} ${args}`, { isClosed: true })).match(/^\d+/gm)).toEqual(offsets);
  });
});

describe('untrusted text', () => {
  it.each(['messages hostile', 'messages hostile 0', 'tail hostile', 'tail hostile --json', 'messages hostile --json'])(
    'is escaped by %s',
    async (args) => {
      await ok(['publish', 'hostile', ESCAPES, '--text', '--id', 'h', '--key', 'k\u202e', '-H', 'h=\u2066']);
      expect(await ok(args, { isClosed: true })).toMatch(/k\\u202e/);
    },
  );

  it('keeps its value in JSON, and is escaped in errors and by dump', async () => {
    await ok(['publish', 'escaped', ESCAPES, '--text']);
    expect(JSON.parse((await json('messages escaped 0')).message).content).toBe(ESCAPES);
    expect(JSON.parse(await ok(['dump', join(directory, 'data'), 'escaped', '--live'])).message.content).toBe(ESCAPES);
    const { code, notes } = await run(['dispatchers', 'show', ESCAPES]);
    expect([code, RAW_CONTROL.test(notes)]).toEqual([5, false]);
  });
});

describe('the connection', () => {
  it('reads the token from a file, and explains 401 and 403', async () => {
    const file = join(directory, 'token');
    await writeFile(file, 'mmmq_reader\r\n');
    expect(await ok(`whoami --token-file ${file}`)).toBe('Name    reader\nScopes  read\n');
    expect(await ok('whoami', { env: { MMMQ_TOKEN: '', MMMQ_TOKEN_FILE: file } })).toContain('reader');
    expect(await run(`retention run --token-file ${file}`)).toEqual(failure(4, 'use another token'));
    expect(await run(`publish a 1 --token-file ${file}`)).toEqual(failure(4, 'use another token'));
    expect(await run('status', { env: { MMMQ_TOKEN: '' } })).toEqual(failure(4, 'needs a token; set MMMQ_TOKEN'));
    const wrong = await run('status', { env: { MMMQ_TOKEN: 'mmmq_secret' } });
    expect([wrong, wrong.notes.includes('mmmq_secret')]).toEqual([failure(4, 'rejected the token'), false]);
  });

  it('explains a wrong address or name in one line', async () => {
    const closed = await serve(createServer());
    await once(servers.pop()!.close(), 'close');
    for (const [args, code, note] of [
      [`status --url ${closed}`, 3, 'start the broker with --admin-port'],
      [`tail a --url ${closed}`, 3, 'nothing listens'],
      [`status --url ${broker.url}`, 2, 'is not the admin API'],
      [`topics list --url ${broker.url}`, 2, 'or pass --dir or --database'],
      [`publish a 1 --url ${broker.url}/mmmq`, 2, 'is not the publish port'],
      [`status --url ${broker.url.replace('http', 'https')}`, 2, 'use http://'],
      [`status --url ${broker.url.replace('//', '//user:secret@')}`, 2, 'give only one'],
      [`status --url ${broker.url.replace('http://', '')}`, 2, 'must be an http or https URL'],
      ['topics show ..', 2, 'not a valid name'],
      ['topics show missing', 5, 'missing'],
    ] as const) {
      const end = await run(args);
      expect([end, end.notes.split('\n').length]).toEqual([failure(code, note), 2]);
    }
  });

  it('accepts spaces after the content-length of a response', async () => {
    const body = '{"items":[],"next":null}';
    const headers = { 'mmmq-admin-api': '1', 'content-length': `${body.length}    ` };
    const url = await serve(createServer((_request, response) => response.writeHead(200, headers).end(body)));
    expect(await run(`topics list --url ${url}`)).toMatchObject({ code: 0 });
  });

  it('skips a "100 Continue" that it did not request', async () => {
    const url = await serve(
      createServer((_request, response) => {
        response.writeContinue();
        response.writeHead(200, { 'mmmq-admin-api': '1' });
        response.end('{"acknowledgement":"ACK","topic":"a","offset":0,"items":[],"next":null}');
      }),
    );
    expect(await run(`publish a 1 --url ${url}`)).toMatchObject({ code: 0 });
    expect(await run(`topics list --url ${url}`)).toMatchObject({ code: 0 });
  });

  it('tells another server from the admin API, and a pattern from a topic', async () => {
    const url = await serve(createServer((_request, response) => response.end('{"acknowledgement":"ACK"}')));
    expect(await run(`status --url ${url}`)).toEqual(failure(2, 'is not the admin API'));
    expect(await run('tail order.*')).toEqual(failure(2, 'takes no pattern'));
  });

  it('follows no redirect', async () => {
    const location = `${broker.url}/mmmq/admin/v1/overview`;
    const url = await serve(createServer((_request, response) => response.writeHead(307, { location }).end()));
    const before = requests.length;
    expect(await run(`status --url ${url}`)).toEqual(failure(2, 'follows no redirect'));
    expect(requests).toHaveLength(before);
  });

  it('trusts a certificate only with --ca-file', async () => {
    const pair = selfSigned('broker');
    const file = join(directory, 'ca.pem');
    await writeFile(file, pair.cert);
    // It fails a client that offers HTTP/2.
    const url = await serve(createTlsServer({ ...pair, ALPNProtocols: ['h2', 'http/1.1'] }, forwarder()), 'https');
    expect(await run(`whoami --url ${url}/mmmq`)).toEqual(failure(2, '--ca-file'));
    expect(await ok(`whoami --url ${url}/mmmq --ca-file ${file}`)).toContain('root');
  });
});

// Last, because it looks at the requests of the tests above.
describe('mmmq delayed', () => {
  it('lists and cancels what publish has delayed', async () => {
    expect(await ok('publish later 1.0 --id one --delay 2h --ttl 1m')).toMatch(/^Delayed one for later until \d{4}-/);
    const soon = Date.now() + 3_600_000;
    await ok(`publish later --ndjson --id line --deliver-at ${new Date(soon).toISOString()}`, { input: ['1\n2\n'] });
    expect(await ok('delayed list --topic later --limit 1')).toMatch(
      /^3 delayed messages in later; 1 shown\.$.*line-1/ms,
    );
    expect((await json('delayed list --id line-2')).items).toMatchObject([{ deliverAt: soon }]);
    expect((await json('delayed list --id one')).items[0].message).toMatch(/"ttlMs":60000.*"content":1\.0/);
    expect(await run('delayed cancel later one')).toEqual(failure(2, 'Add --yes'));
    await ok('delayed cancel later one --yes');
    expect(await run('delayed cancel later one --yes')).toMatchObject({ code: 5 });
  });

  it.each([
    ['--delay 1h', '--delay 5h'],
    [`--deliver-at ${Date.now() + 3_600_000}`, `--deliver-at ${Date.now() + 7_200_000}`],
  ])('says that the first time of a pending id stays (%#)', async (first, second) => {
    expect(await ok(`publish again 1 --id z ${first}`)).not.toContain('first time stays');
    expect(await ok(`publish again 1 --id z ${second}`)).toContain('first time stays');
    await ok('delayed cancel again z --yes');
  });

  it.each([
    ['later 1 --deliver-at 2h', 'RFC 3339'],
    ['later 1 --delay 1s --deliver-at 2030-01-01T00:00:00Z', 'cannot be used with'],
    ['later 1 --delay 400d', 'delay.max-ms'],
    ['--ndjson --delay 1s', 'need a topic'],
  ])('rejects publish %s', async (args, note) => {
    expect(await run(`publish ${args}`, { input: ['1'] })).toEqual(failure(2, note));
  });

  it.each(['publish a 1 --delay 1h', 'publish a --ndjson --delay 1h'])(
    'fails if the broker ignores %s',
    async (args) => {
      const stored = '{"acknowledgement":"ACK","topic":"a","offset":0}';
      const old = createServer(({ url }, response) =>
        answer(response, 200, url === '/messages' ? stored : `[${stored}]`),
      );
      expect(await run(args, { input: ['1\n'], env: { MMMQ_URL: await serve(old) } })).toEqual(
        failure(2, 'ignored the delay'),
      );
    },
  );
});

describe('mmmq schedules', () => {
  const put = (...more: string[]) => ['schedules', 'put', 'report', '--topic', 'report.due', ...more];

  it('adds, lists, runs and deletes a schedule', async () => {
    const options = ['--timezone', 'Asia/Seoul', '--content', '{"a":1}', '-H', 'x=y', '--missed', 'skip'];
    expect(await ok(put('--cron', '0 9 29 2 *', ...options))).toMatch(
      /^Saved report, in the time zone Asia\/Seoul\. .* \d{4}-02-29T00:00:00Z\.$/m,
    );
    expect(await ok('schedules list')).toMatch(/^report +0 9 29 2 \* +Asia\/Seoul +report\.due +api +- +\d{4}-/m);
    expect((await json('schedules list')).items).toMatchObject([
      { content: { a: 1 }, headers: { x: 'y' }, missed: 'skip' },
    ]);
    expect(await ok(put('--cron', '0 9 29 2 *'))).toContain('Replaced report, in the time zone UTC.');
    const published = await ok('schedules run report --idempotency-key k');
    expect(published).toMatch(/^Published cron:report:\S+ to report\.due at offset 0\./);
    expect(await json('schedules run report --idempotency-key k')).toMatchObject({ offset: 0, isRepeat: true });
    expect(await run('schedules abandon report --yes')).toEqual(failure(2, 'no cron method is running'));
    expect(await run('schedules delete report')).toEqual(failure(2, 'Add --yes'));
    await ok('schedules delete report --yes');
    expect(await run('schedules delete report --yes')).toEqual(failure(5, 'no schedule named report'));
  });

  it('names an invalid value', async () => {
    expect(await run(put('--cron', '0 9 * * MONDAY'))).toEqual(failure(2, 'write MON instead of MONDAY'));
    expect(await run(put('--cron', '0 9'))).toEqual(failure(2, 'cron: must have five fields'));
    expect(await run(put('--cron', '0 9 * * *', '--content', 'text'))).toEqual(failure(2, '--content must be'));
  });
});

// test/queues/operating.spec.ts runs these commands on jobs.
describe('mmmq queues', () => {
  it('is named in the help of mmmq jobs, where users look for it first', async () => {
    expect(await ok('jobs --help')).toMatch(/for\s+the\s+jobs\s+of\s+a\s+queue,\s+see\s+"mmmq\s+queues"/);
  });

  it('finds none, and names the queue that is missing', async () => {
    for (const list of ['list', 'schedulers']) expect(await json(`queues ${list}`)).toEqual({ items: [], next: null });
    const onQueue = ['show', 'schedulers', 'jobs', 'errors', 'groups', 'pause', 'resume'].map((verb) => `${verb} mail`);
    const onGroup = ['group', 'pause-group', 'resume-group', 'limit-group --reset'].map((verb) => `${verb} mail a`);
    const onJob = ['job', 'logs', 'children', 'retry', 'promote', 'cancel', 'remove'].map((verb) => `${verb} mail 1`);
    for (const args of [...onQueue, ...onGroup, ...onJob])
      expect(await run(`queues ${args}`)).toEqual(failure(5, 'there is no queue "mail"'));
  });
});

it('finds a text only with the scope read, shows progress, and prints no control character', async () => {
  await ok(['publish', 'sought', JSON.stringify(`needle ${ESCAPES}`)]);
  const asReader = { env: { MMMQ_TOKEN: 'mmmq_reader' } };
  expect(await ok('find needle', asReader)).toMatch(/message {2}sought {2}"needle [^]*Found 1 in/);
  expect(running.at(-1)?.bars.at(-1)).toMatch(/^\d+\/\d+ 1 found$/);
  const refused = await run('find needle', { env: { MMMQ_TOKEN: 'mmmq_limited' } });
  expect(refused).toMatchObject({ output: '', notes: expect.stringContaining('lacks the scope read') });
});

it('has a command for every route of the OpenAPI document', async () => {
  const document = await readFile(join(import.meta.dirname, '../../../docs/reference/openapi.json'), 'utf8');
  const routes = Object.entries<object>(JSON.parse(document).paths).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => `${method.toUpperCase()} /mmmq/admin/v1${path}`),
  );
  const isReached = (route: string): boolean =>
    requests.some((line) => new RegExp(`^${route.replace(/\{\w+\}/g, '[^/]+')}$`).test(line));
  expect(routes.length).toBeGreaterThan(20);
  // The commands use the older name of this route, which every broker has.
  expect(routes.filter((route) => !isReached(route.replace('/v1/tasks', '/v1/jobs')))).toEqual([]);
});
