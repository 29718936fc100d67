export { CONTROL_LOG, LogControlStore } from './log-control.store.js';
