export { holdUntilSent } from './hold-until-sent.js';
export { GIVEN_QUEUES, type GivenQueues, BrokerQueues, type ProtocolCode } from './broker-queues.js';
