import 'reflect-metadata';
import { Transform, Type } from 'class-transformer';
import { IsArray, IsObject, IsOptional, ValidateNested } from 'class-validator';
import { SETTINGS, type SettingPath } from './settings.table.js';

/** Applies the rule from the settings table. */
export function Checked(path: SettingPath): PropertyDecorator {
  return (target, property) => {
    for (const decorate of SETTINGS[path].rule.decorators) decorate(target, property);
  };
}

/** An optional setting. Null counts as absent. */
export function Optional(): PropertyDecorator {
  return (target, property) => {
    Transform(({ value }: { value: unknown }) => value ?? undefined)(target, property);
    IsOptional()(target, property);
  };
}

/** Data that is not settings. Null counts as an empty object. */
export function Verbatim(): PropertyDecorator {
  return (target, property) => {
    // A primitive type stops class-transformer from walking the value, where a key named `constructor` breaks it.
    Type(() => Boolean)(target, property);
    Transform(({ obj, key }: { obj: Record<string, unknown>; key: string }) => obj[key] ?? {})(target, property);
  };
}

/** A group of settings. Null (a bare `segment:` in YAML) means all defaults. */
export function Group(type: () => new () => object): PropertyDecorator {
  return (target, property) => {
    Type(type)(target, property);
    Transform(({ value }: { value: unknown }) => (value === null ? new (type())() : value))(target, property);
    IsObject({ message: 'must be a group of settings' })(target, property);
    ValidateNested()(target, property);
  };
}

/** An optional group. Null counts as absent. */
export function OptionalGroup(type: () => new () => object): PropertyDecorator {
  return (target, property) => {
    Type(type)(target, property);
    Optional()(target, property);
    IsObject({ message: 'must be a group of settings' })(target, property);
    ValidateNested()(target, property);
  };
}

/** A list of groups. Null means an empty list. */
export function Groups(type: () => new () => object): PropertyDecorator {
  return (target, property) => {
    Type(type)(target, property);
    Transform(({ value }: { value: unknown }) => value ?? [])(target, property);
    IsArray({ message: 'must be a list of groups of settings' })(target, property);
    IsObject({ each: true, message: 'must be a group of settings' })(target, property);
    ValidateNested()(target, property);
  };
}
