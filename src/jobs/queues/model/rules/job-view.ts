import {
  hasTexts,
  HEAP_REMEDY,
  heapBytesOfJson,
  heapBytesOfTexts,
  type Job,
  type JobState,
  type Loaded,
  NoRoomError,
  type ParentLink,
  type Text,
  type Transaction,
} from '../state/index.js';

/** A job with its texts. The texts are JSON, except for the reasons. */
export interface JobView {
  readonly id: string;
  readonly state: JobState;
  readonly name: string;
  readonly options: Record<string, unknown>;
  readonly data: string;
  readonly progress: string | undefined;
  readonly result: string | undefined;
  readonly failedReason: string | undefined;
  readonly stacktrace: string | undefined;
  readonly deferredFailure: string | undefined;
  readonly timestamp: number;
  readonly processedOn: number | undefined;
  readonly finishedOn: number | undefined;
  readonly delay: number;
  readonly priority: number;
  readonly attemptsMade: number;
  readonly attemptsStarted: number;
  readonly stalls: number;
  readonly parent: ParentLink | undefined;
  readonly schedulerId: string | undefined;
  readonly deduplicationId: string | undefined;
  readonly processedBy: string | undefined;
  readonly group: string | undefined;
  /** Set for an active job that is being cancelled, and for a job that has failed for that reason. */
  readonly cancelReason: string | undefined;
}

/** The body of a job: see `JobRow`. */
export function bodyOf(name: string, options: object, data: string): string {
  return `${JSON.stringify([name, options])}\n${data}`;
}

/** The first line of a body. */
export function headOf(body: string): [name: string, options: Record<string, unknown>] {
  return JSON.parse(body.slice(0, body.indexOf('\n'))) as [string, Record<string, unknown>];
}

/** The body of a job whose data `updateData` has replaced, without the first data. */
export function bodyWithoutData(body: string): string {
  return `${body.slice(0, body.indexOf('\n'))}\n{}`;
}

export function orUndefined(loaded: Loaded | undefined): string | undefined {
  return typeof loaded === 'string' ? loaded : undefined;
}

/** Stands for the texts of a row that another process has removed between two reads of one call. */
export const GONE = { damage: 'it was removed while it was read' } as const;

export function isGone({ deferredFailure }: JobView): boolean {
  return deferredFailure?.endsWith(GONE.damage) === true;
}

/**
 * Parsing options can take far more memory than their text. Longer ones are charged for that before they are parsed.
 */
const SHORT_OPTIONS_LENGTH = 4_096;

/** Reads the texts of a job. A job whose data is lost gets a deferred failure, so no processor sees it. */
export function withView<Result>(
  tx: Transaction,
  job: Job,
  finish: (view: JobView) => Result,
): Result | Promise<Result> {
  const show = (loaded: (Loaded | undefined)[]): Result | Promise<Result> => {
    const [body] = loaded;
    const optionsLength = typeof body === 'string' && tx.roomBytes !== Infinity ? body.indexOf('\n') : 0;
    try {
      if (optionsLength > SHORT_OPTIONS_LENGTH) {
        const options = (body as string).slice(0, optionsLength);
        tx.charge(heapBytesOfJson(Buffer.from(options)) - heapBytesOfTexts([options]));
      }
    } catch (error) {
      return Promise.reject(error as Error);
    }
    return finish(viewOf(job, loaded));
  };
  if (!hasTexts(job.details) && job.result === undefined) return tx.load([job.body], show) as Result | Promise<Result>;
  const texts = textsInView(job);
  return tx.load(
    texts.filter((text): text is Text => text !== undefined),
    (loaded) => {
      let next = 0;
      const inPlace = texts.map((text) => {
        if (text === undefined) return undefined;
        next += 1;
        return loaded[next - 1];
      });
      return show(inPlace);
    },
  ) as Result | Promise<Result>;
}

/**
 * Like {@link withView}, but a job that is too large for the server's heap comes without its texts, and with a deferred
 * failure. So it blocks neither its queue nor a list. It keeps its data, and can be retried on a larger server.
 */
export function withViewOrStandIn<Result>(
  tx: Transaction,
  job: Job,
  finish: (view: JobView) => Result,
): Result | Promise<Result> {
  const result = withView(tx, job, finish);
  if (tx.roomBytes === Infinity || !(result instanceof Promise)) return result;
  return result.catch((error: unknown) => {
    if (!(error instanceof NoRoomError && error.isFinal)) throw error;
    const bytes = job.storedTexts().reduce((sum, text) => sum + text.bytes, 0);
    const reason = `a job of ${bytes} bytes is too large for its server's memory; ${HEAP_REMEDY}, and retry it`;
    const failedReason = job.state === 'failed' ? reason : undefined;
    return finish({ ...viewOf(job, [{ damage: reason }]), name: 'too large', deferredFailure: reason, failedReason });
  });
}

/** The view of a job whose row has all its texts. */
export function viewOfLoaded(job: Job): JobView {
  return viewOf(job, textsInView(job) as (string | undefined)[]);
}

function textsInView({ body, details, result }: Job): (Text | undefined)[] {
  return [body, details?.data, details?.progress, result, details?.failedReason, details?.stacktrace];
}

function viewOf(job: Job, [body, data, progress, result, failedReason, stacktrace]: (Loaded | undefined)[]): JobView {
  const { details, state } = job;
  const damage = typeof body === 'object' ? body.damage : typeof data === 'object' ? data.damage : undefined;
  const cancelReason = details?.cancellation?.reason;
  // A cancelled job that has stalled is failed by the next worker.
  const deferredFailure = (state === 'failed' ? undefined : cancelReason) ?? details?.deferredFailure;
  const text = orUndefined(body) ?? bodyOf('unreadable', {}, '{}');
  const [name, options] = headOf(text);
  return {
    id: job.key,
    state,
    name,
    options,
    data: data === undefined ? text.slice(text.indexOf('\n') + 1) : (orUndefined(data) ?? '{}'),
    progress: orUndefined(progress),
    result: orUndefined(result),
    failedReason: typeof failedReason === 'object' ? failedReason.damage : failedReason,
    stacktrace: orUndefined(stacktrace),
    deferredFailure: damage === undefined ? deferredFailure : `the job's data is corrupt: ${damage}`,
    timestamp: job.timestamp,
    processedOn: job.processedOn,
    finishedOn: state === 'completed' || state === 'failed' ? job.score : undefined,
    delay: job.delay,
    priority: job.priority,
    attemptsMade: job.attemptsMade,
    attemptsStarted: job.attemptsStarted,
    stalls: details?.stalls ?? 0,
    parent: details?.parent,
    // If the body is lost, so are the options. A worker would then fail to advance the scheduler, and drop the job. So
    // the view hides the scheduler.
    schedulerId: typeof body === 'object' ? undefined : details?.schedulerId,
    deduplicationId: details?.deduplicationId,
    processedBy: details?.processedBy,
    group: details?.group,
    cancelReason,
  };
}
