export { attestDestinations } from './attestation.js';
export { KafkaTopologyError } from './kafka-topology.error.js';
export { DriftRule, remedyOf, VerdictKind, type TopicVerdict } from './topic.verdict.js';
export { TopologyWatcher, type DestinationState, type TopologyChange } from './topology.watcher.js';
