import { below as integerBelow, seededRandom } from '../../crash/seeded-random.js';

/** One step of a program. interpreter.ts says what each does. */
export interface Step {
  readonly name: string;
  readonly steps?: readonly Step[];
}

/** What the steps at one place of a program may be. */
interface Place {
  readonly depth: number;
  /** A conflict needs a SERIALIZABLE transaction. Two of those at once could conflict by chance. */
  readonly serializable: 'may open' | 'is open' | 'no';
}

const AWAITED_CALLS = ['emitAsync', 'add', 'produce'];
export const CALLS = [...AWAITED_CALLS, 'emit', 'voidEmitAsync', 'voidAdd', 'voidProduce'];
const MAX_DEPTH = 3;

/**
 * Programs whose results without mmmq do not depend on timing. So only one branch of a transaction can fail, and code
 * that nobody awaits sends no statement of its own.
 * @param lacks the steps that the library does not have
 */
export function* generatePrograms(seed: number, lacks: readonly string[]): Generator<Step> {
  const random = seededRandom(seed);
  const below = (limit: number): number => integerBelow(random, limit);
  const leaf = (...names: string[]): Step => ({ name: names[below(names.length)] });
  const some = (most: number, next: () => Step): Step[] => Array.from({ length: 1 + below(most) }, next);
  const block = (name: string, steps: Step[]): Step => ({ name, steps });
  const calls = (...others: string[]): Step[] => some(2, () => leaf(...CALLS, ...AWAITED_CALLS, ...others));
  const mostlyCaught = (step: Step): Step => (below(4) === 0 ? step : block('try', [step]));

  function choose(choices: Record<string, readonly [weight: number, make: () => Step]>): Step {
    const present = Object.entries(choices).flatMap(([name, choice]) => (lacks.includes(name) ? [] : [choice]));
    let rest = random() * present.reduce((sum, [weight]) => sum + weight, 0);
    return present.find(([weight]) => (rest -= weight) < 0)[1]();
  }

  function transaction({ depth, serializable }: Place): Step {
    const isSerializable = serializable === 'may open' && below(3) === 0;
    const inner = serializable === 'may open' ? 'may open' : 'no';
    const place = { depth: depth + 1, serializable: isSerializable ? 'is open' : inner };
    const steps = some(depth === 0 ? 5 : 3, () => anyStep(place));
    if (!isSerializable) return block('transaction', steps);
    return block('serializable', below(4) === 0 ? steps : steps.toSpliced(below(steps.length), 0, leaf('conflict')));
  }

  function branches(place: Place): Step {
    const harmless = (): Step => block('seq', calls('insert', 'read', 'sleep'));
    if (below(3) === 0) return block('all', [harmless(), ...some(2, harmless)]);
    const first = block(
      'seq',
      some(2, () => anyStep(place)),
    );
    return block('all', [first, ...some(2, () => block('seq', calls('sleep')))]);
  }

  function anyStep(place: Place): Step {
    const inner = { ...place, depth: place.depth + 1 };
    const nests = place.depth < MAX_DEPTH ? 1 : 0;
    const request = (): Step => (below(2) === 0 ? leaf(...CALLS) : transaction({ ...inner, serializable: 'no' }));
    const ownSteps = (): Step[] => some(3, () => leaf(...AWAITED_CALLS, 'insert', 'dup', 'throw'));
    return choose({
      call: [30, () => leaf(...CALLS)],
      insert: [16, () => leaf('insert')],
      read: [4, () => leaf('read')],
      sleep: [3, () => leaf('sleep')],
      failure: [7, () => leaf('dup', 'throw')],
      miss: [6, () => mostlyCaught(leaf('miss'))],
      try: [6, () => block('try', calls('throw'))],
      savepoint: [
        10 * nests,
        () =>
          mostlyCaught(
            block(
              'savepoint',
              some(3, () => anyStep(inner)),
            ),
          ),
      ],
      rawSavepoint: [3, () => mostlyCaught(block('rawSavepoint', ownSteps()))],
      transaction: [4 * nests, () => mostlyCaught(transaction(place))],
      all: [6 * nests, () => branches(inner)],
      void: [7, () => block('void', calls('sleep', 'sleep'))],
      after: [4, () => block('after', calls())],
      other: [3 * nests, () => block('other', some(2, request))],
      inHook: [2, () => block('inHook', below(10) === 0 ? [block('stream', calls())] : calls())],
      // Each of these takes a second.
      stream: [1, () => block('stream', calls('throw'))],
      failBesideStream: [
        0.3,
        () => block('all', [block('seq', [leaf('sleep'), leaf('throw')]), block('stream', calls())]),
      ],
      beforeCommit: [0.5, () => block('beforeCommit', calls())],
      afterCommit: [0.5, () => block('afterCommit', calls())],
    });
  }

  const request = (): Step => block('try', [transaction({ depth: 0, serializable: 'may open' })]);
  for (;;) yield below(4) === 0 ? block('seq', [request(), leaf(...CALLS), request()]) : request();
}

export function textOf({ name, steps }: Step): string {
  return steps === undefined ? name : `${name}(${steps.map(textOf).join(', ')})`;
}

/** The reverse of {@link textOf}. */
export function parseProgram(text: string): Step {
  const json = text.replaceAll(/(\w+)(\()?|\)/g, (_all, name, opens) => {
    if (name === undefined) return ']}';
    return opens ? `{"name":"${name}","steps":[` : `{"name":"${name}"}`;
  });
  return JSON.parse(json);
}

/** Each program that lacks one step, or has the content of a step in its place. */
function* smaller({ name, steps = [] }: Step): Generator<Step> {
  for (const index of steps.keys()) yield { name, steps: steps.toSpliced(index, 1) };
  for (const [index, step] of steps.entries()) {
    // The first branch of `all` has other rules than the rest.
    if (step.steps !== undefined && name !== 'all') yield { name, steps: steps.toSpliced(index, 1, ...step.steps) };
    for (const inner of smaller(step)) yield { name, steps: steps.with(index, inner) };
  }
}

export async function shrink(program: Step, stillFails: (program: Step) => Promise<boolean>): Promise<Step> {
  for (const candidate of smaller(program)) if (await stillFails(candidate)) return shrink(candidate, stillFails);
  return program;
}
