export { CHECKPOINTS_DIRECTORY, parseCheckpointFileName, parseStateFileName } from './checkpoint-name.js';
export { CheckpointStore, decodeCheckpoint, furthestOffset } from './checkpoint.store.js';
export { TopicCheckpoints, type CheckpointedLog } from './topic-checkpoints.js';
