export { suggestionFor } from './closest-name.js';
export { distinctModule } from './distinct-module.js';
export { unknownMessageOptionRule } from './message-options.js';
export { missingPackage } from './missing-package.js';
export { ASYNC_OPTION_NAMES, importedWithoutOptions } from './module-options.js';
export { OptionRules, type IntegerRule } from './option-rules.js';
export { runStartupChecks, STARTUP_CHECK } from './startup-checks.js';
export { integerProblem, isObject, objectProblem, unknownKeyProblem } from './value-rules.js';
