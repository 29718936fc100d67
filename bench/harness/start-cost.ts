/** What a process has used since it was created. */
export interface StartCost {
  /** User and system time of all threads. */
  readonly cpuMs: number;
  readonly memoryMb: number;
}

/** Called in the program. This file imports nothing, because every module adds to the figures. */
export function endWithStartCost(): void {
  const { user, system } = process.cpuUsage();
  const cost: StartCost = { cpuMs: (user + system) / 1_000, memoryMb: process.memoryUsage.rss() / 1e6 };
  process.stdout.write(JSON.stringify(cost), () => process.exit());
}
