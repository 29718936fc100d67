export { FailureReason, HOST_NOT_ALLOWED } from './failure-reason.js';
export { HttpServiceConsumerClient } from './http-service.consumer-client.js';
export { UndiciConsumerClient } from './undici.consumer-client.js';
