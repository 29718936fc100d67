/** The state of a dispatcher's worker for one topic. */
export const WorkerState = {
  /** All messages are committed. Only a new message or an operator wakes the worker. */
  IDLE: 'idle',
  /** Reading, sending and committing one message or batch at a time, or waiting for a permit to send. */
  DRAINING: 'draining',
  /** Waiting to retry a failed send, commit, read or dead letter. */
  BACKING_OFF: 'backingOff',
  /** An operator has paused the dispatcher, or a seek is not finished. New messages do not wake the worker. */
  PAUSED: 'paused',
  /** Final. Uncommitted messages are delivered after the next startup. */
  STOPPED: 'stopped',
} as const;
export type WorkerState = (typeof WorkerState)[keyof typeof WorkerState];

const ALLOWED_FROM: Readonly<Record<WorkerState, readonly WorkerState[]>> = {
  [WorkerState.IDLE]: [WorkerState.DRAINING],
  [WorkerState.DRAINING]: [WorkerState.IDLE, WorkerState.BACKING_OFF, WorkerState.PAUSED],
  [WorkerState.BACKING_OFF]: [WorkerState.DRAINING],
  [WorkerState.PAUSED]: [WorkerState.DRAINING],
  [WorkerState.STOPPED]: [WorkerState.IDLE, WorkerState.DRAINING, WorkerState.BACKING_OFF, WorkerState.PAUSED],
};

/** Returns `to`, or throws if the transition is not allowed, which is a bug. */
export function transition(from: WorkerState, to: WorkerState): WorkerState {
  if (!ALLOWED_FROM[to].includes(from)) throw new Error(`a worker cannot go from ${from} to ${to}`);
  return to;
}
