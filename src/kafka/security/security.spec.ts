import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { inspect } from 'node:util';
import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '../../../test/support/manual-clock.js';
import { onPosix } from '../../../test/support/posix.js';
import { temporaryDirectories } from '../../../test/support/temporary-directory.js';
import { until } from '../../../test/support/until.js';
import {
  resolveSecurity,
  SecretRefresh,
  SecretUnavailableError,
  type SecretReference,
  type SecurityMaterial,
} from './index.js';

const SECRET = 'correct-horse-battery-staple';
const PROFILE = 'kafka-sasl-ssl-scram-sha-512-v1';
const newDirectory = temporaryDirectories();

const source = (password: SecretReference, ca?: SecretReference) =>
  ({ securityProfile: PROFILE, credentials: { username: 'env:KAFKA_USER', password, ca } }) as const;
const env = (password: string): NodeJS.ProcessEnv => ({ KAFKA_USER: 'producer1', KAFKA_PASSWORD: password });

async function fileWith(bytes: string | Buffer): Promise<SecretReference> {
  const path = join(await newDirectory(), 'secret');
  await writeFile(path, bytes);
  return `file:${path}` as SecretReference;
}

function pipeIn(directory: string): SecretReference {
  execFileSync('mkfifo', [join(directory, 'pipe')]);
  return `file:${directory}/pipe` as SecretReference;
}

/** Every form in which a value could end up in a log. */
const written = (value: unknown): string =>
  [JSON.stringify(value), String(value), inspect(value, { depth: 9, showHidden: true, getters: false })].join('\n');

describe('a secret', () => {
  it('is read from the environment, or from a file without its trailing newline', async () => {
    expect((await resolveSecurity(source('env:KAFKA_PASSWORD'), env(SECRET))).sasl).toEqual({
      mechanism: 'SCRAM-SHA-512',
      username: 'producer1',
      password: SECRET,
    });
    for (const end of ['', '\n', '\r\n'])
      expect((await resolveSecurity(source(await fileWith(SECRET + end)), env(''))).sasl?.password).toBe(SECRET);
  });

  it.each<[string, (dir: string) => Promise<SecretReference> | SecretReference, string]>([
    ['missing in the environment', () => 'env:NOT_THERE', 'is missing'],
    ['empty in the environment', () => 'env:EMPTY', 'is empty'],
    ['a missing file', (dir) => `file:${dir}/none` as SecretReference, 'cannot be read'],
    ['a directory', (dir) => `file:${dir}` as SecretReference, 'must be a file'],
    ['an empty file', () => fileWith(''), 'is empty'],
    ['a file with only a newline', () => fileWith('\n'), 'is empty'],
    ['two lines', () => fileWith(`${SECRET}\n${SECRET}\n`), 'must be one line'],
    ['too large', () => fileWith(SECRET.repeat(1000)), 'must be at most 4096 bytes'],
    ...onPosix(
      ['an endless device', () => 'file:/dev/zero', 'must be a file'],
      ['a pipe without a writer', pipeIn, 'must be a file'],
    ),
    ['not UTF-8', () => fileWith(Buffer.from([0x61, 0xff, 0x62])), 'must be UTF-8'],
  ])('that is %s is rejected with its reference, never its value [K71]', async (_name, place, rule) => {
    const reference = await place(await newDirectory());
    const error = await resolveSecurity(source(reference), { ...env(SECRET), EMPTY: '' }).catch(
      (thrown: unknown) => thrown,
    );
    expect(error).toBeInstanceOf(SecretUnavailableError);
    expect(error).toMatchObject({ code: 'MMMQ_KAFKA_SECRET_UNAVAILABLE', secret: 'password', reference });
    expect((error as Error).message).toContain(`Kafka password at ${reference} ${rule}`);
    expect(written(error)).not.toContain(SECRET);
  });

  it.each<[string, string, string]>([
    ['not a certificate', 'hello', 'must contain at least one PEM certificate'],
    ['a private key', '-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----', 'contains a private key'],
    [
      'a malformed certificate',
      '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----',
      'must contain valid certificates',
    ],
  ])('is rejected as a CA if it is %s', async (_name, pem, rule) => {
    await expect(resolveSecurity(source('env:KAFKA_PASSWORD', await fileWith(pem)), env(SECRET))).rejects.toThrow(rule);
  });

  it('does not appear in serialized or inspected security material [K79]', async () => {
    const material = await resolveSecurity(source('env:KAFKA_PASSWORD'), env(SECRET));
    for (const value of [material, { nested: { material } }, [material]]) {
      expect(written(value)).not.toContain(SECRET);
      expect(written(value)).not.toContain('producer1');
    }
    expect(Object.keys(material)).toEqual(['profile', 'authorities', 'generation']);
  });

  it('determines an opaque generation id that changes with it', async () => {
    const of = async (password: string): Promise<string> =>
      (await resolveSecurity(source('env:KAFKA_PASSWORD'), env(password))).generation;
    expect(await of(SECRET)).toBe(await of(SECRET));
    expect(await of(SECRET)).not.toBe(await of(`${SECRET}!`));
    expect(await of(SECRET)).toMatch(/^[0-9a-f]{16}$/);
  });

  it('is used with verified TLS 1.2 or later', async () => {
    const { tls } = await resolveSecurity(source('env:KAFKA_PASSWORD'), env(SECRET));
    expect(tls).toEqual({ rejectUnauthorized: true, minVersion: 'TLSv1.2' });
    const local = await resolveSecurity({ securityProfile: 'local-plaintext-v1', credentials: undefined }, {});
    expect([local.tls, local.sasl]).toEqual([undefined, undefined]);
  });
});

