export { ANY_AGE, NoRoomError } from '../model/index.js';
export { storedNodes } from './argument-checks.js';
export { allowancesOf, runWithin, waitingForRoom } from './budgeted-calls.js';
export { serveFrames, serveSocket } from './frame-server.js';
export { HttpQueueTransport } from './http.transport.js';
export { REQUEST_MEMORY, Reservation } from './memory-budget.js';
export { DONE, FAILED, type Outcome, parse, RequestError, stringify, wireErrorOf } from './protocol.js';
export { assertMayUse } from './queue-scope.js';
export { QueueServer, type QueueServerOptions } from './queue-server.js';
export {
  isTooLarge,
  type QueueResponse,
  type QueueTransport,
  type RequestContext,
  TransportError,
} from './queue-transport.port.js';
export { givenUpError, Receipts, replay } from './receipts.js';
export { RemoteQueues, type RemoteQueuesOptions } from './remote-queues.js';
export { answerText } from './stream-format.js';
