import { setImmediate } from 'node:timers/promises';

/** Lets one write cover all the verdicts that arrived during the previous one. Writes never overlap. */
export class GroupCommit {
  private running: Promise<void> | undefined;
  private next: Promise<void> | undefined;

  constructor(private readonly write: () => Promise<void>) {}

  /** Settles with the first write that begins after the call. */
  commit(): Promise<void> {
    return (this.next ??= this.writeAfter(this.running));
  }

  private async writeAfter(previous: Promise<void> | undefined): Promise<void> {
    await previous?.catch(() => undefined);
    // The other responses of this turn of the event loop join the group.
    await setImmediate();
    this.running = this.next;
    this.next = undefined;
    await this.write();
  }
}
