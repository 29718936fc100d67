import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { type BrokerOptions, brokerSettings } from './module-options.js';
import { loadSettings } from './standalone/index.js';

const URL = 'postgres://shop:hunter2@db.internal:5432/shop';

function failureOf(work: () => unknown): string {
  try {
    work();
  } catch (error) {
    return inspect(error, { depth: 10 });
  }
  throw new Error('the settings were accepted');
}

describe('the engine settings', () => {
  const temporaryDirectory = temporaryDirectories();

  it('select files by default', () => {
    expect(brokerSettings({}, 'test')).toMatchObject({ engine: 'file' });
  });

  it('select PostgreSQL by two variables, and survive the second validation of the standalone broker', async () => {
    const env = { MMMQ_BROKER_ENGINE: 'postgres', MMMQ_BROKER_POSTGRES_URL: URL };
    const { broker } = loadSettings({ cwd: await temporaryDirectory(), env });
    expect(brokerSettings(broker, 'test')).toMatchObject({
      engine: 'postgres',
      postgres: { url: URL, schema: 'mmmq_broker', leaseMs: 10_000 },
    });
  });

  it.each<[BrokerOptions, RegExp]>([
    [{ engine: 'postgres' }, /postgres\.url.* because engine is "postgres"/],
    [{ postgres: { url: URL } }, /postgres.* while engine is "file"/],
    [{ engine: 'postgres', postgres: { url: URL }, segment: { maxBytes: 1 } }, /segment\.maxBytes.* engine is "post/],
    [{ engine: 'kafka' }, /kafka.* because engine is "kafka"/],
    [{ kafka: {} }, /kafka.* while engine is "file"/],
  ])('name both keys of a contradiction (%#)', (options, expected) => {
    const failure = failureOf(() => brokerSettings(options, 'test'));
    expect(failure).toMatch(expected);
    expect(failure).not.toContain('hunter2');
  });

  it.each<Record<string, string>>([
    { MMMQ_BROKER_POSTGRES_URL: URL },
    { MMMQ_POSTGRES_URL: URL },
    { MMMQ_BROKER_ENGINE: URL },
    { MMMQ_BROKER_ENGINE: 'postgres', MMMQ_BROKER_POSTGRES_URL: 'mysql://shop:hunter2@db/shop' },
    { MMMQ_BROKER_ENGINE: 'postgres', MMMQ_BROKER_POSTGRES_URL: 'postgres://shop:12/hunter2@db/shop' },
    { MMMQ_BROKER_ENGINE: 'postgres', MMMQ_BROKER_POSTGRES_URL: 'postgres://shop:hunter2%@db/shop' },
  ])('keep the password out of errors (%#)', async (env) => {
    const cwd = await temporaryDirectory();
    expect(failureOf(() => loadSettings({ cwd, env }))).not.toContain('hunter2');
  });

  it('name the source of the engine that needs a URL', async () => {
    const sources = { cwd: await temporaryDirectory(), env: { MMMQ_BROKER_ENGINE: 'postgres' } };
    expect(failureOf(() => loadSettings(sources))).toMatch(/engine is "postgres" \(.*MMMQ_BROKER_ENGINE\)/);
  });

  it('reject the settings of the Kafka engine on files', async () => {
    const cwd = await temporaryDirectory();
    await writeFile(join(cwd, 'mmmq.yaml'), 'mmmq: { kafka: { engine: { namespace: shop } } }');
    const sources = { cwd, env: { MMMQ_CONFIG_FILE: 'mmmq.yaml' } };
    expect(failureOf(() => loadSettings(sources))).toMatch(/mmmq\.kafka\.engine.*use the engine "kafka"/);
  });

  it('need mmmq.kafka for the Kafka engine', async () => {
    const sources = { cwd: await temporaryDirectory(), env: { MMMQ_BROKER_ENGINE: 'kafka' } };
    expect(failureOf(() => loadSettings(sources))).toMatch(/mmmq\.kafka.*mmmq\.broker\.engine = "kafka"/);
  });
});
