export { ErrorCode, InvalidValueError, MmmqError } from '../core/index.js';
export {
  NoListener,
  Reject,
  RetryLater,
  type ConsumerOptions,
  type Deduplication,
  type MessageContext,
} from '../consumer/index.js';
export type { AcknowledgedReceipt, MessageDetails, Receipt, SpooledReceipt } from '../producer/index.js';
export { MmmqExceptionFilter } from './mmmq-exception.filter.js';
export { MmmqServerModule, type MmmqServerModuleAsyncOptions } from './mmmq-server.module.js';
export { MmmqClient, type MmmqClientOptions } from './mmmq.client.js';
export { MmmqRecord } from './mmmq.record.js';
export { MMMQ_TRANSPORT, MmmqServer } from './mmmq.server.js';
export type { MmmqServerOptions } from './server.options.js';
