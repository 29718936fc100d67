import { describe, expect, it } from '@jest/globals';
import { type Entry, type StoredJob, violationsOf } from './support/fault-history.js';

const job = 'j.completes';
const ADD: Entry[] = [
  { kind: 'adding', node: 'a', jobs: [job] },
  { kind: 'added', node: 'a', job, id: '1' },
];
const STORED: StoredJob = { job, id: '1', state: 'completed', attemptsStarted: 2, attemptsMade: 1, finishedBy: 2 };

function attemptOf(node: string, attempt: number) {
  const did = (...kinds: ('renewing' | 'lost' | 'ending' | 'retried' | 'finished')[]): Entry[] =>
    kinds.map((kind) => ({ kind, node, job, attempt }));
  return {
    did,
    started: (atMs: number): Entry => ({
      kind: 'started',
      node,
      job,
      attempt,
      id: '1',
      atMs,
      lockedUntilMs: atMs + 10,
    }),
    renewed: (lockedUntilMs: number): Entry => ({ kind: 'renewed', node, job, attempt, lockedUntilMs }),
  };
}

const [a, b] = [attemptOf('a', 1), attemptOf('b', 2)];
const TAKEOVER = [...ADD, a.started(0), b.started(10)];
const FINISH = b.did('ending', 'finished');

describe('the check of a history', () => {
  it.each<[string, Entry[]]>([
    ['a former owner that is refused', [...TAKEOVER, ...a.did('renewing', 'lost', 'ending'), ...FINISH]],
    ['a late response', [...ADD, a.started(0), ...a.did('renewing'), b.started(20), a.renewed(15), ...FINISH]],
    [
      'a refused renewal before the late response to a retry',
      [...ADD, a.started(0), ...a.did('ending'), b.started(1), ...a.did('renewing', 'lost', 'retried'), ...FINISH],
    ],
    ['a late start of the former owner', [...ADD, b.started(10), a.started(0), ...FINISH]],
    [
      'a lock that ends with its process',
      [...ADD, a.started(0), { kind: 'killed', node: 'a' }, b.started(1), ...FINISH],
    ],
    ['a finish without a response', [...TAKEOVER, ...b.did('ending')]],
    ['an add without a response', [...TAKEOVER, ...FINISH, { kind: 'adding', node: 'a', jobs: ['x', 'y'] }]],
  ])('accepts %s', (_, history) => {
    expect(violationsOf(history, [STORED])).toEqual([]);
  });

  it.each<[string, Entry[]]>([
    ['b got j.completes while a had its lock', [...ADD, a.started(0), b.started(9), ...FINISH]],
    [
      'b got j.completes while a had its lock',
      [...ADD, a.started(0), ...a.did('renewing'), a.renewed(15), b.started(12), ...FINISH],
    ],
    ['attempt 2 of j.completes was given to b and to c', [...TAKEOVER, attemptOf('c', 2).started(30), ...FINISH]],
    ['a renewed j.completes after it had another owner', [...TAKEOVER, ...a.did('renewing'), a.renewed(30), ...FINISH]],
    ['a retried j.completes after it had another owner', [...TAKEOVER, ...a.did('ending', 'retried'), ...FINISH]],
    [
      'j.completes was finished 2 times',
      [...ADD, a.started(0), ...a.did('ending', 'finished'), b.started(1), ...FINISH],
    ],
    [
      'j.completes was finished by attempt 1, but has the outcome of attempt 2',
      [...ADD, a.started(0), ...a.did('ending', 'finished'), b.started(1), ...b.did('ending')],
    ],
    ['j.completes is completed, but its attempt 2 did not end', TAKEOVER],
    ['b has recorded "ending" for j.completes, which it did not start', [...ADD, ...b.did('ending')]],
    [
      'only a part of j.completes, x is stored',
      [{ kind: 'adding', node: 'a', jobs: [job, 'x'] }, ...TAKEOVER, ...FINISH],
    ],
    ['j.completes is stored, but nobody added it', [b.started(0), ...FINISH]],
  ])('finds in the entries that %s (%#)', (violation, history) => {
    expect(violationsOf(history, [STORED])).toEqual([violation]);
  });

  it.each<[string, StoredJob[]]>([
    ['j.completes was added with the id 1, and is lost', []],
    ['j.completes was added with the id 1, and is lost', [{ ...STORED, id: '2' }]],
    ['j.completes was added 2 times', [STORED, { ...STORED, id: '2' }]],
    ['j.completes is active, not completed', [{ ...STORED, state: 'active' }]],
    ['j.completes has ended 2 attempts, not 1', [{ ...STORED, attemptsMade: 2 }]],
    ['j.completes has the outcome of attempt 2, but its last is 3', [{ ...STORED, attemptsStarted: 3 }]],
  ])('finds in the store that %s (%#)', (violation, stored) => {
    expect(violationsOf([...TAKEOVER, ...FINISH], stored)).toContain(violation);
  });
});
