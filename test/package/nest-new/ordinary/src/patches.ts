import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';

const PACKAGES = ['@nestjs/common', '@nestjs/core', '@nestjs/event-emitter', 'node:events', 'node:http'];

/** The exports of these packages, and the private ones of Nest's core. */
function exportsToWatch(): [string, unknown][] {
  const core = dirname(require.resolve('@nestjs/core'));
  const files = readdirSync(core, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.js') && !file.includes('node_modules'))
    .map((file) => join(core, file));
  return [...PACKAGES.map((name) => require(name)), ...files.map(exportsOf)].flatMap((each) => Object.entries(each));
}

function exportsOf(file: string): object {
  try {
    return require(file);
  } catch {
    // The package has unused files that do not load.
    return {};
  }
}

/** Returns a function that names the methods and accessors that have been added or replaced since this call. */
export function watchPatches(): () => string[] {
  const classes = new Set(exportsToWatch().flatMap(([, value]) => (typeof value === 'function' ? [value] : [])));
  const snapshots = [...classes].flatMap((type) =>
    [type, type.prototype ?? {}].map((target) => ({ name: type.name, target, before: functionsOf(target) })),
  );
  return () =>
    snapshots
      .flatMap(({ name, target, before }) =>
        [...functionsOf(target)].filter(([key, now]) => before.get(key) !== now).map(([key]) => `${name}.${key}`),
      )
      .sort();
}

function functionsOf(target: object): Map<string, unknown> {
  const members = Object.entries(Object.getOwnPropertyDescriptors(target));
  const values = members.map(([key, { value, get }]) => [key, get ?? value] as const);
  return new Map(values.filter(([, value]) => typeof value === 'function'));
}
