import { pbkdf2Sync, randomBytes } from 'node:crypto';
import {
  AclOperations,
  AclPermissionTypes,
  alterUserScramCredentialsV0,
  ResourcePatternTypes,
  ResourceTypes,
  ScramMechanisms,
  type Acl,
  type AclOperationLabel,
  type AclTarget,
} from '@platformatic/kafka';
import { eventually } from './eventually.js';
import type { KafkaAdministration } from './kafka-administration.js';
import type { Credentials } from './kafka-security.js';

const ITERATIONS = 4_096;
const PROPAGATION_TIMEOUT_MS = 20_000;
/** The fixed name of the CLUSTER resource. */
const CLUSTER = 'kafka-cluster';

/** The target of an ACL: a topic, a group, a transactional id, all of one kind with a prefix, or the cluster. */
export type Resource =
  | (({ readonly topic: string } | { readonly group: string } | { readonly transactionalId: string }) & {
      readonly isPrefix?: true;
    })
  | 'cluster';

/**
 * Manages the users and ACLs of a secure cluster. Each method resolves once the change applies on every running node.
 */
export class KafkaUsers {
  private readonly passwords = new Map<string, string>();

  constructor(
    private readonly administration: KafkaAdministration,
    private readonly canConnect: (credentials: Credentials, nodeId: number) => Promise<boolean>,
  ) {}

  /**
   * Sets a user's password, creating the user if needed. Existing connections stay open. Users are never removed,
   * because a 4.3.1 node restarted after a removal has been seen to reject the remaining users.
   */
  async setPassword(username: string, password: string): Promise<void> {
    await this.upsert(username, password, 512);
    this.passwords.set(username, password);
    await this.waitUntilUsersLoaded();
  }

  /** Sets a SCRAM-SHA-256 password without waiting. It applies on a node before any later ACL does. */
  async setSha256Password(username: string, password: string): Promise<void> {
    await this.upsert(username, password, 256);
  }

  /** Waits until every user can authenticate. A restarted node may be ready before it has loaded them. */
  async waitUntilUsersLoaded(): Promise<void> {
    for (const [username, password] of this.passwords) {
      await this.waitOnEveryNode(`${username} can authenticate`, (nodeId) =>
        this.canConnect({ username, password }, nodeId),
      );
    }
  }

  /** Grants operations to a user. A producer needs only `['DESCRIBE', 'DESCRIBE_CONFIGS', 'WRITE']` on its topic. */
  async allow(username: string, operations: readonly AclOperationLabel[], resource: Resource): Promise<void> {
    const acls = aclsOf(username, operations, resource);
    await this.administration.administer((admin) => admin.createAcls({ creations: acls }));
    await this.waitOnEveryNode(
      `${username} is allowed ${operations.join(', ')}`,
      async (nodeId) => (await this.countApplied(acls, nodeId)) === acls.length,
    );
  }

  /** Revokes permissions, including on open connections. */
  async revoke(username: string, operations: readonly AclOperationLabel[], resource: Resource): Promise<void> {
    const acls = aclsOf(username, operations, resource);
    await this.administration.administer((admin) => admin.deleteAcls({ filters: acls }));
    await this.waitOnEveryNode(
      `${username} is not allowed ${operations.join(', ')}`,
      async (nodeId) => (await this.countApplied(acls, nodeId)) === 0,
    );
  }

  private async upsert(name: string, password: string, bits: 256 | 512): Promise<void> {
    const salt = randomBytes(32);
    const saltedPassword = pbkdf2Sync(password, salt, ITERATIONS, bits / 8, `sha${bits}`);
    const mechanism = ScramMechanisms[`SCRAM_SHA_${bits}`];
    const upsertion = { name, mechanism, iterations: ITERATIONS, salt, saltedPassword };
    await this.administration.administerConnection((connection) =>
      alterUserScramCredentialsV0.api.async(connection, [], [upsertion]),
    );
  }

  private async waitOnEveryNode(what: string, condition: (nodeId: number) => Promise<boolean>): Promise<void> {
    for (const nodeId of this.administration.runningNodeIds) {
      await eventually(`${what} on node ${nodeId}`, () => condition(nodeId), PROPAGATION_TIMEOUT_MS);
    }
  }

  /** Counts how many of the ACLs the node has applied. */
  private async countApplied(acls: readonly Acl[], nodeId: number): Promise<number> {
    return await this.administration.administer(async (admin) => {
      let count = 0;
      for (const filter of acls) count += (await admin.describeAcls({ filter })).length;
      return count;
    }, nodeId);
  }
}

function aclsOf(username: string, operations: readonly AclOperationLabel[], resource: Resource): Acl[] {
  return operations.map((operation) => ({
    ...targetOf(resource),
    principal: `User:${username}`,
    host: '*',
    operation: AclOperations[operation],
    permissionType: AclPermissionTypes.ALLOW,
  }));
}

function targetOf(resource: Resource): AclTarget {
  const isPrefix = resource !== 'cluster' && resource.isPrefix;
  const resourcePatternType = isPrefix ? ResourcePatternTypes.PREFIXED : ResourcePatternTypes.LITERAL;
  if (resource === 'cluster')
    return { resourceType: ResourceTypes.CLUSTER, resourceName: CLUSTER, resourcePatternType };
  if ('transactionalId' in resource)
    return {
      resourceType: ResourceTypes.TRANSACTIONAL_ID,
      resourceName: resource.transactionalId,
      resourcePatternType,
    };
  return 'topic' in resource
    ? { resourceType: ResourceTypes.TOPIC, resourceName: resource.topic, resourcePatternType }
    : { resourceType: ResourceTypes.GROUP, resourceName: resource.group, resourcePatternType };
}
