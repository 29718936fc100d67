import type { Benchmark, Results, Target } from '../../harness/benchmark.js';
import type { Measurement } from '../../harness/measurement.js';
import { interleaved } from '../../harness/rounds.js';
import { ratioOf } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import type { Endpoint, Handling } from '../generator/client.js';
import { measureLoad } from '../generator/generator.js';
import { KEYS } from '../generator/numbered-message.js';
import { startDispatchingBroker } from '../servers/broker.server.js';
import { nameOf, type Subject } from '../servers/subject.js';
import { resultsOf, syncDisks } from './comparison.js';

const WORK = { kind: 'deliver', concurrency: 10, batchSize: 100, outstanding: 1_000, warmUps: 2 } as const;
const SLOW: Handling = { concurrency: 64, handlerMs: 20 };
const EMPTY: Handling = { concurrency: 64, handlerMs: 0 };
const BULLMQ = nameOf({ peer: 'BullMQ', mode: 'synced' });
const OVER_HTTP = 'mmmq over HTTP';
const IN_PROCESS = 'mmmq in process';
const WITH_FAILING_KEY = 'mmmq in process, one failing key';
const WITH_OUTAGE = 'mmmq in process, one in ten waits for a retry';
const BULLMQ_WITH_OUTAGE = `${BULLMQ}, one in ten waits for a retry`;

type Rounds = Readonly<Record<string, readonly Measurement[]>>;

export function concurrent(subjects: readonly Subject[]): Benchmark {
  const bullMq = subjects.find((subject) => nameOf(subject) === BULLMQ)?.endpoint;

  function measureAll(
    bench: Workbench,
    title: string,
    handling: Handling,
    ours: Record<string, Endpoint>,
  ): Promise<Rounds> {
    const blocks = Object.entries({ ...ours, ...(bullMq && { [BULLMQ]: { ...bullMq, handling } }) }).map(
      ([name, endpoint]) => [name, () => syncDisks().then(() => measureLoad(bench, endpoint, WORK))] as const,
    );
    return interleaved(bench.scale.rounds, title, Object.fromEntries(blocks));
  }

  async function slowHandler(bench: Workbench): Promise<Results> {
    const { concurrency, handlerMs } = SLOW;
    const title = `${handlerMs} ms handler, concurrency ${concurrency}, ${KEYS} keys`;
    const broker = await startDispatchingBroker(bench, { order: 'key', concurrency });
    const ours = {
      [OVER_HTTP]: { ...broker, client: 'keyed', handling: SLOW },
      [IN_PROCESS]: { ...(await localIn(bench)), handling: SLOW },
    } as const;
    const rounds = await measureAll(bench, title, SLOW, ours);
    const { tables, targets } = resultsOf(rounds, { title, ours, shouldBeat: ['BullMQ'] });
    const ideal = (concurrency * 1_000) / handlerMs;
    const measured = rounds[OVER_HTTP]?.map(({ perSecond }) => perSecond / ideal);
    const label = `${OVER_HTTP}: per second / (concurrency / latency)`;
    return { tables, targets: [...targets, { label, measured, rule: { atLeast: 0.85 } }] };
  }

  async function emptyHandler(bench: Workbench): Promise<Results> {
    const title = `empty handler, concurrency ${EMPTY.concurrency}, ${KEYS} keys`;
    const local = await localIn(bench);
    const outage = { ...EMPTY, hasOutage: true };
    const failingBacklog = bench.scale.backlogCount / 10;
    const ours = {
      [IN_PROCESS]: { ...local, handling: EMPTY },
      [WITH_FAILING_KEY]: { ...local, handling: { ...EMPTY, failingBacklog } },
      [WITH_OUTAGE]: { ...local, handling: outage },
      ...(bullMq && { [BULLMQ_WITH_OUTAGE]: { ...bullMq, handling: outage } }),
    };
    const rounds = await measureAll(bench, title, EMPTY, ours);
    const { tables } = resultsOf(rounds, { title, ours: { [IN_PROCESS]: undefined }, shouldBeat: [] });
    return {
      tables,
      targets: [
        ratio(rounds, IN_PROCESS, BULLMQ, 4),
        ratio(rounds, WITH_FAILING_KEY, IN_PROCESS, 0.8),
        ratio(rounds, WITH_OUTAGE, IN_PROCESS, 0.8),
      ],
    };
  }

  return {
    name: 'concurrent',
    description: 'delivery in order per key keeps up with unordered BullMQ workers, and failing keys delay no other',

    async measure(bench) {
      const results = [await slowHandler(bench), await emptyHandler(bench)];
      return { tables: results.flatMap(({ tables }) => tables), targets: results.flatMap(({ targets }) => targets) };
    },
  };
}

/** There is no server process whose CPU time could be measured. */
async function localIn(bench: Workbench): Promise<Endpoint> {
  return { client: 'local', port: 0, pid: -1, isSynced: true, directory: await bench.directory() };
}

function ratio(rounds: Rounds, name: string, other: string, atLeast: number): Target {
  const [ours = [], theirs] = [rounds[name], rounds[other]];
  const measured = theirs && ratioOf(ours, theirs, ({ perSecond }) => perSecond);
  return { label: `${name}: per second / ${other}`, measured, rule: { atLeast } };
}
