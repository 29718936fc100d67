export { type DirectoryDependencies, DirectoryEngine } from './directory-engine.js';
export { DirectoryHost, nodeSocketsOf } from './directory-host.js';
export { GuestService } from './guest-hosts.js';
export type { TopicsThreads } from './owner-connection.js';
