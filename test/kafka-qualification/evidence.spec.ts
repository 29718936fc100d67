import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import packageJson from '../../package.json' with { type: 'json' };
import { CARDS, EVIDENCE, fingerprintOf } from '../../src/kafka/cards/index.js';
import { installedClientVersion } from '../../src/kafka/protocol/index.js';
import { provenSourcesSha256 } from './proven-sources.js';
import { failuresOf, type SpecResults } from './scenarios.js';

const ROOT = join(import.meta.dirname, '../..');
const RENEW =
  'run "npm run kafka:qualify", with each version of the client (2.12.1 needs Node.js 22 or later), ' +
  'and commit src/kafka/cards/evidence.json';

describe('the qualification evidence', () => {
  it('matches the current cards, settings and envelope, and covers the installed client [K103]', () => {
    const stale = EVIDENCE.records.flatMap((record) =>
      CARDS.tuples
        .filter((tuple) => record.fingerprints[tuple.tupleId] !== fingerprintOf(CARDS, tuple, record))
        .map(({ tupleId }) => `${tupleId} with client ${record.clientVersion} has changed: ${RENEW}`),
    );
    const installed = installedClientVersion();
    if (!EVIDENCE.records.some(({ clientVersion }) => clientVersion === installed))
      stale.push(`client ${installed} has no evidence: ${RENEW}`);
    expect(stale).toEqual([]);
  });

  it('matches the current source [K104]', () => {
    const sources = provenSourcesSha256(ROOT);
    const stale = EVIDENCE.records
      .filter(({ sourcesSha256 }) => sourcesSha256 !== sources)
      .map(
        ({ clientVersion }) =>
          `src/kafka/producer or src/kafka/protocol has changed since client ${clientVersion} was qualified: ${RENEW}`,
      );
    expect(stale).toEqual([]);
  });

  it('covers exactly the client versions of the peer range [K106]', () => {
    expect(packageJson.peerDependencies['@platformatic/kafka']).toBe(
      EVIDENCE.records.map(({ clientVersion }) => clientVersion).join(' || '),
    );
  });
});

it.each(['docs/guides/kafka.md', 'docs/guides/migrating-to-kafka.md', 'src/kafka/protocol/kafka-client.loader.ts'])(
  '%s recommends a qualified client version',
  async (file) => {
    const versions = [...(await readFile(join(ROOT, file), 'utf8')).matchAll(/@platformatic\/kafka@([\d.]*\d)/g)].map(
      ([, version]) => version,
    );
    expect(versions).not.toEqual([]);
    expect(EVIDENCE.records.map(({ clientVersion }) => clientVersion)).toEqual(expect.arrayContaining(versions));
  },
);

describe('a scenario passes', () => {
  const scenario = { spec: 'test/a.spec.ts', test: '${COUNT} events arrive (%s)' };
  const resultsOf = (...tests: readonly [title: string, status: string][]): SpecResults => [
    { name: '/somewhere/test/a.spec.ts', assertionResults: tests.map(([title, status]) => ({ title, status })) },
  ];

  it.each<[string, SpecResults, readonly string[]]>([
    ['all passed', resultsOf(['12 events arrive (one)', 'passed'], ['12 events arrive (two)', 'passed']), []],
    ['one failed', resultsOf(['12 events arrive (one)', 'passed'], ['12 events arrive (two)', 'failed']), ['failed']],
    ['it was skipped', resultsOf(['12 events arrive (one)', 'pending']), ['pending']],
    ['no test has its name', resultsOf(['12 events arrive', 'passed']), ['not there']],
    ['its file did not run', [], ['not there']],
  ])('only if every test with its name passed: %s', (_where, results, statuses) => {
    expect(failuresOf([scenario], results).map(({ status }) => status)).toEqual(statuses);
  });
});
