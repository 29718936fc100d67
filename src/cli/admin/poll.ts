import { ExitCode } from '../exit-code.js';
import type { Context } from './command-context.js';
import { hasExitCode } from './command.error.js';

const RECONNECT_MS = 1000;

/**
 * Repeats a step until it is done, and outlasts a restart of the broker.
 * @param step returns how long to wait before the next step; `isBack` is true after an outage
 * @returns false if Ctrl-C ended it
 */
export function poll(
  { shell, output }: Context,
  step: (signal: AbortSignal, isBack: boolean) => Promise<number | 'done'>,
): Promise<boolean> {
  return shell.interruptible(async (signal) => {
    let isDown = false;
    while (!signal.aborted) {
      let waitMs: number | 'done' = RECONNECT_MS;
      try {
        waitMs = await step(signal, isDown);
        if (isDown) output.note('The broker is available again.');
        isDown = false;
      } catch (error) {
        if (signal.aborted) break;
        if (!hasExitCode(error, ExitCode.UNAVAILABLE)) throw error;
        if (!isDown) output.note(`Waiting for the broker: ${error.message.split(';')[0]}.`);
        isDown = true;
      }
      if (waitMs === 'done') return true;
      if (waitMs > 0) await shell.clock.sleep(waitMs, signal);
    }
    return false;
  });
}
