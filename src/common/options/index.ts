export { ASYNC_OPTION_NAMES } from './async-options.js';
export { distinctModule } from './distinct-module.js';
export { missingPackage } from './missing-package.js';
export { OptionRules, type IntegerRule } from './option-rules.js';
export { integerProblem, isObject, objectProblem, unknownKeyProblem } from './value-rules.js';
