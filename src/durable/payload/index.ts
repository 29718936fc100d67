export { classNameOf, type PayloadClass, PayloadClasses } from './payload-classes.js';
export { readPayload, UnknownClass } from './payload.reader.js';
export { type PayloadRules, tooLarge, writePayload } from './payload.writer.js';
