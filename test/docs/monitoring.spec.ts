import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { Registry } from 'prom-client';
import { parse } from 'yaml';
import { KafkaMetrics } from '../../src/kafka/metrics/index.js';
import { registerCdcMetrics } from '../../src/outbox/cdc/index.js';
import { OutboxMetrics } from '../../src/outbox/metrics/index.js';
import { FailureClass, PublicationKind } from '../../src/publication/index.js';

interface Alert {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: { readonly impact: string; readonly runbook: string };
}

const ROOT = join(import.meta.dirname, '../..');
const PAGE = await readFile(join(ROOT, 'docs/operations/monitoring.md'), 'utf8');
const RULES = parse(/```yaml\n([\s\S]*?)```/.exec(PAGE)?.[1] ?? '') as {
  readonly groups: readonly { readonly rules: readonly Alert[] }[];
};
const ALERTS = RULES.groups.flatMap(({ rules }) => rules);
const PANELS = [...PAGE.matchAll(/^\| [^|]+ \| (`.+`) \|$/gm)].flatMap(([, queries = '']) => queries.split('`, `'));

/** The labels of each metric, by series name. */
async function labelsBySeries(): Promise<ReadonlyMap<string, readonly string[]>> {
  const registry = new Registry();
  await KafkaMetrics.open(registry);
  await OutboxMetrics.open(
    registry,
    () => undefined,
    () => false,
  );
  await registerCdcMetrics(
    registry,
    () => undefined,
    () => false,
  );
  const labels = new Map<string, readonly string[]>();
  for (const { name, type } of await registry.getMetricsAsJSON()) {
    const { labelNames } = registry.getSingleMetric(name) as unknown as { readonly labelNames: readonly string[] };
    if (String(type) === 'histogram') labels.set(`${name}_bucket`, [...labelNames, 'le']);
    else labels.set(name, labelNames);
  }
  return labels;
}

describe('the monitoring page', () => {
  it.each([...ALERTS.map(({ expr }) => expr), ...PANELS])(
    'uses only metrics, labels and values that exist: %s [K133]',
    async (query) => {
      const known = await labelsBySeries();
      const series = query.match(/\b(?:messaging|outbox)_\w+/g) ?? [];
      expect(series).not.toEqual([]);
      expect([...known.keys()]).toEqual(expect.arrayContaining(series));
      const grouped = [...query.matchAll(/by \(([^)]+)\)/g)].flatMap(([, names = '']) => names.split(', '));
      const selected = [...query.matchAll(/\{(\w+)!?="(\w+)"\}/g)];
      for (const name of series)
        expect(known.get(name)).toEqual(expect.arrayContaining([...grouped, ...selected.map(([, label]) => label)]));
      const values = [...Object.values(PublicationKind), ...Object.values(FailureClass), 'true'];
      expect(values).toEqual(expect.arrayContaining(selected.map(([, , value]) => value)));
    },
  );

  it('gives each alert an impact and a runbook [K134]', () => {
    expect(ALERTS.length).toBeGreaterThan(5);
    expect(PANELS.length).toBeGreaterThan(10);
    for (const { annotations } of ALERTS) {
      expect(annotations.impact).not.toBe('');
      expect([annotations.runbook, existsSync(join(ROOT, `docs/runbooks/${annotations.runbook}.md`))]).toEqual([
        annotations.runbook,
        true,
      ]);
    }
  });
});
