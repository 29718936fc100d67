import { checkedProvider, MAX_TOKEN_BYTES } from './access-token.js';
import { readAuthorities, readTlsSecrets } from './certificates.js';
import { readLine } from './secret-text.js';
import type { SecurityCredentials } from './security-credentials.js';
import { SecurityMaterial, type SaslSecrets } from './security-material.js';
import { SASL_MECHANISMS, SecurityProfile } from './security-profile.js';
import { TokenEndpoint } from './token-endpoint.js';

/** Secret references from the validated settings. */
export interface SecuritySource {
  readonly securityProfile: SecurityProfile;
  readonly credentials: SecurityCredentials | undefined;
}

/**
 * Reads the current secrets. Requests no token.
 * @throws {SecretUnavailableError} if one is missing, empty, unreadable, too large or malformed. The error names the
 *   reference, never the value.
 */
export async function resolveSecurity(
  { securityProfile, credentials = {} }: SecuritySource,
  env: NodeJS.ProcessEnv = process.env,
): Promise<SecurityMaterial> {
  if (securityProfile === SecurityProfile.LOCAL_PLAINTEXT) return new SecurityMaterial(securityProfile, {}, undefined);
  const sasl = await readSaslSecrets(securityProfile, credentials, env);
  const { secrets: tls, validity } = await readTlsSecrets(credentials, env);
  return new SecurityMaterial(securityProfile, { sasl, tls }, validity);
}

async function readSaslSecrets(
  profile: SecurityProfile,
  credentials: SecurityCredentials,
  env: NodeJS.ProcessEnv,
): Promise<SaslSecrets | undefined> {
  const mechanism = SASL_MECHANISMS[profile];
  if (mechanism === undefined) return undefined;
  if (mechanism === 'OAUTHBEARER') return readBearerSecrets(credentials, env);
  const username = await readLine('username', validated(credentials.username), env);
  const password = await readLine('password', validated(credentials.password), env);
  return { credentials: { mechanism, username, password }, identity: [username, password] };
}

/** A token is no part of the identity: it changes often, and a change needs no new generation. */
async function readBearerSecrets(credentials: SecurityCredentials, env: NodeJS.ProcessEnv): Promise<SaslSecrets> {
  const { token, tokenEndpoint, tokenEndpointCa, scope, extensions = {} } = credentials;
  const bearer = { mechanism: 'OAUTHBEARER', extensions } as const;
  if (typeof token === 'function') return { credentials: { ...bearer, token: checkedProvider(token) }, identity: [] };
  if (token !== undefined) {
    const read = (): Promise<string> => readLine('token', token, env, MAX_TOKEN_BYTES);
    // A missing token fails startup, like any other missing secret.
    await read();
    return { credentials: { ...bearer, token: checkedProvider(read) }, identity: [] };
  }
  const clientId = await readLine('clientId', validated(credentials.clientId), env);
  const clientSecret = await readLine('clientSecret', validated(credentials.clientSecret), env);
  const ca = tokenEndpointCa && (await readAuthorities('tokenEndpointCa', tokenEndpointCa, env)).pem;
  const endpoint = new TokenEndpoint({ url: validated(tokenEndpoint), clientId, clientSecret, scope, ca });
  return { credentials: { ...bearer, token: () => endpoint.token() }, identity: [clientId, clientSecret, ca] };
}

function validated<T>(credential: T | undefined): T {
  if (credential === undefined) throw new Error('a credential that the security profile requires is missing');
  return credential;
}
