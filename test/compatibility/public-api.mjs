/*
 * Lists the public names of the package with the TypeScript compiler, or checks such a list.
 *
 *   node public-api.mjs list <package root>                  prints the list as JSON
 *   node public-api.mjs check <package root> <list file>...  prints the names that are missing as a JSON array
 *
 * The list maps an access path to the member names found there. A path starts with the subpath and `value:Name` or
 * `type:Name`. Each further step is a member, `(n)` for parameter n, or `()` for the return value. Unions, arrays,
 * records and promises add no step. The check follows the paths, so internal types may be renamed, split or merged.
 */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import ts from 'typescript';

const MAX_PATH_STEPS = 12;

const [command, rootArgument, ...listFiles] = process.argv.slice(2);
const root = resolve(rootArgument);
const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));

const entryPoints = new Map(
  Object.entries(readJson(join(root, 'package.json')).exports)
    .filter(([, target]) => typeof target !== 'string')
    .map(([subpath, target]) => [subpath, join(root, target.types.replace('dist', 'src').replace('.d.ts', '.ts'))]),
);
const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile);
const program = ts.createProgram(
  [...entryPoints.values()],
  ts.parseJsonConfigFileContent(config, ts.sys, root).options,
);
const checker = program.getTypeChecker();

const isInProject = (node) => !node.getSourceFile().fileName.includes('/node_modules/');
const isExternal = (symbol) => symbol?.declarations?.length > 0 && !symbol.declarations.some(isInProject);
const isHidden = (node) =>
  (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier) !== 0 ||
  ts.getJSDocTags(node).some((tag) => tag.tagName.text === 'internal');

/** The exports of a subpath, by `value:Name` and `type:Name`. A class has both. */
function exportsOf(subpath) {
  const found = new Map();
  const file = entryPoints.has(subpath) ? program.getSourceFile(entryPoints.get(subpath)) : undefined;
  if (file === undefined) return found;
  for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(file))) {
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    if (symbol.flags & ts.SymbolFlags.Value) found.set(`value:${exported.name}`, checker.getTypeOfSymbol(symbol));
    if (symbol.flags & ts.SymbolFlags.Type) found.set(`type:${exported.name}`, checker.getDeclaredTypeOfSymbol(symbol));
  }
  return found;
}

/** The object types and string literals in a type, after unwrapping unions, type parameters and containers. */
function unwrap(type, seen = new Set()) {
  if (type === undefined || seen.has(type)) return [];
  seen.add(type);
  if (type.isStringLiteral()) return [type];
  if (type.isUnionOrIntersection()) return type.types.flatMap((part) => unwrap(part, seen));
  if (type.flags & ts.TypeFlags.Instantiable) return unwrap(checker.getBaseConstraintOfType(type), seen);
  if (!(type.flags & ts.TypeFlags.Object)) return [];
  const isContainer = type.objectFlags & ts.ObjectFlags.Reference && (isExternal(type.symbol) || !type.symbol);
  if (isContainer) return checker.getTypeArguments(type).flatMap((argument) => unwrap(argument, seen));
  return [type, ...checker.getIndexInfosOfType(type).flatMap((index) => unwrap(index.type, seen))];
}

/** Maps each step that can follow these types to the types it leads to. A string literal is a step with no types. */
function stepsOf(types) {
  const steps = new Map();
  const add = (step, type) => steps.set(step, [...(steps.get(step) ?? []), ...unwrap(type)]);
  for (const type of types) {
    if (type.isStringLiteral()) {
      if (/^\S+$/.test(type.value)) add(`'${type.value}'`);
      continue;
    }
    for (const member of checker.getPropertiesOfType(type)) {
      // A library's members are not listed, but a listed member may later be inherited from a library.
      if (command === 'list' && isExternal(member)) continue;
      if (
        (member.declarations?.length > 0 && member.declarations.every(isHidden)) ||
        /^(#|__|prototype$)/.test(member.name)
      )
        continue;
      if (/^\S+$/.test(member.name)) add(member.name, checker.getTypeOfSymbol(member));
    }
    const calls = type.getCallSignatures();
    for (const signature of [...calls, ...type.getConstructSignatures()]) {
      const { declaration, parameters } = signature;
      if (declaration === undefined || !isInProject(declaration) || isHidden(declaration)) continue;
      // Nest calls the constructor of a decorated class, so its parameters are not public.
      if (ts.isConstructorDeclaration(declaration) && ts.getDecorators(declaration.parent)) continue;
      parameters.forEach((parameter, index) => add(`(${index})`, checker.getTypeOfSymbol(parameter)));
      if (calls.includes(signature)) add('()', signature.getReturnType());
    }
  }
  return steps;
}

function list() {
  const result = {};
  const queue = [];
  for (const subpath of entryPoints.keys()) {
    for (const [name, type] of exportsOf(subpath)) queue.push({ path: [subpath, name], types: unwrap(type) });
  }
  // Each type is listed once, under its shortest path. An export is always listed.
  const listed = new Set(queue.flatMap(({ types }) => types));
  for (const { path, types } of queue) {
    const steps = stepsOf(types);
    const members = [...steps.keys()].filter((step) => !step.startsWith('(')).sort();
    if (members.length > 0 || path.length === 2) result[path.join(' ')] = members.join(' ');
    if (path.length >= MAX_PATH_STEPS) continue;
    for (const [step, next] of steps) {
      const unlisted = next.filter((type) => !listed.has(type));
      for (const type of unlisted) listed.add(type);
      if (unlisted.length > 0) queue.push({ path: [...path, step], types: next });
    }
  }
  return Object.fromEntries(Object.entries(result).sort(([a], [b]) => (a < b ? -1 : 1)));
}

function check(expected) {
  const exported = new Map([...entryPoints.keys()].map((subpath) => [subpath, exportsOf(subpath)]));
  return Object.entries(expected).flatMap(([path, members]) => {
    const [subpath, name, ...rest] = path.split(' ');
    const start = exported.get(subpath)?.get(name);
    if (start === undefined) return [path];
    const steps = stepsOf(rest.reduce((types, step) => stepsOf(types).get(step) ?? [], unwrap(start)));
    const missing = members.split(' ').filter((member) => member !== '' && !steps.has(member));
    return missing.map((member) => `${path} ${member}`);
  });
}

console.log(JSON.stringify(command === 'list' ? list() : listFiles.flatMap((file) => check(readJson(file))), null, 2));
