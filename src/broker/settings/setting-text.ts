import { settingPath, type TreePath } from './settings-tree.js';
import { SETTING_ROWS } from './settings.table.js';

/** Binary whatever the spelling, as in Spring. */
const BYTES: ReadonlyMap<string, number> = new Map([
  ['b', 1],
  ...['k', 'm', 'g', 't'].flatMap((prefix, index) =>
    ['b', 'i', 'ib'].map((suffix) => [prefix + suffix, 1024 ** (index + 1)] as const),
  ),
]);
const MILLISECONDS: ReadonlyMap<string, number> = new Map(
  Object.entries({ ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }),
);

const BOOLEANS: ReadonlyMap<string, boolean> = new Map(Object.entries({ true: true, false: false }));

const INTEGER = /^(0|[1-9]\d*)$/;
const DECIMAL = /^\d+(\.\d+)?$/;
const WITH_UNIT = /^(\d+)(?:\.(\d{1,6}))? ?([A-Za-z]+)$/;

/** The Kafka options are not in the settings table, so their names tell their types. */
const KAFKA_INTEGER = /(?:Ms|Bytes|Threshold|Factor|Replicas|Requests|Admitted|Capacity|^partitions)$/;

/** Converts text to the type of the setting at `path`. Text that does not fit is left for validation to report. */
export function settingIn(text: string, path: TreePath): unknown {
  const kind = kindAt(path);
  if (kind === 'list') return text === '' ? [] : text.split(',').map((item) => item.trim());
  if (kind === 'boolean') return BOOLEANS.get(text) ?? text;
  if (kind === 'decimal') return DECIMAL.test(text) ? Number(text) : text;
  if (kind !== 'integer') return text;
  return INTEGER.test(text) ? Number(text) : (quantityIn(text, String(path.at(-1))) ?? text);
}

/** Continues the rule of a size or a duration with its units. Empty for other settings. */
export function unitsHint(path: TreePath): string {
  const property = String(path.at(-1));
  if (property.endsWith('Ms')) return '; a duration may have the unit ms, s, m, h or d, as in 30s';
  return property.endsWith('Bytes') ? '; a size may have the unit B, KB, MB, GB or TB, as in 64MB' : '';
}

function kindAt(path: TreePath): string | undefined {
  const setting = settingPath(path);
  if (setting === 'mmmq.kafka.bootstrap-servers') return 'list';
  if (setting.startsWith('mmmq.kafka.') && KAFKA_INTEGER.test(String(path.at(-1)))) return 'integer';
  return SETTING_ROWS.get(setting)?.rule.kind;
}

function quantityIn(text: string, property: string): number | undefined {
  const [, whole = '', fraction = '', unit = ''] = WITH_UNIT.exec(text) ?? [];
  let factor: number | undefined;
  if (property.endsWith('Bytes')) factor = BYTES.get(unit.toLowerCase());
  if (property.endsWith('Ms')) factor = MILLISECONDS.get(unit);
  if (factor === undefined) return undefined;
  // Divides last, because 1.1 * 1000 is not an integer in floating point.
  const value = (Number(whole + fraction) * factor) / 10 ** fraction.length;
  return Number.isSafeInteger(value) ? value : undefined;
}
