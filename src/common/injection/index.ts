export { injected, moduleRefOf } from './injected.js';
export { unmocked } from './unmocked.js';
