import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CertificateAuthority, type Certificate, type CertificateOptions } from './certificate-authority.js';
import type { ClientOptions } from './kafka-administration.js';

/** SASL credentials. */
export interface Credentials {
  readonly username: string;
  readonly password: string;
}

export interface ClientCertificateOptions extends CertificateOptions {
  /** The issuer. Default: the cluster's own CA. */
  readonly authority?: CertificateAuthority;
}

/**
 * The security setup of a cluster. Clients use TLS and SCRAM-SHA-512 and are subject to ACLs. Nodes, controllers and
 * the administrator authenticate with certificates from a separate CA, so changes to client certificates or users do
 * not affect them.
 */
export class KafkaSecurity {
  private constructor(
    private readonly directory: string,
    /** The CA that issues the client listener's certificates. Clients must trust it. */
    readonly authority: CertificateAuthority,
    private readonly internal: CertificateAuthority,
    private readonly administratorCertificate: Certificate,
    /** Credentials of the super user `admin`. */
    readonly admin: Credentials,
  ) {}

  static async create(directory: string): Promise<KafkaSecurity> {
    const [authority, internal] = [
      await CertificateAuthority.create(directory),
      await CertificateAuthority.create(directory),
    ];
    const admin = { username: 'admin', password: randomBytes(12).toString('hex') };
    await writeFile(join(directory, 'ca.crt'), authority.certificate);
    await writeFile(join(directory, 'internal-ca.crt'), internal.certificate);
    await writeFile(join(directory, 'administrator.pem'), await internal.keyStore());
    return new KafkaSecurity(directory, authority, internal, await internal.issue(), admin);
  }

  /** Path of the certificate of `authority`. */
  get caFile(): string {
    return join(this.directory, 'ca.crt');
  }

  /** Creates another CA, which nothing trusts yet. */
  async createAuthority(): Promise<CertificateAuthority> {
    return await CertificateAuthority.create(this.directory);
  }

  /** Returns a client's SASL and TLS options. */
  clientOptions(credentials: Credentials): Pick<ClientOptions, 'sasl' | 'tls'> {
    return { sasl: { mechanism: 'SCRAM-SHA-512', ...credentials }, tls: { ca: this.authority.certificate } };
  }

  /** The administrator's TLS options for the internal listener. */
  get administratorOptions(): Pick<ClientOptions, 'tls'> {
    const { key, certificate } = this.administratorCertificate;
    return { tls: { ca: this.internal.certificate, key, cert: certificate } };
  }

  /** The same for a Java client. */
  get administratorProperties(): Record<string, string> {
    return {
      'security.protocol': 'SSL',
      ...pem('', join(this.directory, 'administrator.pem'), join(this.directory, 'internal-ca.crt')),
    };
  }

  /** Writes new key stores for a node. */
  async createKeyStores(nodeId: number): Promise<void> {
    await writeFile(this.file('internal', nodeId), await this.internal.keyStore(), { mode: 0o600 });
    await this.replaceCertificate(nodeId);
  }

  /** Replaces the key store of a node's client listener. */
  async replaceCertificate(
    nodeId: number,
    { authority = this.authority, ...options }: ClientCertificateOptions = {},
  ): Promise<void> {
    await writeFile(this.file('clients', nodeId), await authority.keyStore(options), { mode: 0o600 });
  }

  /** @param tlsListeners further listeners that use the client listener's certificates */
  nodeProperties(nodeId: number, tlsListeners: readonly string[]): Record<string, string> {
    const stores = ['clients', ...tlsListeners].flatMap((name) =>
      Object.entries(pem(`listener.name.${name.toLowerCase()}.`, this.file('clients', nodeId), this.caFile)),
    );
    return {
      'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
      'listener.name.clients.scram-sha-512.sasl.jaas.config':
        'org.apache.kafka.common.security.scram.ScramLoginModule required;',
      ...pem('', this.file('internal', nodeId), join(this.directory, 'internal-ca.crt')),
      ...Object.fromEntries(stores),
      'listener.name.internal.ssl.client.auth': 'required',
      'listener.name.controller.ssl.client.auth': 'required',
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': `User:${this.admin.username};User:CN=kafka`,
    };
  }

  private file(listener: 'clients' | 'internal', nodeId: number): string {
    return join(this.directory, `node-${nodeId}-${listener}.pem`);
  }
}

function pem(prefix: string, keyStore: string, trustStore: string): Record<string, string> {
  return {
    [`${prefix}ssl.keystore.type`]: 'PEM',
    [`${prefix}ssl.keystore.location`]: keyStore,
    [`${prefix}ssl.truststore.type`]: 'PEM',
    [`${prefix}ssl.truststore.location`]: trustStore,
  };
}
