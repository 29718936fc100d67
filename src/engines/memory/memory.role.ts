import { WaitEnd } from '../../common/async/index.js';
import type { Leadership } from '../../core/index.js';

/** A node that has offered to lead. */
export interface MemoryCandidate {
  readonly onLead: (leadership: Leadership) => void;
}

interface Term {
  readonly candidate: MemoryCandidate;
  readonly revoked: WaitEnd;
}

/** The candidates for one role. It goes to the first, and to the next one when a term ends. */
export class MemoryRole {
  private candidates: MemoryCandidate[] = [];
  private term: Term | undefined;

  get leader(): MemoryCandidate | undefined {
    return this.term?.candidate;
  }

  join(candidate: MemoryCandidate): void {
    this.candidates.push(candidate);
    if (this.term === undefined) this.elect();
  }

  leave(candidate: MemoryCandidate): void {
    this.candidates = this.candidates.filter((each) => each !== candidate);
    if (this.leader === candidate) this.elect();
  }

  /** Asks the leader to release the role. */
  revoke(): void {
    this.term?.revoked.end();
  }

  /** Takes the role without waiting for its leader. */
  fence(): void {
    const { term } = this;
    if (term === undefined) return;
    this.term = undefined;
    term.revoked.end();
    this.elect(term.candidate);
  }

  private elect(after?: MemoryCandidate): void {
    const index = after === undefined ? 0 : (this.candidates.indexOf(after) + 1) % this.candidates.length;
    const candidate = this.candidates[index];
    this.term = undefined;
    if (candidate === undefined) return;
    const term = { candidate, revoked: new WaitEnd() };
    this.term = term;
    candidate.onLead({
      revoked: term.revoked,
      isHeld: () => this.term === term,
      release: () => {
        if (this.term !== term) return;
        if (term.revoked.aborted) this.elect(candidate);
        else this.leave(candidate);
      },
    });
  }
}
