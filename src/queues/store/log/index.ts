export { type Doubt, type Followed, LogFollower } from './log-follower.js';
export { MemoryQueueLog } from './memory.queue-log.js';
export { type OldPart, OldParts, oldPartsOf } from './old-parts.js';
export { type EncodedGroup, encodeGroup } from './record.codec.js';
export { Replay } from './replay.js';
export { offsetsOf, TextCache } from './text-cache.js';
