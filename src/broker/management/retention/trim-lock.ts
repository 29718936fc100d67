import { Inject, Injectable, type OnModuleDestroy } from '@nestjs/common';
import { Semaphore, systemClock, WaitEnd } from '../../../common/async/index.js';
import { ENGINE, ErrorCode, isConflict, MmmqError, type Engine } from '../../../core/index.js';
import { NodeReports } from '../../dispatcher/index.js';

const KEY = 'lock/trim';
const POLL_MS = 20;
/** A holder that has kept the lock this long is taken for dead. */
const ABANDONED_AFTER_MS = 15_000;

/**
 * Keeps a trim apart from a seek or a replay that is being accepted. Otherwise retention could find no holder, the
 * request could find its offset still stored, and the trim would then delete what the request was promised.
 */
@Injectable()
export class TrimLock implements OnModuleDestroy {
  private readonly local = new Semaphore(1);
  private readonly stopping = new WaitEnd();

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(NodeReports) private readonly reports: NodeReports,
  ) {}

  /** The task sees the control entries that earlier holders on any node have written. */
  run<T>(task: () => Promise<T>): Promise<T> {
    return this.local.run(async () => {
      if (!this.reports.isShared) return await task();
      const ifVersion = await this.acquire();
      try {
        await this.engine.control.refresh();
        return await task();
      } finally {
        // If this fails, the next node takes the lock as abandoned.
        await this.engine.control.put(KEY, undefined, { ifVersion }).catch(() => undefined);
      }
    });
  }

  onModuleDestroy(): void {
    this.stopping.end();
  }

  /** Measures the holder's time on this node's clock, because the clocks of two nodes may differ. */
  private async acquire(): Promise<number> {
    const { control } = this.engine;
    let held = { version: 0, sinceMs: 0 };
    while (!this.stopping.aborted) {
      const version = control.get(KEY)?.version ?? 0;
      if (version !== held.version) held = { version, sinceMs: systemClock.monotonicMs() };
      try {
        if (version === 0 || systemClock.monotonicMs() - held.sinceMs >= ABANDONED_AFTER_MS)
          return await control.put(KEY, true, { ifVersion: version });
      } catch (error) {
        if (!isConflict(error)) throw error;
      }
      await systemClock.sleep(POLL_MS, this.stopping);
      await control.refresh();
    }
    throw new MmmqError(ErrorCode.CLOSED, 'the broker is stopping; retry later');
  }
}
