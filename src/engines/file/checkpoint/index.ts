export { CHECKPOINTS_DIRECTORY, parseCheckpointFileName, parseStateFileName } from './checkpoint-name.js';
export { CheckpointStore, decodeCheckpoint, furthestOffset } from './checkpoint.store.js';
export { isOpenIndexMarker, removeOpenIndexMarker, writeOpenIndexMarker } from './open-index.js';
export { TopicCheckpoints, type CheckpointedLog } from './topic-checkpoints.js';
