import { parse } from 'yaml';
import type { SettingProblem } from '../invalid-settings.error.js';
import { kebabCase, propertyPath, put, treeOf, valueAt } from '../settings-tree.js';
import { TOKENS_VARIABLE } from '../settings.table.js';

const TOKENS = propertyPath('mmmq.auth.tokens');
/** `${NAME}`, `${NAME:default}` or `${NAME:-default}`. A default may hold a placeholder. `$${` is a literal `${`. */
const PLACEHOLDER = /\$\$\{|\$\{([A-Za-z_]\w*)(?:(:-?)((?:[^{}]|\{[^{}]*\})*))?\}/g;
const SERVICE_ADDRESS = /^(.+)_SERVICE_(?:HOST|PORT(?:_\w+)?)$/;
const LINK_DETAIL = /_PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?$/;
const LINK_URL = /^(?:tcp|udp|sctp):\/\//;

/** Replaces the placeholders in settings with the values of variables. */
export class Placeholders {
  /** The variables that a placeholder has named so far. */
  readonly used = new Set<string>();

  constructor(private readonly valueOf: (name: string) => string | undefined) {}

  /** @returns the text, and the variables that are unset and have no default */
  expand(written: string): { readonly text: string; readonly unset: readonly string[] } {
    const unset: string[] = [];
    const replace = (text: string): string =>
      text.replace(PLACEHOLDER, (whole: string, name?: string, separator?: string, fallback?: string) => {
        if (name === undefined) return '${';
        this.used.add(name);
        const value = this.valueOf(name);
        const byDefault = value === undefined || (value === '' && separator === ':-');
        if (!byDefault) return value;
        if (fallback !== undefined) return replace(fallback);
        unset.push(name);
        return whole;
      });
    return { text: replace(written), unset };
  }
}

/**
 * Whether Kubernetes sets this variable for a Service. The names start with the Service's name, so a Service called
 * `mmmq` or `server` yields what looks like a setting.
 */
export function isServiceVariable(name: string, env: Readonly<Record<string, string | undefined>>): boolean {
  const service = SERVICE_ADDRESS.exec(name)?.[1];
  if (service !== undefined) return env[`${service}_SERVICE_HOST`] !== undefined;
  return LINK_DETAIL.test(name) || (name.endsWith('_PORT') && LINK_URL.test(env[name] ?? ''));
}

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
    const list = treeOf(parse(text, { logLevel: 'error', merge: true }), kebabCase);
    return Array.isArray(list) ? list : [];
  } catch {
    return [];
  }
}
