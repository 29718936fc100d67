import { parse } from 'yaml';
import type { SettingProblem } from './invalid-settings.error.js';
import { kebabCase, propertyPath, put, treeOf, valueAt } from './settings-tree.js';
import { TOKENS_VARIABLE } from './settings.table.js';

const TOKENS = propertyPath('mmmq.auth.tokens');

/**
 * Appends the tokens of the variable to those in the tree, so that a container needs no settings file for them.
 * @returns the origin of each added token, by dotted path
 */
export function addTokens(
  tree: object,
  variable: { readonly value: string; readonly origin: string } | undefined,
  problems: SettingProblem[],
): ReadonlyMap<string, string> {
  if (variable === undefined) return new Map();
  const added = listIn(variable.value);
  // An empty value is an error, because a secret that failed to load must not turn authentication off.
  if (added.length === 0) {
    const rule =
      'must be a non-empty list in JSON or YAML, such as [{"name": "ci", "sha256": "…", "scopes": ["read"]}]';
    problems.push({ key: TOKENS_VARIABLE, rule, origin: variable.origin });
  }
  const written = valueAt(tree, TOKENS) ?? [];
  if (!Array.isArray(written)) return new Map();
  put(tree, TOKENS, [...written, ...added]);
  return new Map(added.map((_token, index) => [[...TOKENS, written.length + index].join('.'), variable.origin]));
}

/** Drops the parser's error, which quotes the text. */
function listIn(text: string): readonly unknown[] {
  try {
    const list = treeOf(parse(text, { logLevel: 'error' }), kebabCase);
    return Array.isArray(list) ? list : [];
  } catch {
    return [];
  }
}
