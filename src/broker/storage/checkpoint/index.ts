export { checkpointFileName, CHECKPOINTS_DIRECTORY, parseCheckpointFileName } from './checkpoint-name.js';
export { CheckpointStore, furthestOffset } from './checkpoint.store.js';
export { TopicCheckpoints, type CheckpointedLog } from './topic-checkpoints.js';
