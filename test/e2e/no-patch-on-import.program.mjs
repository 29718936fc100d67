// Prints the members of libraries and of the globals that differ after every entry point of mmmq has been loaded.
import { readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';

const require = createRequire(import.meta.url);
const LIBRARIES = [
  '@nestjs/common',
  '@nestjs/event-emitter',
  '@nestjs/bullmq',
  '@nestjs/microservices',
  '@nestjs/platform-express',
  'bullmq',
  'express',
  'pg',
  'node:events',
  'node:http',
];
// Nest's index omits most of its classes.
const coreFiles = readdirSync(dirname(require.resolve('@nestjs/core')), { recursive: true })
  .filter((file) => file.endsWith('.js') && !file.includes('node_modules'))
  .map((file) => `@nestjs/core/${file}`);

const exported = Object.entries({ Object, Array, Function, Promise, Error, Map, Set, Date, Reflect });
for (const name of LIBRARIES) exported.push(...Object.entries(await import(name)));
// Its package also has unused files of an older build, which cannot be loaded.
for (const name of coreFiles) exported.push(...Object.entries(await import(name).catch(() => ({}))));

function methods() {
  const owners = exported.flatMap(([name, value]) => [
    [name, value],
    [`${name}.prototype`, value?.prototype],
  ]);
  return owners.map(([name, owner]) => {
    const descriptors = Object.getOwnPropertyDescriptors(Object(owner));
    const members = Reflect.ownKeys(descriptors).map((key) => [
      `${name}.${String(key)}`,
      descriptors[key].value ?? descriptors[key].get,
    ]);
    return new Map(members.filter(([, member]) => typeof member === 'function'));
  });
}

const before = methods();
function changed() {
  const names = methods().flatMap((now, index) =>
    [...now.keys(), ...before[index].keys()].filter((name) => now.get(name) !== before[index].get(name)),
  );
  return [...new Set(names)].toSorted();
}

for (const [path, target] of Object.entries(require('../../package.json').exports)) {
  if (typeof target === 'string') continue;
  await import(`mmmq${path.slice(1)}`);
  require(`mmmq${path.slice(1)}`);
}
const { MmmqModule } = await import('mmmq');
const module = MmmqModule.forRoot({ store: process.argv[2] });
const imported = changed();

const { NestFactory } = await import('@nestjs/core');
await (await NestFactory.createApplicationContext(module, { logger: false })).close();
console.log(JSON.stringify({ imported, started: changed() }));
