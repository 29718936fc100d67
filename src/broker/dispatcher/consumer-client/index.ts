export { FailureReason, HOST_NOT_ALLOWED, isBrokersOwn, isUnreachable } from './failure-reason.js';
export { UndiciConsumerClient } from './undici.consumer-client.js';
export { RoutedConsumerClient } from './routed.consumer-client.js';
