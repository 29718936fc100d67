import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { describe, expect, it } from '@jest/globals';
import { ErrorCode, HealthModule, OperationsModule } from '../../src/index.js';
import { loadSettings } from '../../src/broker/settings/standalone/index.js';
import { brokerApplication } from '../support/broker-application.js';
import { mmmq } from '../support/recording-terminal.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { ENGINE_RELEASES, readFixture, RELEASES } from './fixture.js';

interface PublicNames {
  readonly subpaths: string[];
  readonly bin: string[];
  readonly values: Record<string, string[]>;
  readonly jsonFiles: Record<string, Record<string, unknown>>;
  readonly ErrorCode: Record<string, string>;
  readonly commands: Record<string, string[]>;
  readonly settings: { name: string; variables: string[]; value: unknown }[];
}

const ROOT = join(import.meta.dirname, '../..');
const manifest = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8')) as {
  exports: Record<string, string | { default: string }>;
  bin: Record<string, string>;
};
const temporaryDirectory = temporaryDirectories();

/** The source file of a built file that package.json names. */
function sourceOf(target: string | { default: string } | undefined): string {
  if (target === undefined) throw new Error('package.json no longer has this entry');
  const built = typeof target === 'string' ? target : target.default;
  return join(ROOT, built.replace('dist/', 'src/').replace(/\.js$/, '.ts'));
}

const missingFrom = (actual: string[], expected: string[]) => expected.filter((name) => !actual.includes(name));

const FILES_WITH_QUEUES = [
  { without: /\.postgres\.|dispatchers\[\]\.(target$|url$|ca-secret$|rate\.|job\.)|\.jwks-file$/ },
  { without: /\.(storage|segment)\.|dispatchers\[\]\.(target$|host$|batch\.|job\.)|\.jwks-url$/, engine: 'postgres' },
  {
    without: /^(?!mmmq\.dispatchers\[\]\.(name$|patterns$|target$|job\.))/,
    values: { 'mmmq.dispatchers[].target': 'queue:mail' },
  },
];

/**
 * Some settings exclude each other, so a release may need several files to cover them all. Each file leaves out the
 * names that match `without`. The example of `target` needs a Kafka cluster, so `values` replaces it.
 */
const SETTINGS_FILES: Record<string, { without: RegExp; engine?: string; values?: Record<string, unknown> }[]> = {
  '5ef043d': [{ without: /\.target$/ }],
  e32ff646: [
    { without: /\.postgres\.|dispatchers\[\]\.(target$|url$|ca-secret$|rate\.)|\.jwks-file$/ },
    { without: /\.(storage|segment)\.|dispatchers\[\]\.(target$|host$|batch\.)|\.jwks-url$/, engine: 'postgres' },
  ],
  '980e7da0': FILES_WITH_QUEUES,
  '86050e8a': FILES_WITH_QUEUES,
  c11eca9b: FILES_WITH_QUEUES,
  '0ac95589': FILES_WITH_QUEUES,
  f633f18a: FILES_WITH_QUEUES,
  '9de22889': FILES_WITH_QUEUES,
};

/** Replaces an example that names a file. */
const VALUES: Record<string, unknown> = {
  'mmmq.secrets': { 'crm-token': 'env:CRM_TOKEN', 'crm-signing': 'env:CRM_SIGNING', 'crm-ca': 'env:CRM_CA' },
};

/** The variables that the examples refer to. */
const VARIABLES = {
  ORDERS_TOKEN_SHA256: 'a'.repeat(64),
  CRM_TOKEN: 'token',
  CRM_SIGNING: `whsec_${'a'.repeat(32)}`,
  CRM_CA: rootCertificates[0],
};

