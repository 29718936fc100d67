export { AllowedHosts } from './allowed-hosts.js';
export { DispatcherRecords } from './dispatcher-records.js';
export type { ClusterView } from './dispatcher-reports.js';
export { DispatcherSupervisor } from './dispatcher.supervisor.js';
export { NameLocks } from './name-locks.js';
export { NodeReports } from './node-reports.js';
export { offsetsAt } from './positions.js';
