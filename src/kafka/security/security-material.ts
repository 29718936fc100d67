import { createHmac, randomBytes } from 'node:crypto';
import type { ConnectionOptions } from 'node:tls';
import { inspect } from 'node:util';
import type { SaslCredentials } from '../protocol/index.js';
import type { SecurityProfile } from './security-profile.js';

export interface SaslSecrets {
  readonly credentials: SaslCredentials;
  /** The secrets whose change requires a new generation. */
  readonly identity: readonly (string | undefined)[];
}

/** In PEM format. */
export interface TlsSecrets {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** Client TLS options. The broker's host name and CA are always verified. */
export type KafkaTlsOptions = TlsSecrets &
  Pick<ConnectionOptions, 'minVersion'> & { readonly rejectUnauthorized: true };

/** Period in which all CA and client certificates are valid. */
export interface Validity {
  readonly notBefore: Date;
  readonly notAfter: Date;
}

/**
 * Per-process HMAC key, so that a generation id cannot be used to guess passwords. The same secrets have different ids
 * in different processes.
 */
const DIGEST_KEY = randomBytes(32);

/** Immutable snapshot of the secrets. Serializing or inspecting it reveals no secret. */
export class SecurityMaterial {
  /** Identifies this snapshot without revealing it: 16 hexadecimal digits. */
  readonly generation: string;
  readonly #sasl: SaslCredentials | undefined;
  readonly #tls: TlsSecrets | undefined;

  constructor(
    readonly profile: SecurityProfile,
    { sasl, tls }: { readonly sasl?: SaslSecrets | undefined; readonly tls?: TlsSecrets },
    /** Validity of the configured certificates; undefined if there are none. */
    readonly authorities: Validity | undefined,
  ) {
    this.generation = createHmac('sha256', DIGEST_KEY)
      .update(JSON.stringify([profile, sasl?.identity, tls]))
      .digest('hex')
      .slice(0, 16);
    this.#sasl = sasl?.credentials;
    this.#tls = tls;
  }

  /** Only for the connecting client. Undefined without SASL. */
  get sasl(): SaslCredentials | undefined {
    return this.#sasl;
  }

  /** Only for the connecting client. Undefined without TLS. */
  get tls(): KafkaTlsOptions | undefined {
    return this.#tls && { rejectUnauthorized: true, minVersion: 'TLSv1.2', ...this.#tls };
  }

  toJSON(): Readonly<Record<string, unknown>> {
    return {
      profile: this.profile,
      generation: this.generation,
      authoritiesNotAfter: this.authorities?.notAfter.toISOString() ?? null,
    };
  }

  toString(): string {
    return `secrets of generation ${this.generation}`;
  }

  [inspect.custom](): string {
    return this.toString();
  }
}
