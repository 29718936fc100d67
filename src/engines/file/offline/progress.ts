/** Reports the progress of a long operation. */
export interface Progress {
  begin(totalBytes: number): void;
  add(bytes: number): void;
  end(): void;
}

const ignore = (): void => undefined;

/** For callers that show no progress. */
export const NO_PROGRESS: Progress = { begin: ignore, add: ignore, end: ignore };
