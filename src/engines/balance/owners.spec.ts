import { expect, it } from '@jest/globals';
import { Owners } from './owners.js';

const TOPICS = Array.from({ length: 9 }, (_, n) => `order.${n}`);
const CARDS = ['a', 'b', 'c'].map((node) => ({ node, patterns: ['order.*'] }));

it('spreads topics evenly, whatever the order of the members and however many topics follow', () => {
  const [one, other] = [new Owners('g', CARDS), new Owners('g', CARDS.toReversed())];
  const owners = TOPICS.map((topic) => one.add(topic));
  expect(owners.toSorted().join('')).toBe('aaabbbccc');
  expect(TOPICS.slice(0, 5).map((topic) => other.add(topic))).toEqual(owners.slice(0, 5));
  expect(TOPICS.toReversed().map((topic) => one.add(topic))).toEqual(owners.toReversed());
});

it('gives a topic only to a node whose patterns match', () => {
  const owners = new Owners('g', [...CARDS, { node: 'd', patterns: ['user.*'] }]);
  expect(['user.a', 'user.b', 'other'].map((topic) => owners.add(topic))).toEqual(['d', 'd', undefined]);
});
