export type { Location } from './location.js';
export { type Client, Place } from './place.js';
