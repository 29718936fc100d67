import { CalledProgram } from './called-program.js';
import { programPath } from './program.js';
import type { Workbench } from './workbench.js';

export interface FailingApplicationInput {
  readonly rootDir: string;
  readonly order: 'none' | 'key';
  /** Whether the listener has recovered and every stored retry is due. Otherwise a retry waits for a day. */
  readonly hasRecovered: boolean;
}

/** The calls that wait for the listener return the seconds that they took. */
export interface FailingApplicationCalls {
  readonly start: () => Promise<void>;
  /** Publishes messages that succeed, and waits until the listener has them. */
  readonly deliverHealthy: (count: number) => Promise<number>;
  /** Publishes messages that fail, each with its own key, and waits until each has been tried. */
  readonly deliverFailing: (count: number) => Promise<number>;
  /** Waits until this many retries have succeeded. */
  readonly awaitRetries: (count: number) => Promise<number>;
  /** The JavaScript heap plus external memory, after garbage collection. */
  readonly liveBytes: () => Promise<number>;
  readonly close: () => Promise<void>;
}

/** An application with `LocalModule` and one listener. Its process fails if a message is retried before it is due. */
export async function startFailingApplication(
  bench: Workbench,
  input: FailingApplicationInput,
): Promise<CalledProgram<FailingApplicationCalls>> {
  const script = programPath('harness', 'failing-application');
  const program = await CalledProgram.start<FailingApplicationCalls>(bench, script, input);
  await program.call('start');
  return program;
}
