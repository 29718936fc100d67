export { checkContent, type CheckedContent } from './content-schema.js';
export { dtoLibraries } from './dto-libraries.js';
export type { StandardIssue, StandardResult, StandardSchema } from './standard-schema.js';
export {
  defineTopic,
  isDto,
  isTypedTopic,
  type ContentOf,
  type ContentSchema,
  type FieldsOf,
  type NotInferred,
  type TypedTopic,
} from './typed-topic.js';
