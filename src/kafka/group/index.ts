export { GroupCoordinator } from './group-coordinator.js';
export { GroupFencedError } from './group-fenced.error.js';
export { GroupMember, type GroupMemberOptions } from './group-member.js';
export { findCoordinatorRequest, type Coded, type CommittedOffset, type JoinedMember } from './group.requests.js';
export type { Generation } from './generation.js';
