import { type CheckpointStore, removeOpenIndexMarker, writeOpenIndexMarker } from './checkpoint/index.js';
import type { UnsyncedLimits } from './segment/index.js';

export interface DeferralLimits extends UnsyncedLimits {
  /** The marker costs about six syncs, which a log with fewer appends would not get back. */
  readonly appendsBeforeMarker: number;
}

export const DEFERRAL_LIMITS: DeferralLimits = {
  appendsBeforeMarker: 16,
  maxRecords: 1024,
  maxBytes: 4 * 1024 * 1024,
};

/** Decides when the appends of one log may leave its index unsynced: only while the open-index marker is durable. */
export class IndexDeferral {
  private appendCount = 0;
  private isMarked = false;
  /** The last attempt to write the marker. Never rejects. */
  private marking: Promise<void> | undefined;

  /** @param change runs a change of the log's files, unless the disk is full or the directory has another owner */
  constructor(
    private readonly limits: DeferralLimits,
    private readonly checkpoints: CheckpointStore,
    private readonly topicDir: string,
    private readonly change: (work: () => Promise<void>) => Promise<void>,
  ) {}

  /** What the next append may leave unsynced, if anything. */
  get allowed(): UnsyncedLimits | undefined {
    return this.isMarked ? this.limits : undefined;
  }

  /** No append waits for the marker. */
  countAppend(): void {
    this.appendCount += 1;
    if (this.appendCount === this.limits.appendsBeforeMarker) this.marking = this.mark();
  }

  /** Call it after the last append. @returns whether there may be a marker to remove */
  async settle(): Promise<boolean> {
    await this.marking;
    return this.marking !== undefined;
  }

  removeMarker(): Promise<void> {
    return removeOpenIndexMarker(this.checkpoints, this.topicDir);
  }

  private async mark(): Promise<void> {
    try {
      await this.change(() => writeOpenIndexMarker(this.checkpoints, this.topicDir));
      this.isMarked = true;
    } catch {
      // Appends keep their two syncs until the next attempt, and report a failing disk themselves.
      this.appendCount = 0;
    }
  }
}
