import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { parse, parseAllDocuments } from 'yaml';
import { loadSettings } from '../../src/broker/settings/standalone/index.js';
import { SETTINGS } from '../../src/broker/settings/index.js';
import { STOP_MARGIN_MS } from '../../src/server/broker.process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const read = (name: string) => readFileSync(new URL(`../../deploy/${name}`, import.meta.url), 'utf8');
const TOKENS = JSON.stringify([{ name: 'ops', sha256: 'a'.repeat(64), scopes: ['admin'] }]);
const newDirectory = temporaryDirectories();

const compose = parse(read('compose.yaml')).services.mmmq;
const unit = read('mmmq.service');
const [configMap, , , statefulSet] = parseAllDocuments(read('kubernetes.yaml')).map((document) => document.toJS());
const pod = statefulSet.spec.template.spec;
const cluster = parse(read('compose.cluster.yaml'), { merge: true }).services;
const nodes = [cluster['mmmq-1'], cluster['mmmq-2'], cluster['mmmq-3']];
const [clusterConfig, , , deployment] = parseAllDocuments(read('kubernetes.cluster.yaml')).map((each) => each.toJS());
const nodePod = deployment.spec.template.spec;
const SECRET = { tokens: TOKENS, 'database-url': 'postgres://mmmq:secret@db/mmmq' };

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
  {
    name: 'compose.cluster.yaml',
    engine: 'postgres',
    graceSeconds: Number.parseInt(nodes[0].stop_grace_period),
    env: {
      ...JSON.parse(JSON.stringify(nodes[0].environment).replace(/\$\{POSTGRES_PASSWORD.*?\}/, 'secret')),
      MMMQ_AUTH_TOKENS: TOKENS,
    },
    file: '',
  },
  {
    name: 'kubernetes.cluster.yaml',
    engine: 'postgres',
    graceSeconds:
      nodePod.terminationGracePeriodSeconds - Number(nodePod.containers[0].lifecycle.preStop.exec.command[1]),
    env: Object.fromEntries(
      nodePod.containers[0].env.map(({ name, valueFrom }) => [name, SECRET[valueFrom.secretKeyRef.key]]),
    ),
    file: clusterConfig.data['mmmq.yaml'],
  },
])('$name', ({ engine = 'file', graceSeconds, env, file }) => {
  it('waits longer than the broker needs to stop', () => {
    expect(graceSeconds * 1000).toBeGreaterThan(SETTINGS['mmmq.broker.shutdown-grace-ms'].default + STOP_MARGIN_MS);
  });

  it('has valid settings that open the admin port', async () => {
    const cwd = await newDirectory();
    await writeFile(join(cwd, 'mmmq.yaml'), file);
    const { broker, operations } = loadSettings({ cwd, env: { ...env, MMMQ_CONFIG_FILE: 'mmmq.yaml' } });
    expect([broker.engine ?? 'file', operations.admin.port]).toEqual([engine, 8090]);
  });
});

it("the containers keep their data on the image's volume", () => {
  const [, volume] = /^VOLUME (.+)$/m.exec(read('Dockerfile'));
  expect(compose.volumes).toContain(`data:${volume}`);
  const { name } = statefulSet.spec.volumeClaimTemplates[0].metadata;
  expect(pod.containers[0].volumeMounts).toContainEqual({ name, mountPath: volume });
});

it('the clusters have three identical nodes without a data volume', () => {
  const [first, ...others] = nodes.map(({ ports: _ports, ...node }) => node);
  expect([others, first.volumes]).toEqual([[first, first], undefined]);
  expect(new Set(nodes.flatMap(({ ports }) => ports)).size).toBe(6);
  expect(deployment).toMatchObject({ kind: 'Deployment', spec: { replicas: 3 } });
  expect(nodePod.volumes).toEqual([{ name: 'config', configMap: { name: clusterConfig.metadata.name } }]);
});
