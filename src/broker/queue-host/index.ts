export { holdUntilSent } from './hold-until-sent.js';
export { GIVEN_QUEUES, type GivenQueues, QueueHost, QueueHostModule, type ProtocolCode } from './queue-host.js';
