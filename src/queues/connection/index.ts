export type { BrokerLocation, DirectoryLocation, Location, PostgresLocation } from './location.js';
export { type Client, Place, serveDirectory } from './place.js';
export { holdTestMemory, testMemory } from './test-memory.js';