describe.each(RELEASES)('the public names of release $commit', ({ commit, folder }) => {
  const released = readFixture<PublicNames>(`${folder}/public-names.json`);

  it('keeps every subpath', () => {
    expect(missingFrom(Object.keys(manifest.exports), released.subpaths)).toEqual([]);
  });

  it.each(released.bin)('keeps the executable %s', async (name) => {
    expect(await readFile(sourceOf(manifest.bin[name]), 'utf8')).toMatch(/^#!\/usr\/bin\/env node\n/);
  });

  it.each(Object.entries(released.values))('exports the values of %s at run time', async (subpath, names) => {
    const exported = (await import(sourceOf(manifest.exports[subpath]))) as Record<string, unknown>;
    expect(names.filter((name) => exported[name] === undefined)).toEqual([]);
  });

  it.each(Object.entries(released.jsonFiles))('keeps the content of %s', async (subpath, content) => {
    expect(JSON.parse(await readFile(sourceOf(manifest.exports[subpath]), 'utf8'))).toMatchObject(content);
  });

  it('keeps every error code', () => {
    expect(ErrorCode).toMatchObject(released.ErrorCode);
  });

  it.each(Object.entries(released.commands))('keeps the command "mmmq %s" and its flags', async (command, flags) => {
    const { output } = await mmmq([...command.split(' ').filter(Boolean), '--help']);
    expect(output).toContain(`Usage: mmmq ${command}`);
    const listed = [...output.matchAll(/^ {2}(?:-\w, )?(--[\w-]+)/gm)].map((match) => String(match[1]));
    expect(missingFrom(listed, flags)).toEqual([]);
  });

  it.each(SETTINGS_FILES[commit] ?? [])('accepts every setting in settings file %#', async (file) => {
    const { without, engine, values } = file;
    const document = {};
    for (const { name, value } of released.settings.filter((setting) => !without.test(setting.name))) {
      const keys = name.replaceAll('[]', '.0').split('.');
      let parent: Record<string, unknown> = document;
      keys.forEach((key, index) => {
        const next = keys[index + 1];
        parent[key] ??= next === undefined ? (values?.[name] ?? VALUES[name] ?? value) : next === '0' ? [] : {};
        parent = parent[key] as Record<string, unknown>;
      });
    }
    const cwd = await temporaryDirectory();
    await writeFile(join(cwd, 'settings.yaml'), JSON.stringify(document));
    const env = { MMMQ_CONFIG_FILE: 'settings.yaml', MMMQ_BROKER_ENGINE: engine, ...VARIABLES };
    expect(loadSettings({ cwd, env }).dispatchers).toHaveLength(1);
  });

  const variables = released.settings.flatMap((setting) =>
    setting.variables.map((name) => [name, setting.name] as const),
  );
  it.each(variables)('maps the environment variable %s to %s', async (variable, setting) => {
    // An empty value is invalid, and the error names the setting that the variable belongs to.
    const cwd = await temporaryDirectory();
    expect(() => loadSettings({ cwd, env: { [variable]: '' } })).toThrow(setting);
  });
});

describe.each(ENGINE_RELEASES)('the HTTP names of release %s', (commit) => {
  const { routes, metrics } = readFixture<{ routes: string[]; metrics: string[] }>(`${commit}/http-names.json`);
  const withoutParameterNames = (route: string) => route.replaceAll(/:\w+/g, ':');

  it('keeps every route, and the name and type of every broker metric', async () => {
    const { app, url } = await brokerApplication({
      broker: { storage: { rootDir: await temporaryDirectory() }, queues: { serve: true } },
      metadata: { imports: [HealthModule, OperationsModule.forRoot({ guards: [{ canActivate: () => true }] })] },
    });
    try {
      const layers: { route?: { path: string; methods: object } }[] = app.getHttpAdapter().getInstance().router.stack;
      const served = layers.flatMap(({ route }) =>
        Object.keys(route?.methods ?? {}).map((method) => `${method.toUpperCase()} ${route?.path}`),
      );
      expect(missingFrom(served.map(withoutParameterNames), routes.map(withoutParameterNames))).toEqual([]);
      const scraped = await (await fetch(`${url}/metrics`)).text();
      expect(missingFrom(scraped.match(/(?<=^# TYPE ).*/gm) ?? [], metrics)).toEqual([]);
    } finally {
      await app.close();
    }
  });
});
