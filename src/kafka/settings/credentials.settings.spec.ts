import { describe, expect, it } from '@jest/globals';
import { SecurityProfile } from '../security/index.js';
import { credentialsOf } from './credentials.settings.js';

const { MTLS, SASL_SSL_OAUTHBEARER: OAUTH, SASL_SSL_PLAIN: PLAIN, TLS_SERVER_AUTH } = SecurityProfile;
const PASSWORD = { username: 'env:U', password: 'env:P' } as const;
const CERTIFICATE = { cert: 'env:C', key: 'env:K' } as const;
const CLIENT = { tokenEndpoint: 'https://login.example/token', clientId: 'env:I', clientSecret: 'env:S' } as const;

describe('credentials', () => {
  it.each<[SecurityProfile, object | undefined]>([
    [TLS_SERVER_AUTH, undefined],
    [TLS_SERVER_AUTH, { ca: 'env:CA' }],
    [MTLS, { ...CERTIFICATE, keyPassword: 'env:P' }],
    [PLAIN, { ...PASSWORD, ...CERTIFICATE }],
    [OAUTH, { token: 'file:/run/token', extensions: { logicalCluster: 'lkc-1' } }],
    [OAUTH, { token: () => 't' }],
    [OAUTH, { ...CLIENT, scope: 'a b' }],
    [OAUTH, { ...CLIENT, tokenEndpoint: 'http://[::1]:8080/token' }],
  ])('of %s are accepted: %j', (profile, credentials) => {
    expect(credentialsOf(credentials, profile)).toEqual(credentials);
  });

  it.each<[SecurityProfile, unknown, string]>([
    [TLS_SERVER_AUTH, PASSWORD, 'credentials.username'],
    [TLS_SERVER_AUTH, null, 'must be an object'],
    [MTLS, undefined, 'which needs { cert, key }'],
    [MTLS, { cert: 'env:C' }, 'credentials.key of Kafka: is required'],
    [MTLS, { ...CERTIFICATE, key: 'hunter2' }, 'credentials.key of Kafka: must be a reference'],
    [PLAIN, { ...PASSWORD, cert: 'env:C' }, 'credentials.key of Kafka: is required with credentials.cert'],
    [PLAIN, { ...PASSWORD, key: 'env:K' }, 'credentials.cert of Kafka: is required with credentials.key'],
    [OAUTH, {}, 'which needs { tokenEndpoint, clientId, clientSecret }, or { token }'],
    [OAUTH, { token: 'hunter2' }, 'credentials.token of Kafka: must be a reference'],
    [OAUTH, { ...CLIENT, token: 'env:T' }, 'credentials.tokenEndpoint'],
    [OAUTH, { ...CLIENT, tokenEndpoint: 'http://login.example/token' }, 'must be an https URL'],
    [OAUTH, { ...CLIENT, tokenEndpoint: 'https://a:hunter2@login.example/' }, 'must be an https URL'],
    [OAUTH, { ...CLIENT, scope: ['a'] }, 'must be a string of scopes'],
    [OAUTH, { ...CLIENT, extensions: { auth: 'hunter2' } }, 'must map names'],
    [OAUTH, { ...CLIENT, extensions: { a: 'b\u0001c=d' } }, 'must map names'],
  ])('of %s are rejected without their values: %j', (profile, credentials, message) => {
    const check = (): unknown => credentialsOf(credentials as object, profile);
    expect(check).toThrow(message);
    expect(check).not.toThrow('hunter2');
  });
});
