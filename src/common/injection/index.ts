export { injected, moduleRefOf } from './injected.js';
