import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import request from 'supertest';
import { ISSUER, signingKey, tokenSettings } from '../support/access.js';
import { brokerProcesses } from '../support/broker-process.js';
import { producers } from '../support/producers.js';
import { selfSigned } from '../support/self-signed.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const brokers = brokerProcesses();
const newDirectory = temporaryDirectories();
const openProducer = producers();

describe('the standalone broker', () => {
  it('serves HTTPS and requires tokens, configured by variables alone, and logs no secret', async () => {
    const cwd = await newDirectory();
    const [{ cert, key }, signing] = [selfSigned('broker'), signingKey('one')];
    await writeFile(join(cwd, 'tls.crt'), cert);
    await writeFile(join(cwd, 'tls.key'), key);
    await writeFile(join(cwd, 'jwks.json'), JSON.stringify({ keys: [signing.jwk] }));
    const env = {
      MMMQ_ADMIN_PORT: '0',
      SERVER_TLS_CERT_FILE: 'tls.crt',
      SERVER_TLS_KEY_FILE: 'tls.key',
      MMMQ_AUTH_TOKENS: JSON.stringify([tokenSettings('shop', ['publish:order.*'])]),
      MMMQ_AUTH_JWT_JWKS_FILE: 'jwks.json',
      MMMQ_AUTH_JWT_ISSUER: ISSUER.issuer,
      MMMQ_AUTH_JWT_AUDIENCE: ISSUER.audience,
    };
    const broker = await brokers.spawn({ cwd, env });
    const [, url = ''] = await broker.printed(/mmmq is ready on (https:\/\/\S+)/);
    const produce = async (token?: string): Promise<unknown> =>
      (await openProducer({ broker: url, ca: cert, token })).produce('order.created', 1);

    await expect(produce()).rejects.toMatchObject({ status: 401 });
    await expect(produce('secret-of-nobody')).rejects.toMatchObject({ status: 401 });
    expect(await produce('secret-of-shop')).toMatchObject({ offset: 0 });
    expect(await produce(await signing.sign({ scope: 'publish:**' }))).toMatchObject({ offset: 1 });

    const admin = request.agent(`${await broker.adminUrl()}/admin/v1`).ca(cert);
    await admin.get('/topics').expect(401);
    await admin
      .get('/topics')
      .auth(await signing.sign({ scope: 'read' }), { type: 'bearer' })
      .expect(200);

    const end = await broker.end();
    expect(end).toMatchObject({ code: 0 });
    expect(broker.output + broker.errors).toContain('mmmq is ready');
    // The random name of the directory may contain the same letters.
    expect((broker.output + broker.errors).replaceAll(cwd, '')).not.toMatch(/secret-of|eyJ|BEGIN/);
  });
});
