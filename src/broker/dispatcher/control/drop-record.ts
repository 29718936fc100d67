import type { DispatcherDefinition } from '../../settings/index.js';

export type DropSettings = Pick<DispatcherDefinition, 'name' | 'filter' | 'expired' | 'ttlMs'>;

/** How a dispatcher passes messages without a delivery or a dead letter. */
export interface DropRecord {
  /** Its latest settings, only for comparison. Absent if they drop nothing. */
  readonly rules?: string | undefined;
  /** Other rules may have dropped a message that was stored up to this time. */
  readonly changedAtMs?: number | undefined;
}

/** @returns the same record if the rules are the same */
export function dropRecordAfter(record: DropRecord | undefined, settings: DropSettings): DropRecord | undefined {
  const { filter, expired, ttlMs } = settings;
  const expiry = expired === 'drop' ? { ttlMs } : undefined;
  const rules = (filter ?? expiry) === undefined ? undefined : JSON.stringify({ filter, expiry });
  if (rules === record?.rules) return record;
  return { rules, changedAtMs: record?.rules === undefined ? record?.changedAtMs : Date.now() };
}
