export { DelayService } from './delay.service.js';
export type { DelayReceipt } from './delay-writer.js';
