import { describe, expect, it } from '@jest/globals';
import { InvalidValueError, TopicPattern, topicProblem } from '../../src/foundation/core/index.js';
import * as fc from '../support/fast-check.js';
import { anyPattern, anyTopic, modelMatches } from '../support/pattern-model.js';

function ruleBroken(pattern: string): string | undefined {
  try {
    TopicPattern.of(pattern);
    return undefined;
  } catch (error) {
    if (error instanceof InvalidValueError) return error.rule;
    throw error;
  }
}

describe('topic patterns, against a brute-force model', () => {
  it('match the same topics', async () => {
    await fc.assert(
      fc.property(anyPattern, anyTopic, (text, name) => {
        expect(TopicPattern.of(text).matches(name)).toBe(modelMatches(text.split('.'), name.split('.')));
      }),
      { numRuns: 5000 },
    );
  });

  it('a pattern without wildcards is a topic and matches only that topic', async () => {
    await fc.assert(
      fc.property(anyTopic, anyTopic, (text, name) => {
        expect(topicProblem(text)).toBeUndefined();
        expect(TopicPattern.of(text).matches(name)).toBe(text === name);
      }),
    );
  });

  it('any string is either a valid pattern or rejected with a rule', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: fc.constantFrom('a', '.', '*', '?', '/', 'é'), maxLength: 8 }), (text) => {
        const valid = text.split('.').every((part) => part === '**' || (/^[a*?]+$/.test(part) && !part.includes('**')));
        expect(ruleBroken(text) === undefined).toBe(valid);
      }),
      { numRuns: 2000 },
    );
  });
});
