import { generateKeyPairSync, sign, type KeyObject } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ProvisioningOptions } from '../../src/kafka/settings/index.js';
import type { ProvisionedTopic, ProvisioningDocument } from '../../src/kafka/topology/provisioning.document.js';

export interface KeyPair {
  readonly publicKey: KeyObject;
  readonly privateKey: KeyObject;
}

export const KEYS = {
  RSA: generateKeyPairSync('rsa', { modulusLength: 2048 }),
  EC: generateKeyPairSync('ec', { namedCurve: 'prime256v1' }),
  Ed25519: generateKeyPairSync('ed25519'),
} as const satisfies Record<string, KeyPair>;

/** Builds provisioning data that matches `describedTopic`. */
export function provisionedTopic(topic: string, more: Partial<ProvisionedTopic> = {}): ProvisionedTopic {
  return {
    topic,
    topicId: 'AAAAAAAAAAAAAAAAAAAAAA',
    partitions: 2,
    replicationFactor: 3,
    settings: {
      'cleanup.policy': 'delete',
      'retention.ms': 604_800_000,
      'retention.bytes': '-1',
      'max.message.bytes': 1_048_588,
      'min.insync.replicas': '2',
      'unclean.leader.election.enable': false,
    },
    ...more,
  };
}

/** Builds evidence for a correctly configured cluster, issued an hour ago and valid for one day. */
export function provisioningDocument(
  nowMs: number,
  topics: readonly ProvisionedTopic[],
  clusterId = 'cluster-1',
): ProvisioningDocument {
  return {
    version: 1,
    environment: 'production',
    clusterId,
    issuer: 'pipelines/kafka#41',
    generatedAt: new Date(nowMs - 3_600_000).toISOString(),
    expiresAt: new Date(nowMs + 23 * 3_600_000).toISOString(),
    releaseAssertionSha256: 'a'.repeat(64),
    brokers: {
      'auto.create.topics.enable': false,
      'unclean.leader.election.enable': 'false',
      'replica.lag.time.max.ms': 30_000,
      'socket.request.max.bytes': '104857600',
    },
    rights: {
      policySha256: 'b'.repeat(64),
      probes: { write: 'allowed', writeElsewhere: 'denied', create: 'denied', alter: 'denied', delete: 'denied' },
    },
    topics,
  };
}

/** Writes evidence as a pipeline would: the file, its detached signature and the public key. */
export class SignedProvisioning {
  readonly options: ProvisioningOptions;

  constructor(
    readonly directory: string,
    private readonly keys: KeyPair = KEYS.EC,
  ) {
    this.options = { file: this.reference('provisioning.json'), publicKey: this.reference('provisioning.pem') };
  }

  /** @param encoding writes the signature as raw bytes or as base64 */
  async write(document: unknown, encoding: 'binary' | 'base64' = 'binary'): Promise<void> {
    const bytes = Buffer.from(typeof document === 'string' ? document : JSON.stringify(document, undefined, 2));
    const { publicKey, privateKey } = this.keys;
    const signature = sign(privateKey.asymmetricKeyType === 'ed25519' ? null : 'sha256', bytes, privateKey);
    await this.put('provisioning.json', bytes);
    await this.put('provisioning.json.sig', encoding === 'binary' ? signature : `${signature.toString('base64')}\n`);
    await this.put('provisioning.pem', publicKey.export({ type: 'spki', format: 'pem' }));
  }

  async put(name: string, content: string | Buffer): Promise<void> {
    await writeFile(join(this.directory, name), content);
  }

  private reference(name: string): `file:/${string}` {
    return `file:${join(this.directory, name)}` as `file:/${string}`;
  }
}
