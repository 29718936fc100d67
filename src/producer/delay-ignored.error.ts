import { ErrorCode } from '../core/index.js';
import { ProduceError } from './produce.error.js';

/** The broker does not support delays. It has stored the message for immediate delivery, so do not produce it again. */
export class DelayIgnoredError extends ProduceError {
  constructor(
    topic: string,
    id: string,
    /** The message's position in the topic. -1 if the broker reported none. */
    readonly offset: number,
  ) {
    super(
      ErrorCode.DELAY_IGNORED,
      topic,
      id,
      `message ${id} for topic ${topic} was stored for immediate delivery, because the broker ignored its ` +
        'deliverAt; upgrade the broker before you produce delayed messages',
    );
  }
}
