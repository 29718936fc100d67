import { expect, it } from '@jest/globals';
import { Balance, Owners } from './index.js';

const names = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, n) => `${prefix}${n}`);

/** Each entry is a number of dispatchers, the topics of each, and their nodes. Returns the claims by node. */
function claimsOf(...kinds: [dispatchers: number, topics: number, nodes: string][]): Record<string, number> {
  const all = kinds.flatMap(([dispatchers, topics, nodes], kind) =>
    names(`k${kind}d`, dispatchers).map((name) => ({
      name,
      topics: names(`${name}.t`, topics),
      cards: Array.from(nodes, (node) => ({ node, patterns: [`${name}.*`] })),
    })),
  );
  const groups = new Map(all.map(({ name, cards }) => [name, cards]));
  const topics = all.flatMap((each) => each.topics.map((topic) => ({ topic })));
  const balance = new Balance();
  balance.ranks(groups, topics.slice(0, 3));
  const ranks = balance.ranks(groups, topics);
  const claims: Record<string, number> = {};
  for (const { name, cards } of all) {
    const ranked = cards.map((card) => ({ ...card, rank: ranks.get(name)?.get(card.node) }));
    const owners = new Owners(name, ranked);
    for (const node of topics.flatMap(({ topic }) => owners.add(topic) ?? [])) claims[node] = (claims[node] ?? 0) + 1;
  }
  return claims;
}

it.each([
  [12, 1],
  [6, 2],
  [3, 4],
  [1, 12],
])('spreads %i dispatchers of %i topics evenly', (dispatchers, topics) => {
  expect(claimsOf([dispatchers, topics, 'abc'])).toEqual({ a: 4, b: 4, c: 4 });
});

it('makes up for the dispatchers that only some nodes run', () => {
  expect(claimsOf([6, 1, 'abc'], [2, 1, 'ab'], [4, 1, 'a'], [5, 0, 'c'])).toEqual({ a: 4, b: 4, c: 4 });
  expect(claimsOf([10, 1, 'ab'], [1, 10, 'a'])).toEqual({ a: 10, b: 10 });
});
