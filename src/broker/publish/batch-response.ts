import type { HttpAnswer } from '../../common/http/index.js';
import { acknowledgementsOf } from '../../core/index.js';
import type { DelayReceipt } from '../delay/index.js';
import { receiptJsonOf } from './delayed-requests.js';

/** Messages stored at consecutive offsets of one topic. */
interface OffsetRange {
  readonly topic: string;
  readonly firstOffset: number;
  count: number;
}

/** The response to a batch: one result per message, in order. The status is 200 or that of the first failure. */
export class BatchResponse {
  private items = '';
  /** The latest stored messages, not yet in `items`. Usually the whole batch. */
  private range: OffsetRange | undefined;
  private firstFailure: HttpAnswer | undefined;

  addStored(topic: string, offset: number): void {
    const { range } = this;
    if (range !== undefined && offset === range.firstOffset + range.count && topic === range.topic) {
      range.count += 1;
      return;
    }
    this.flushRange();
    this.range = { topic, firstOffset: offset, count: 1 };
  }

  addDelayed(receipt: DelayReceipt): void {
    this.flushRange();
    this.add(receiptJsonOf(receipt));
  }

  /** @param failure the response that the message would get if published alone */
  addFailed(failure: HttpAnswer): void {
    this.flushRange();
    this.firstFailure ??= failure;
    this.add(`{"status":${failure.status},${failure.body.slice(1)}`);
  }

  get response(): HttpAnswer {
    this.flushRange();
    const { status, headers = {} } = this.firstFailure ?? { status: 200 };
    return { status, headers, body: `[${this.items}]` };
  }

  private flushRange(): void {
    const { range } = this;
    this.range = undefined;
    if (range !== undefined) this.add(acknowledgementsOf(range.topic, range.firstOffset, range.count));
  }

  private add(items: string): void {
    this.items += this.items === '' ? items : `,${items}`;
  }
}
