export { CdcRetention } from './cdc.retention.js';
export { RetentionLoop } from './retention.loop.js';
export { Retention, type RetentionSettings } from './retention.js';
