import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { SUPPORTED_PEERS } from '../../src/foundation/common/packaging/peer-versions.js';
import { CARDS, EVIDENCE, fingerprintOf } from '../../src/kafka/cards/index.js';
import { installedClientVersion } from '../../src/kafka/protocol/index.js';
import { provenSourcesSha256 } from './proven-sources.js';

const ROOT = join(import.meta.dirname, '../..');
const RENEW = 'run "npm run kafka:qualify", with each version of the client, and commit src/kafka/cards/evidence.json';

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

  it('covers exactly the supported client versions [K106]', () => {
    expect(SUPPORTED_PEERS['@platformatic/kafka']).toEqual(EVIDENCE.records.map(({ clientVersion }) => clientVersion));
  });
});

it.each(['docs/kafka/publishing.md', 'docs/kafka/migrating.md', 'src/kafka/protocol/kafka-client.loader.ts'])(
  '%s recommends a qualified client version',
  async (file) => {
    const versions = [...(await readFile(join(ROOT, file), 'utf8')).matchAll(/@platformatic\/kafka@([\d.]*\d)/g)].map(
      ([, version]) => version,
    );
    expect(versions).not.toEqual([]);
    expect(EVIDENCE.records.map(({ clientVersion }) => clientVersion)).toEqual(expect.arrayContaining(versions));
  },
);
