import { createHash, generateKeyPairSync } from 'node:crypto';
import { SignJWT, type JWK, type JWTPayload } from 'jose';
import type { TokenSettings } from '../../src/broker/settings/index.js';

export const ISSUER = { issuer: 'https://login.example.com/', audience: 'mmmq' };

/** The settings that accept `secret-of-<name>`. */
export function tokenSettings(name: string, scopes: readonly string[], rate?: TokenSettings['rate']): TokenSettings {
  return { name, sha256: createHash('sha256').update(`secret-of-${name}`).digest('hex'), scopes, rate };
}

export interface SigningKey {
  readonly jwk: JWK;
  /** A JWT for {@link ISSUER} that lasts for decades, unless the claims say otherwise. */
  sign(claims?: JWTPayload): Promise<string>;
}

export function signingKey(kid?: string): SigningKey {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return {
    jwk: { ...publicKey.export({ format: 'jwk' }), kid },
    sign: (claims) =>
      new SignJWT({ iss: ISSUER.issuer, aud: ISSUER.audience, sub: 'shop', exp: 4_000_000_000, ...claims })
        .setProtectedHeader({ alg: 'ES256', kid })
        .sign(privateKey),
  };
}
