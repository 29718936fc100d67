import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { parse, parseAllDocuments } from 'yaml';
import { loadSettings } from '../../src/broker/settings/index.js';
import { STOP_DEADLINE_MS } from '../../src/server/broker.process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const read = (name: string) => readFileSync(new URL(`../../deploy/${name}`, import.meta.url), 'utf8');
const TOKENS = JSON.stringify([{ name: 'ops', sha256: 'a'.repeat(64), scopes: ['admin'] }]);
const newDirectory = temporaryDirectories();

const compose = parse(read('compose.yaml')).services.mmmq;
const unit = read('mmmq.service');
const [configMap, , , statefulSet] = parseAllDocuments(read('kubernetes.yaml')).map((document) => document.toJS());
const pod = statefulSet.spec.template.spec;

describe.each([
  {
    name: 'compose.yaml',
    graceSeconds: Number.parseInt(compose.stop_grace_period),
    env: { ...compose.environment, MMMQ_AUTH_TOKENS: TOKENS },
    file: '',
  },
  {
    name: 'mmmq.service',
    graceSeconds: Number(/^TimeoutStopSec=(\d+)$/m.exec(unit)[1]),
    env: Object.fromEntries([...unit.matchAll(/^Environment=(\w+)=(.+)$/gm)].map((match) => match.slice(1))),
    file: '',
  },
  {
    name: 'kubernetes.yaml',
    graceSeconds: pod.terminationGracePeriodSeconds,
    env: { [pod.containers[0].env[0].name]: TOKENS },
    file: configMap.data['mmmq.yaml'],
  },
])('$name', ({ graceSeconds, env, file }) => {
  it('waits longer than the broker needs to stop', () => {
    expect(graceSeconds * 1000).toBeGreaterThan(STOP_DEADLINE_MS);
  });

  it('has valid settings that open the admin port', async () => {
    const cwd = await newDirectory();
    await writeFile(join(cwd, 'mmmq.yaml'), file);
    const { operations } = loadSettings({ cwd, env: { ...env, MMMQ_CONFIG_FILE: 'mmmq.yaml' } });
    expect(operations.admin.port).toBe(8090);
  });
});

it("the containers keep their data on the image's volume", () => {
  const [, volume] = /^VOLUME (.+)$/m.exec(read('Dockerfile'));
  expect(compose.volumes).toContain(`data:${volume}`);
  const { name } = statefulSet.spec.volumeClaimTemplates[0].metadata;
  expect(pod.containers[0].volumeMounts).toContainEqual({ name, mountPath: volume });
});
