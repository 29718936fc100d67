export { readReference } from './reference-reader.js';
export { secretReferenceProblem, type SecretReference } from './secret-reference.js';
export { SecretRefresh } from './secret-refresh.js';
export { resolveSecurity } from './secret-resolver.js';
export { SecretUnavailableError } from './secret-unavailable.error.js';
export type { KafkaTokenProvider, SecurityCredentials } from './security-credentials.js';
export { SecurityMaterial } from './security-material.js';
export { checkSecurityProfile, isLoopback, SASL_MECHANISMS, SecurityProfile } from './security-profile.js';
