import { indicatorResult, type IndicatorResult } from '../common/health/index.js';
import { SYSTEM_TENANT_SCOPE } from '../contracts/index.js';
import { errorMessage } from '../core/index.js';
import { newKey } from './claim.js';
import type { ObjectStore } from './object-store.port.js';
import { storeRequest } from './store-request.js';

const TIMEOUT_MS = 3000;

/** A Terminus health indicator. `ClaimCheckModule` provides it. */
export class ClaimCheckHealthIndicator {
  /** Shared, so that probes do not pile up during an outage. */
  private probe: Promise<string | undefined> | undefined;

  /** @internal */
  constructor(private readonly store: ObjectStore) {}

  /** Up if the store answers a read of an unused key within 3 seconds. That needs the bucket and read access. */
  async check(): Promise<IndicatorResult<'claimCheck'>> {
    this.probe ??= storeRequest(TIMEOUT_MS, undefined, (signal) =>
      this.store.get(newKey(SYSTEM_TENANT_SCOPE, 1), signal),
    )
      .then(() => undefined, errorMessage)
      .finally(() => (this.probe = undefined));
    const reason = await this.probe;
    return indicatorResult('claimCheck', reason === undefined, reason === undefined ? {} : { reason });
  }
}
