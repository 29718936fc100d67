export { CARDS } from './card.registry.js';
export { EVIDENCE, fingerprintOf, type Evidence, type EvidenceRecord } from './evidence.js';
export { EvidenceStatus, qualificationOf, type Qualification } from './qualification.js';
