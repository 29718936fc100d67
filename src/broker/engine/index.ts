export { loadSharedEngine, type SharedEngine } from './shared-engine.js';
