export { CdcRetention } from './cdc.retention.js';
export { retentionClock } from './retention.clock.js';
export { startRetentionLoop } from './retention.loop.js';
export { Retention, type RetentionSettings } from './retention.js';
