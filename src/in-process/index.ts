export { Broadcasts } from './broadcasts.js';
export { InProcessConsumerClient } from './in-process.consumer-client.js';
export { InProcessTransport } from './in-process.transport.js';
