import { describe, expect, it } from '@jest/globals';
import { commonTopic, isSpecialCase, topicOnlyIn } from '../../src/clients/consumer/pattern-comparison.js';
import { TopicPattern } from '../../src/foundation/core/index.js';
import * as fc from '../support/fast-check.js';
import { anyPattern, modelMatches } from '../support/pattern-model.js';

/** All topics of up to `maxWords` words of up to `maxWordLength` letters. */
function topicsOf(letters: readonly string[], maxWordLength: number, maxWords: number): readonly string[] {
  const words: string[] = [];
  for (let longest = ['']; (longest[0]?.length ?? 0) < maxWordLength;) {
    longest = longest.flatMap((word) => letters.map((letter) => word + letter));
    words.push(...longest);
  }
  const topics = [...words];
  for (let longest = words, count = 1; count < maxWords; count += 1) {
    longest = longest.flatMap((topic) => words.map((word) => `${topic}.${word}`));
    topics.push(...longest);
  }
  return topics;
}

const TOPICS = [...topicsOf(['a', 'b', 'z'], 3, 2), ...topicsOf(['a', 'z'], 2, 4)];
const fits = (text: string, topic: string): boolean => modelMatches(text.split('.'), topic.split('.'));
/** Includes patterns for dead-letter topics. */
const alsoOfDeadLetters = fc.oneof(
  anyPattern,
  fc.tuple(fc.constantFrom('dlq', 'dl?', '*lq', '*', '**', 'd*'), anyPattern).map((words) => words.join('.')),
);

describe('pattern comparison, checked against many topics', () => {
  it('finds a topic that both patterns match if there is one', async () => {
    await fc.assert(
      fc.property(alsoOfDeadLetters, alsoOfDeadLetters, (one, other) => {
        const [a, b] = [TopicPattern.of(one), TopicPattern.of(other)];
        const topic = commonTopic(one, other);
        if (topic === undefined) expect(TOPICS.filter((each) => a.matches(each) && b.matches(each))).toEqual([]);
        else expect([topic, a.matches(topic), b.matches(topic)]).toEqual([topic, true, true]);
        expect(commonTopic(other, one) === undefined).toBe(topic === undefined);
      }),
      { numRuns: 400 },
    );
  });

  it('finds a topic that only the first pattern matches unless it is a special case', async () => {
    await fc.assert(
      fc.property(alsoOfDeadLetters, alsoOfDeadLetters, (one, other) => {
        const topic = topicOnlyIn(one, other);
        if (topic === undefined) expect(TOPICS.filter((each) => fits(one, each) && !fits(other, each))).toEqual([]);
        else expect([topic, fits(one, topic), fits(other, topic)]).toEqual([topic, true, false]);
      }),
      { numRuns: 400 },
    );
  });
});

describe('two patterns', () => {
  it.each([
    ['order.*', '*.created', 'order.created'],
    ['order.**', '**.order', 'order'],
    ['a.a.**', '**.b.b', 'a.a.b.b'],
    ['order-?', '*-1', 'order-1'],
    ['**', 'dlq.**', 'dlq'],
    ['*.x', '**.x.**', 'x.x'],
    ['dl?.a', '?lq.a', undefined],
    ['dl?.a', '?la.a', 'dla.a'],
    ['**.created', 'dlq.*', undefined],
    ['order.*', 'order.*.*', undefined],
    ['order.created', 'Order.created', undefined],
    ['a?', 'a', undefined],
  ])('%s and %s have %s in common', (one, other, topic) => {
    expect(commonTopic(one, other)).toBe(topic);
  });

  it.each([
    ['order.created', 'order.*'],
    ['order.*', 'order.**'],
    ['order.**', '**'],
    ['dlq.**', '**'],
    ['order.*.**', 'order.**'],
    ['**.*', '*.**'],
    ['*', '**'],
    ['?*', '*'],
    ['*', '?*'],
    ['a?*', 'a*?'],
    ['order-*', 'order*'],
    ['**', '**.*'],
  ])('%s is a special case of %s', (one, other) => {
    expect(isSpecialCase(one, other)).toBe(true);
  });

  it.each([
    ['order.**', 'order.*'],
    ['order.**', 'order.*.**'],
    ['order.*', '*.created'],
    ['a*', 'a?*'],
    ['**', '*'],
  ])('%s is not a special case of %s', (one, other) => {
    expect(isSpecialCase(one, other)).toBe(false);
  });

  it('with many wildcards are compared quickly or rejected as too complex', () => {
    const long = Array.from({ length: 40 }, () => 'a*b').join('.');
    expect(isSpecialCase(long, '**')).toBe(true);
    expect(commonTopic(`${'**.a.'.repeat(30)}**`, `${'**.b.'.repeat(30)}**`)).toBeDefined();
    const intricate = `*a${'?'.repeat(60)}`;
    expect(isSpecialCase('*', intricate)).toBe(false);
    expect(() => isSpecialCase(intricate, intricate)).toThrow(/too complex to compare; use fewer wildcards/);
  });
});
