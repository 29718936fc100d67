interface Waiting {
  readonly lane: string | undefined;
  readonly start: () => void;
}

/** Keeps the calls of one client in order. A lane keeps its own order, so only a change of lanes has to wait. */
export class CallOrder {
  readonly #waiting: Waiting[] = [];
  #lane: string | undefined;
  #running = 0;

  /**
   * @param lane undefined for a call that runs alone
   * @param work gets a function that lets the later calls go on before it has ended
   */
  run(lane: string | undefined, work: (leave: () => void) => Promise<unknown>): Promise<unknown> {
    if (this.#waiting.length === 0 && this.#mayStart(lane)) return this.#start(lane, work);
    return new Promise((resolve) => this.#waiting.push({ lane, start: () => resolve(this.#start(lane, work)) }));
  }

  #mayStart(lane: string | undefined): boolean {
    return this.#running === 0 || (lane !== undefined && lane === this.#lane);
  }

  #start(lane: string | undefined, work: (leave: () => void) => Promise<unknown>): Promise<unknown> {
    let hasLeft = false;
    const leave = (): void => {
      if (hasLeft) return;
      hasLeft = true;
      if ((this.#running -= 1) > 0) return;
      // The calls of one lane that follow each other start together.
      let count = 0;
      for (let next; (next = this.#waiting[count]) !== undefined && this.#mayStart(next.lane); count += 1) next.start();
      this.#waiting.splice(0, count);
    };
    this.#lane = lane;
    this.#running += 1;
    const result = work(leave);
    result.then(leave, leave);
    return result;
  }
}
