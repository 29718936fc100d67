export { InProcessConsumerClient } from './in-process.consumer-client.js';
export { InProcessTransport } from './in-process.transport.js';
