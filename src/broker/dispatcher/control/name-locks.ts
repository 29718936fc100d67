/** Runs the tasks of one dispatcher one at a time, in call order. Names that differ only in case share a lock. */
export class NameLocks {
  private readonly tails = new Map<string, Promise<unknown>>();

  /** Resolves when the tasks that were started so far have ended. Undefined if there are none. */
  pending(): Promise<unknown> | undefined {
    return this.tails.size === 0 ? undefined : Promise.all(this.tails.values());
  }

  async run<T>(name: string, task: () => Promise<T>): Promise<T> {
    const key = name.toLowerCase();
    const result = (this.tails.get(key) ?? Promise.resolve()).then(task);
    const tail = result.catch(() => undefined);
    this.tails.set(key, tail);
    try {
      return await result;
    } finally {
      if (this.tails.get(key) === tail) this.tails.delete(key);
    }
  }
}