describe('SecretRefresh', () => {
  async function refreshed(changes: (material: SecurityMaterial) => void = () => undefined) {
    const clock = new ManualClock();
    const path = join(await newDirectory(), 'password');
    await writeFile(path, 'first\n');
    const where = source(`file:${path}` as SecretReference);
    const current = await resolveSecurity(where, env(''));
    const events: string[] = [];
    const refresh = new SecretRefresh({
      source: where,
      env: env(''),
      intervalMs: 1000,
      maxAgeMs: 2500,
      current,
      clock,
      onChange: (material) => {
        changes(material);
        events.push(`changed to ${material.sasl?.password}`);
      },
      onProblem: (error, isOutdated) => events.push(`${isOutdated ? 'for too long: ' : ''}${(error as Error).message}`),
    });
    refresh.start();
    const next = async (): Promise<void> => {
      await until(() => clock.waiting === 1);
      const before = clock.asked.length;
      clock.advance(1000);
      await until(() => clock.asked.length > before);
    };
    return { refresh, events, path, next, current };
  }

  it('reports each change once, and nothing without a change', async () => {
    const { refresh, events, path, next, current } = await refreshed();
    await next();
    expect(events).toEqual([]);
    await writeFile(path, 'second\n');
    await next();
    await next();
    expect(events).toEqual(['changed to second']);
    expect(refresh.state).toMatchObject({ isFailing: false, notAfter: null });
    expect(refresh.state.generation).not.toBe(current.generation);
    await refresh.close();
  });

  it('keeps the last secrets while unreadable, reports that once and detects the next change', async () => {
    const { refresh, events, path, next, current } = await refreshed();
    await writeFile(path, '');
    await next();
    await next();
    expect(events).toEqual([`Kafka password at file:${path} is empty`]);
    expect(refresh.state).toMatchObject({ isFailing: true, generation: current.generation });
    await writeFile(path, 'third');
    await next();
    expect(events.slice(1)).toEqual(['changed to third']);
    expect(refresh.state.isFailing).toBe(false);
    await refresh.close();
  });

  it('reports again and marks the secrets outdated after maxAgeMs [K72]', async () => {
    const { refresh, events, path, next } = await refreshed();
    await next();
    const { resolvedAt, usableUntil } = refresh.state;
    expect(Date.parse(usableUntil) - Date.parse(resolvedAt)).toBe(2500);
    await writeFile(path, '');
    await next();
    await next();
    expect([events.length, refresh.ageMs, refresh.isOutdated]).toEqual([1, 2000, false]);
    await next();
    await next();
    expect(events.slice(1)).toEqual([`for too long: Kafka password at file:${path} is empty`]);
    expect([refresh.isOutdated, refresh.state.usableUntil]).toEqual([true, usableUntil]);
    await writeFile(path, 'first');
    await next();
    expect([refresh.ageMs, refresh.isOutdated, refresh.state.isFailing]).toEqual([0, false, false]);
    await refresh.close();
  });

  it('retries a change that failed', async () => {
    let failures = 1;
    const { refresh, events, path, next } = await refreshed(() => {
      if (failures-- > 0) throw new Error('not now');
    });
    await writeFile(path, 'second');
    await next();
    await next();
    expect(events).toEqual(['not now', 'changed to second']);
    await refresh.close();
  });

  it('warns once about a CA certificate that expires within 30 days and shows the date [K74]', async () => {
    const ca = await fileWith(rootCertificates.slice(0, 3).join('\n'));
    const current = await resolveSecurity(source('env:KAFKA_PASSWORD', ca), env(SECRET));
    const ends = rootCertificates.slice(0, 3).map((pem) => Date.parse(new X509Certificate(pem).validTo));
    expect(current.authorities?.notAfter.getTime()).toBe(Math.min(...ends));

    const clock = new ManualClock();
    const events: Date[] = [];
    const refresh = new SecretRefresh({
      source: source('env:KAFKA_PASSWORD', ca),
      env: env(SECRET),
      intervalMs: 1000,
      maxAgeMs: 2500,
      current,
      clock,
      onChange: () => undefined,
      onProblem: () => undefined,
      onExpiring: (notAfter) => events.push(notAfter),
    });
    refresh.start();
    const poll = async (ms: number): Promise<void> => {
      const before = clock.asked.length;
      clock.advance(ms);
      await until(() => clock.asked.length > before);
    };
    await until(() => clock.waiting === 1);
    await poll(1000);
    expect(events).toEqual([]);
    await poll(Math.min(...ends) - clock.now() - 29 * 86_400_000);
    await poll(1000);
    expect(events).toEqual([current.authorities?.notAfter]);
    expect(refresh.state.notAfter).toBe(new Date(Math.min(...ends)).toISOString());
    await refresh.close();
  });
});
