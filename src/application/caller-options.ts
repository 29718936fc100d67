import type { OptionRules } from '../common/options/index.js';
import type { CallerOptions, ContextOptions } from '../core/index.js';
import { CURRENT_TRANSACTION_RULE } from '../transactions/index.js';
import type { MmmqOptions } from './mmmq.options.js';

const CONTEXT_EXAMPLES: Readonly<Record<keyof ContextOptions, string>> = {
  capture: "() => ({ tenant: cls.get('tenant') })",
  restore: '(values, run) => cls.runWith(values, run)',
};
const DIRECTORY_RULE =
  'cannot be used while store is a directory, because a directory cannot commit with a database; set store to the ' +
  'PostgreSQL URL of your database, or remove this option and use the outbox (docs/outbox/outbox.md)';

/**
 * What the options `currentTransaction` and `context` ask of the composed modules.
 * @returns undefined without these options
 * @throws {InvalidValueError} if one is invalid
 */
export function callerOptions(
  { currentTransaction, context }: MmmqOptions,
  isOnPostgres: boolean,
  rules: OptionRules,
): CallerOptions | undefined {
  const joinsTransaction = currentTransaction !== undefined;
  if (joinsTransaction && typeof currentTransaction !== 'function')
    throw rules.invalid('currentTransaction', undefined, CURRENT_TRANSACTION_RULE);
  if (joinsTransaction && !isOnPostgres) throw rules.invalid('currentTransaction', undefined, DIRECTORY_RULE);
  if (context !== undefined) assertContext(context, rules);
  return joinsTransaction || context !== undefined ? { joinsTransaction, context } : undefined;
}

function assertContext(context: ContextOptions, rules: OptionRules): void {
  rules.object('context', context, Object.keys(CONTEXT_EXAMPLES));
  for (const [name, example] of Object.entries(CONTEXT_EXAMPLES)) {
    if (typeof context[name as keyof ContextOptions] !== 'function')
      throw rules.invalid(`context.${name}`, undefined, `must be a function, such as ${example}`);
  }
}
