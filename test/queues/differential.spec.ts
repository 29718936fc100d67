import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { mmmqConnection } from '../../src/bullmq/index.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { COMMANDS, Dice, Side } from './support/commands.js';
import { type LocalRedis, startRedis } from './support/local-redis.js';

/** Another first seed explores new sequences, and more runs make the long form. */
const FIRST_SEED = Number(process.env['MMMQ_CRASH_SEED'] ?? 1);
const RUNS = Number(process.env['MMMQ_QUEUE_RUNS'] ?? 12);
const STEPS = 120;
/** Reading every job takes most of the time. Set the variable to 1 to find the step at which the states differ. */
const SNAPSHOT_STEPS = Number(process.env['MMMQ_QUEUE_SNAPSHOT_STEPS'] ?? 10);
const WEIGHTED = Object.entries(COMMANDS).flatMap(([name, [weight]]) => Array<string>(weight).fill(name));
/** These remove several jobs, in the order of a set on Redis. */
const UNORDERED = new Set(['remove', 'removeUnprocessedChildren']);

/** Runs a command, and returns all that an application could observe afterwards. */
async function observe(side: Side, command: string, step: number) {
  side.said = [];
  const outcome = await COMMANDS[command][1](side).then(
    (result) => ({ result }),
    ({ name, message, code }) => ({ name, message, code }),
  );
  const events = await side.events();
  const snapshot = (step + 1) % SNAPSHOT_STEPS === 0 ? await side.snapshot() : {};
  const seen = { outcome, events: UNORDERED.has(command) ? events.toSorted() : events, ...snapshot };
  return JSON.parse(JSON.stringify(seen));
}

describe('BullMQ on mmmq', () => {
  const newDirectory = temporaryDirectories();
  let redis: LocalRedis;
  let sides: Side[] = [];

  beforeAll(async () => {
    redis = await startRedis();
  });
  afterEach(async () => {
    jest.restoreAllMocks();
    await Promise.all(sides.map((side) => side.close()));
  });
  afterAll(() => redis.stop());

  it.each(Array.from({ length: RUNS }, (_, run) => FIRST_SEED + run))(
    'has the results, errors, states, order and events of BullMQ on Redis, for seed %i',
    async (seed) => {
      const dice = new Dice(-seed);
      let now = 1_800_000_000_000;
      jest.spyOn(Date, 'now').mockImplementation(() => now);
      const connection = mmmqConnection(seed % 4 === 0 ? { dir: await newDirectory() } : { memory: 'differential' });
      sides = [redis.connection, connection].map((each) => new Side(each, `seed${seed}`, seed));
      const [onRedis] = sides;
      await Promise.all(sides.map((side) => side.ready()));
      const history: string[] = [];
      for (let step = 0; step < STEPS; step += 1) {
        now += dice.oneIn(25) ? 45_000 : 1 + dice.below(9);
        const command = dice.pick(WEIGHTED);
        const [expected, actual] = await Promise.all(sides.map((side) => observe(side, command, step)));
        history.push(`${now} ${command} ${JSON.stringify(onRedis.said)} -> ${JSON.stringify(expected.outcome)}`);
        try {
          expect(actual).toEqual(expected);
        } catch (error) {
          throw new Error(`${history.join('\n')}\n${(error as Error).message}`, { cause: error });
        }
      }
    },
  );
});
