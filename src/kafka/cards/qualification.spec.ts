import { describe, expect, it } from '@jest/globals';
import { CARDS, type Card, type CardRegistry, type CardTuple } from './card.registry.js';
import { fingerprintOf, type Evidence, type EvidenceRecord } from './evidence.js';
import { qualificationOf } from './qualification.js';

const SECURE = {
  activation: 'ACTIVE',
  producerProfile: 'acknowledged-idempotent-v1',
  securityProfile: 'kafka-sasl-ssl-scram-sha-512-v1',
  acceptedClientVersion: undefined,
} as const;
const INSTALLED = { clientVersion: '1.35.0', nodeMajor: 20 };
const ELIGIBLE: CardRegistry = {
  ...CARDS,
  cards: CARDS.cards.map((card) => ({ ...card, maturity: 'release-eligible' })),
};
const [PRODUCTION, LOCAL] = CARDS.tuples as [CardTuple, CardTuple];

function changed(cardId: string, change: Partial<Card>): CardRegistry {
  return { ...ELIGIBLE, cards: ELIGIBLE.cards.map((card) => (card.cardId === cardId ? { ...card, ...change } : card)) };
}

function recordOf(clientVersion: string, nodeMajor: number): EvidenceRecord {
  const provenWith = { clientVersion, nodeMajor, kafkaVersion: '4.3.1' };
  const fingerprints = Object.fromEntries(
    CARDS.tuples.map((tuple) => [tuple.tupleId, fingerprintOf(ELIGIBLE, tuple, provenWith)]),
  );
  return { ...provenWith, fingerprints } as EvidenceRecord;
}

const EVIDENCE: Evidence = { records: [recordOf('1.35.0', 20), recordOf('2.12.1', 22)] };

describe('qualificationOf', () => {
  it.each([
    [SECURE, PRODUCTION, 'production', 'kafka-sasl-ssl-scram-sha-512.v1'],
    [{ ...SECURE, securityProfile: 'local-plaintext-v1' }, LOCAL, 'local', 'local-plaintext.v1'],
  ] as const)('selects one card tuple and its evidence: %#', (settings, expected, environment, security) => {
    const { tuple, cards, status, fingerprint } = qualificationOf(settings, INSTALLED, ELIGIBLE, EVIDENCE);
    expect(tuple).toBe(expected);
    expect(tuple.environment).toBe(environment);
    expect(cards.map(({ cardId }) => cardId).filter((cardId) => /plaintext|ssl/.test(cardId))).toEqual([security]);
    expect({ status, fingerprint }).toEqual({
      status: 'PASS',
      fingerprint: EVIDENCE.records[0]?.fingerprints[tuple.tupleId],
    });
  });

  it.each<[string, readonly CardTuple[], string]>([
    [
      'no tuple matches',
      [LOCAL],
      'no card tuple matches acknowledged-idempotent-v1 with kafka-sasl-ssl-scram-sha-512-v1; use one of',
    ],
    ['two tuples match', [PRODUCTION, PRODUCTION], 'more than one card tuple matches'],
  ])('throws if %s', (_where, tuples, message) => {
    expect(() => qualificationOf(SECURE, INSTALLED, { ...ELIGIBLE, tuples }, EVIDENCE)).toThrow(message);
  });

  const candidate = changed('external-topic-validated.v1', { maturity: 'implemented-candidate' });
  const changedGuarantee = changed('kafka-acknowledged-idempotent.v1', { guarantees: ['exactly once'] });

  it.each<[string, CardRegistry, typeof INSTALLED, string]>([
    [
      'a card is only a candidate',
      candidate,
      INSTALLED,
      'not release-eligible: external-topic-validated.v1 (implemented-candidate)',
    ],
    [
      'a guarantee changed after qualification',
      changedGuarantee,
      INSTALLED,
      'the evidence for kafka-production.v1 does not match this build',
    ],
    [
      'the client version is not qualified',
      ELIGIBLE,
      { clientVersion: '1.34.0', nodeMajor: 20 },
      '@platformatic/kafka 1.34.0 is installed, but the qualified versions are 1.35.0 (Node 20 and newer), ' +
        '2.12.1 (Node 22 and newer): run "npm install --save-exact @platformatic/kafka@1.35.0"',
    ],
    [
      'Node is older than the qualified version',
      ELIGIBLE,
      { clientVersion: '2.12.1', nodeMajor: 20 },
      'qualified for Node 22 and newer',
    ],
  ])(
    'throws if %s, except with QUALIFICATION_ONLY, which claims no evidence [K102]',
    (_where, registry, installed, message) => {
      expect(() => qualificationOf(SECURE, installed, registry, EVIDENCE)).toThrow(
        expect.objectContaining({ code: 'MMMQ_KAFKA_NOT_QUALIFIED', message: expect.stringContaining(message) }),
      );
      const unchecked = qualificationOf({ ...SECURE, activation: 'QUALIFICATION_ONLY' }, installed, registry, EVIDENCE);
      expect(unchecked).toMatchObject({ status: 'NOT_COMPARED', fingerprint: null });
    },
  );

  it('accepts an unqualified client only if acceptedClientVersion matches exactly', () => {
    const installed = { clientVersion: '1.36.0', nodeMajor: 24 };
    const select = (acceptedClientVersion: string) => () =>
      qualificationOf({ ...SECURE, acceptedClientVersion }, installed, ELIGIBLE, EVIDENCE);
    expect(select('1.36.0')()).toMatchObject({ status: 'CLIENT_ACCEPTED', fingerprint: null });
    expect(select('1.36.1')).toThrow("set acceptedClientVersion: '1.36.0'");
  });

  it('accepts a newer Node version', () => {
    expect(qualificationOf(SECURE, { ...INSTALLED, nodeMajor: 24 }, ELIGIBLE, EVIDENCE).status).toBe('PASS');
  });
});
