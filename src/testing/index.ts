export { ErrorCode, InvalidValueError, MmmqError } from '../core/index.js';
export type { Backoff, Clock, WaitSignal } from '../common/async/index.js';
export type { ProducerTransport, TransportAnswer, TransportRequest } from '../producer/index.js';
export type { ConsumerFault, FaultOptions } from './consumer-fault.js';
export { untilDelivered, withMemoryStorage, type UntilDeliveredOptions } from './embedded-broker.js';
export type { TestingDeadLetter, TestingMessage } from './stored-messages.js';
export {
  TestingBroker,
  type DrainOptions,
  type TestingDispatcher,
  type TestingProduceOptions,
} from './testing.broker.js';
export { TestingClock } from './testing.clock.js';
export type { TestingDelivery } from './testing-delivery.js';
