import { announce } from './process-output.js';

const STOP_SIGNALS = ['SIGTERM', 'SIGINT'] as const;
export type StopSignal = (typeof STOP_SIGNALS)[number];

/**
 * Handles SIGTERM and SIGINT from construction on. Until a handler is set, a signal exits immediately with 0, because
 * nothing has been acknowledged yet. It has no dependencies, so it is active while the rest of the program loads.
 */
export class StopSignals {
  private stop = exitImmediately;

  constructor() {
    for (const signal of STOP_SIGNALS) process.on(signal, () => this.stop(signal));
  }

  setHandler(stop: (signal: StopSignal) => void): void {
    this.stop = stop;
  }
}

function exitImmediately(signal: StopSignal): void {
  announce(`mmmq stops on ${signal}, before it was ready`);
  process.exit(0);
}
