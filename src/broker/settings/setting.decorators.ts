import type { SettingRule } from './setting.rule.js';
import { SETTINGS, type SettingPath } from './settings.table.js';

export const NOT_A_GROUP = 'must be a group of settings';

type GroupClass = new () => object;

/** What the decorators declare about one property of a settings class. */
interface Field {
  readonly problem?: SettingRule['problem'];
  readonly isOptional?: boolean;
  /** Converts the given value to the value of the property. */
  readonly read?: (given: unknown) => unknown;
}

/** By prototype, in the order of declaration. */
const FIELDS = new Map<object, Map<string, Field>>();

/** Applies the rule from the settings table. */
export function Checked(path: SettingPath): PropertyDecorator {
  return Declared({ problem: SETTINGS[path].rule.problem });
}

/** An optional setting. Null counts as absent. */
export function OptionalChecked(path: SettingPath): PropertyDecorator {
  return Declared({ problem: SETTINGS[path].rule.problem, isOptional: true, read: (given) => given ?? undefined });
}

/** Data that is not settings. Null counts as an empty object. */
export function Verbatim(): PropertyDecorator {
  return Declared({ read: (given) => given ?? {} });
}

/** A group of settings. Null (a bare `segment:` in YAML) means all defaults. */
export function Group(type: GroupClass): PropertyDecorator {
  return Declared({ problem: groupProblem, read: (given) => instanceOf(type, given ?? {}) });
}

/** An optional group. Null counts as absent. Without a class, its content is not checked. */
export function OptionalGroup(type: GroupClass = Object): PropertyDecorator {
  return Declared({ problem: groupProblem, isOptional: true, read: (given) => instanceOf(type, given ?? undefined) });
}

/** A list of groups. Null means an empty list. */
export function Groups(type: GroupClass): PropertyDecorator {
  return Declared({
    problem: (value) => (Array.isArray(value) ? undefined : 'must be a list of groups of settings'),
    read: (given) => (Array.isArray(given) ? given.map((item) => instanceOf(type, item)) : (given ?? [])),
  });
}

function Declared(field: Field): PropertyDecorator {
  return (prototype, property) => {
    const fields = FIELDS.get(prototype) ?? new Map<string, Field>();
    FIELDS.set(prototype, fields.set(String(property), { ...fields.get(String(property)), ...field }));
  };
}

/** The fields of a group's own class, and then the inherited ones. Empty if it is not of a settings class. */
export function fieldsOf(group: object): ReadonlyMap<string, Field> {
  const prototype = Object.getPrototypeOf(group) as object | null;
  return new Map(prototype === null ? [] : [...(FIELDS.get(prototype) ?? []), ...fieldsOf(prototype)]);
}

/** Applies the defaults of a class. Validation reports unknown keys, and a value that is not a group. */
export function instanceOf(type: GroupClass, given: unknown): unknown {
  if (groupProblem(given) !== undefined) return given;
  const group = new type() as Record<string, unknown>;
  const fields = fieldsOf(group);
  for (const [property, value] of Object.entries(given as object)) {
    const read = fields.get(property)?.read;
    group[property] = read === undefined ? value : read(value);
  }
  return group;
}

export function groupProblem(item: unknown): string | undefined {
  return typeof item === 'object' && item !== null && !Array.isArray(item) ? undefined : NOT_A_GROUP;
}
