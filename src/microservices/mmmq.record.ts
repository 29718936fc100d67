import { OptionRules } from '../common/options/index.js';
import type { DelayOptions, MessageDetails } from '../producer/index.js';

const RULES = new OptionRules('MmmqRecord');
const OPTIONS = [
  'id',
  'key',
  'headers',
  'deliverAt',
  'delayMs',
  'ttlMs',
] as const satisfies readonly (keyof (MessageDetails & DelayOptions))[];

/**
 * An event's data with its message fields. The handler receives `data` as the payload and the rest in `@Ctx()`.
 *
 *     client.emit('order.created', new MmmqRecord(order, { id: `order-${order.id}`, key: order.customerId }));
 */
export class MmmqRecord<Data = unknown> {
  /** @throws {InvalidValueError} if an option is unknown; `emit` checks the values */
  constructor(
    readonly data: Data,
    readonly options: MessageDetails & DelayOptions = {},
  ) {
    RULES.object('', options, OPTIONS);
  }
}
