export { BeforeInstances } from './before-instances.js';
export { registeredQueues } from './bull-providers.js';
export { modulesWith, type NestProvider, providersOf } from './imported-modules.js';
export { inLifecycle, Layer, Lifecycle, type Part } from './lifecycle.js';
