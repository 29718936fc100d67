import { ErrorCode } from '../core/index.js';
import { ProduceError } from './produce.error.js';

/**
 * A cancel was not confirmed, so the message may still be delivered. With the code `MMMQ_REFUSED` an unchanged retry
 * fails again. With `MMMQ_INDETERMINATE` or `MMMQ_CLOSED` it is safe to cancel again.
 */
export class CancelError extends ProduceError {
  constructor(
    code: typeof ErrorCode.REFUSED | typeof ErrorCode.INDETERMINATE | typeof ErrorCode.CLOSED,
    topic: string,
    id: string,
    readonly reason: string,
    /** The HTTP status, if there was a response. Also 400 if the producer rejected the topic or id. */
    readonly status?: number,
    options?: ErrorOptions,
  ) {
    super(code, topic, id, `cannot cancel message ${id} of topic ${topic}: ${reason}`, options);
  }
}
