export { hasSqlite, temporaryIndex } from './index-file.js';
export { MemoryQueueLog } from './memory.queue-log.js';
export { type OldPart, OldParts, oldPartsOf } from './old-parts.js';
export { type EncodedGroup, encodeGroup, fieldsOf, type RecordChange, recordChanges, rowFrom } from './record.codec.js';
export { GroupReader, Replay } from './replay.js';
export { type IndexOptions, StateKeeper } from './state-keeper.js';
export { offsetsOf, TextCache } from './text-cache.js';
