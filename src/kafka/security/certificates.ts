import { createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto';
import type { SecretReference } from './secret-reference.js';
import { readLine, readText } from './secret-text.js';
import { SecretUnavailableError } from './secret-unavailable.error.js';
import type { SecurityCredentials } from './security-credentials.js';
import type { TlsSecrets, Validity } from './security-material.js';

const MAX_PEM_BYTES = 1024 * 1024;
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[\s\S]*?-----END CERTIFICATE-----/g;
const PRIVATE_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY-----/;

interface Certificates {
  readonly pem: string;
  readonly parsed: readonly X509Certificate[];
}

/**
 * Reads the CA certificates, and the client's certificate and key.
 * @throws {SecretUnavailableError}
 */
export async function readTlsSecrets(
  { ca, cert, key, keyPassword }: SecurityCredentials,
  env: NodeJS.ProcessEnv,
): Promise<{ readonly secrets: TlsSecrets; readonly validity: Validity | undefined }> {
  const authorities = ca && (await readAuthorities('ca', ca, env));
  const trust = authorities === undefined ? {} : { ca: authorities.pem };
  if (cert === undefined || key === undefined)
    return { secrets: trust, validity: authorities && validityOf(authorities.parsed) };
  // One file may hold both the key and the chain.
  const chain = certificatesIn('cert', cert, await readText('cert', cert, MAX_PEM_BYTES, env));
  const privateKey = await readKey(key, keyPassword, env);
  if (chain[0]?.checkPrivateKey(privateKey) !== true)
    throw new SecretUnavailableError('key', key, `does not belong to the first certificate at ${cert}`);
  return {
    secrets: { ...trust, cert: chain.join(''), key: String(privateKey.export({ type: 'pkcs8', format: 'pem' })) },
    validity: validityOf([...(authorities?.parsed ?? []), ...chain]),
  };
}

/** @throws {SecretUnavailableError} */
export async function readAuthorities(
  secret: string,
  reference: SecretReference,
  env: NodeJS.ProcessEnv,
): Promise<Certificates> {
  const pem = await readText(secret, reference, MAX_PEM_BYTES, env);
  if (PRIVATE_KEY.test(pem))
    throw new SecretUnavailableError(secret, reference, 'must contain only certificates, but contains a private key');
  return { pem, parsed: certificatesIn(secret, reference, pem) };
}

async function readKey(
  reference: SecretReference,
  password: SecretReference | undefined,
  env: NodeJS.ProcessEnv,
): Promise<KeyObject> {
  const key = await readText('key', reference, MAX_PEM_BYTES, env);
  const passphrase = password === undefined ? '' : await readLine('keyPassword', password, env);
  try {
    return createPrivateKey({ key, passphrase });
  } catch {
    // No cause: it could leak secret bytes into a log.
    throw new SecretUnavailableError('key', reference, 'must be a PEM private key, with its keyPassword if encrypted');
  }
}

function certificatesIn(secret: string, reference: SecretReference, pem: string): readonly X509Certificate[] {
  const found = pem.match(CERTIFICATE) ?? [];
  if (found.length === 0)
    throw new SecretUnavailableError(secret, reference, 'must contain at least one PEM certificate');
  try {
    return found.map((text) => new X509Certificate(text));
  } catch (error) {
    throw new SecretUnavailableError(secret, reference, 'must contain valid certificates', { cause: error });
  }
}

/** Returns the period in which all certificates are valid. Connections may fail after it. */
function validityOf(certificates: readonly X509Certificate[]): Validity {
  const times = (name: 'validFrom' | 'validTo'): number[] =>
    certificates.map((certificate) => Date.parse(certificate[name]));
  return { notBefore: new Date(Math.max(...times('validFrom'))), notAfter: new Date(Math.min(...times('validTo'))) };
}
