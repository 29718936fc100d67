import type { LoggerService } from '@nestjs/common';
import { backoffMs, systemClock, WaitEnd } from '../../common/async/index.js';
import { errorMessage, type Engine, type Leadership, type Membership } from '../../core/index.js';

const BACKOFF = { initialMs: 100, maxMs: 5_000 };

/** This node's offer to lead. It is repeated until the engine accepts it, so an outage cannot fail the startup. */
export class Role {
  private readonly stopping = new WaitEnd();
  private membership: Promise<Membership | undefined> | undefined;

  constructor(
    private readonly engine: Pick<Engine, 'lead'>,
    private readonly name: string,
    private readonly logger: Pick<LoggerService, 'warn'>,
  ) {}

  /** Only the first call counts. */
  offer(onLead: (leadership: Leadership) => void): void {
    this.membership ??= this.join(onLead);
  }

  /** Never throws. */
  async leave(): Promise<void> {
    this.stopping.end();
    try {
      await (await this.membership)?.leave();
    } catch (error) {
      this.logger.warn(`cannot hand over the role ${this.name} (${errorMessage(error)})`);
    }
  }

  private async join(onLead: (leadership: Leadership) => void): Promise<Membership | undefined> {
    for (let run = 1; !this.stopping.aborted; run += 1) {
      try {
        return await this.engine.lead(this.name, onLead);
      } catch (error) {
        if (run === 1) this.logger.warn(`cannot apply for the role ${this.name} (${errorMessage(error)}); retrying`);
        await systemClock.sleep(backoffMs(run, BACKOFF), this.stopping);
      }
    }
    return undefined;
  }
}
