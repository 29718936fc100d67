export { unicodeEscape } from './unicode-escape.js';
