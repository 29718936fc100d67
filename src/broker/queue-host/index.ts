export { holdUntilSent } from './hold-until-sent.js';
export { QueueHost, QueueHostModule, type StoreCode } from './queue-host.js';
