export { CdcRetention } from './cdc.retention.js';
export { startRetentionLoop } from './retention.loop.js';
export { Retention, type RetentionSettings } from './retention.js';
