export { AllowedHosts } from './allowed-hosts.js';
export { DispatcherRecords } from './dispatcher-records.js';
export { DispatcherSupervisor } from './dispatcher.supervisor.js';
export { NameLocks } from './name-locks.js';
export { offsetsAt } from './positions.js';
