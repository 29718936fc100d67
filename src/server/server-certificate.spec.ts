import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { recordingLogger } from '../../test/support/disk-queue.js';
import { ManualClock } from '../../test/support/manual-clock.js';
import { describeOnPosix } from '../../test/support/posix.js';
import { producers } from '../../test/support/producers.js';
import { selfSigned } from '../../test/support/self-signed.js';
import { temporaryDirectories } from '../../test/support/temporary-directory.js';
import { CHECK_INTERVAL_MS, ServerCertificate } from './server-certificate.js';

const newDirectory = temporaryDirectories();
const openProducer = producers();
const [first, second] = [selfSigned('first'), selfSigned('second')];
const otherType = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
const { logger, log } = recordingLogger();

let dir: string;
let clock: ManualClock;
let files: { certFile: string; keyFile: string };
const servers: Server[] = [];

/** Replaces the pair as Kubernetes does: the files are links into a directory whose link is swapped. */
async function mount({ cert, key }: { cert: string; key: string }): Promise<void> {
  const version = join(dir, crypto.randomUUID());
  await mkdir(version);
  await writeFile(join(version, 'tls.crt'), cert);
  await writeFile(join(version, 'tls.key'), key);
  await symlink(version, join(dir, '..data_tmp'));
  await rename(join(dir, '..data_tmp'), join(dir, '..data'));
}

async function serve(certificate: ServerCertificate): Promise<Server> {
  const server = createServer(certificate.options, (_request, response) => response.writeHead(400).end());
  servers.push(server);
  certificate.keepCurrent(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}

/** What a new producer finds if it trusts only this certificate. */
async function checkWith(ca: string, server: Server): Promise<string> {
  const producer = await openProducer({ broker: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, ca });
  const check = await producer.checkBroker(new AbortController().signal);
  await producer.close();
  return check.kind === 'away' ? check.reason : check.kind;
}

beforeEach(async () => {
  Logger.overrideLogger(logger);
  log.length = 0;
  clock = new ManualClock();
  dir = await newDirectory();
  files = { certFile: join(dir, 'tls.crt'), keyFile: join(dir, 'tls.key') };
  await mount(first);
  for (const name of ['tls.crt', 'tls.key']) await symlink(join('..data', name), join(dir, name));
});
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => once(server.close(), 'close')));
});

describeOnPosix('the server certificate', () => {
  it('is replaced on every port after a symlink swap, and after a write in place', async () => {
    const certificate = new ServerCertificate(files, clock);
    const ports = [await serve(certificate), await serve(certificate)];
    for (const server of ports) expect(await checkWith(second.cert, server)).toContain('certificate is not trusted');
    await mount(second);
    await clock.advance(CHECK_INTERVAL_MS);
    for (const server of ports) expect(await checkWith(second.cert, server)).toBe('taking');
    await writeFile(files.certFile, first.cert);
    await writeFile(files.keyFile, first.key);
    await clock.advance(CHECK_INTERVAL_MS);
    for (const server of ports) expect(await checkWith(first.cert, server)).toBe('taking');
    expect(log).toEqual(Array(2).fill(expect.stringContaining('loaded a new TLS certificate')));
  });

  it.each<[string, () => Promise<void>, string]>([
    ['the key of another certificate', () => mount({ ...second, key: first.key }), 'is not the key of'],
    ['a key of another type', () => mount({ ...second, key: otherType }), 'is not the key of'],
    ['half a key', () => mount({ ...second, key: second.key.slice(0, 90) }), 'is not a PEM private key'],
    ['swapped files', () => mount({ cert: second.key, key: second.cert }), 'is not a PEM certificate'],
    ['missing files', () => rm(join(dir, '..data')), 'does not exist'],
  ])('is kept, and a start fails, with %s', async (_what, damage, reason) => {
    const server = await serve(new ServerCertificate(files, clock));
    await damage();
    for (let check = 0; check < 3; check += 1) await clock.advance(CHECK_INTERVAL_MS);
    expect(await checkWith(first.cert, server)).toBe('taking');
    expect(log).toEqual([expect.stringMatching(`^error: .*${reason}.*the previous certificate stays in use`)]);
    // The random name of the directory may contain the same letters.
    expect(log.join().replaceAll(dir, '')).not.toMatch(/BEGIN|MIG/);
    expect(() => new ServerCertificate(files, clock)).toThrow(reason);

    await mount(second);
    await clock.advance(CHECK_INTERVAL_MS);
    expect(await checkWith(second.cert, server)).toBe('taking');
  });
});
