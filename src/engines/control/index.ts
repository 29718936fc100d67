export { decodeRecord } from './control-record.js';
export { CONTROL_LOG, LogControlStore } from './log-control.store.js';
