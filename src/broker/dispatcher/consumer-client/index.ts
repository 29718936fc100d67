export { DeliveryFailure, HOST_NOT_ALLOWED, isBrokersOwn, isUnreachable } from './failure.js';
export { JoiningConsumerClient, withCallFailure } from './joining.consumer-client.js';
export { UndiciConsumerClient } from './undici.consumer-client.js';
export { RoutedConsumerClient } from './routed.consumer-client.js';
export { QueueConsumerClient } from './queue.consumer-client.js';
