export { pluralize } from './pluralize.js';
export { backUp } from './backup.js';
export { DataDirectory } from './data-directory.js';
export type { BlockingEntry } from './blocking-entry.js';
export { NO_PROGRESS, type Progress } from './progress.js';
export { planRepair, type RepairStep, type TopicPlan } from './repair-plan.js';
export { RepairExecutor } from './repair-executor.js';
export { readTopic } from './topic-messages.js';
export { hasFindings, verify, type TopicReport, type VerificationReport } from './verification.js';
