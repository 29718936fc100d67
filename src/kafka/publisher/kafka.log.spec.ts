import { expect, it } from '@jest/globals';
import type { DestinationSettings } from '../settings/index.js';
import type { DriftRule } from '../topology/index.js';
import { KafkaLog } from './kafka.log.js';

it.each<[DriftRule[], string]>([
  [['UNREACHABLE', 'UNREACHABLE'], 'Kafka is unreachable'],
  [['UNREACHABLE', 'PARTITIONS'], 'Kafka does not match the configured destinations'],
])('begins the warning about %j with "%s"', (rules, expected) => {
  const warnings: string[] = [];
  const unattested = rules.map((rule) => ({
    destination: { logicalDestinationId: 'orders' } as DestinationSettings,
    verdict: { kind: 'TRANSIENT' as const, drifts: [{ rule, expected: 'a', observed: 'b' }] },
  }));
  const logger = { log: () => undefined, error: () => undefined, warn: (line: string) => warnings.push(line) };
  new KafkaLog(logger).topology({ isReady: false, unattested, recreated: [] });
  expect(warnings.map((line) => line.split(';')[0])).toEqual([expected]);
});
