/** The validated settings of `mmmq.broker.postgres`. */
export interface PostgresOptions {
  readonly url: string;
  /** Needs no escaping. */
  readonly schema: string;
  readonly maxConnections: number;
  readonly timeoutMs: number;
  readonly leaseMs: number;
  readonly pollIntervalMs: number;
}

/** Names a setting in the settings file and as an option, for error messages. */
export function settingName(key: 'url' | 'schema' | 'lease-ms'): string {
  return `mmmq.broker.postgres.${key} (embedded: postgres.${key.replace('-ms', 'Ms')})`;
}
