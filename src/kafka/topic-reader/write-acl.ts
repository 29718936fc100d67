import { brokerError, KafkaCode, type KafkaTransport } from '../protocol/index.js';

const [ANY, TOPIC, MATCH] = [1, 2, 2];
const [ALL, WRITE] = [2, 4];
const [DENY, ALLOW] = [2, 3];

/**
 * Whether the literal, prefixed and wildcard ACLs of a topic let a principal write to it from some host. Super users
 * have no ACLs.
 * @throws {KafkaRequestError}
 */
export async function mayWrite(transport: KafkaTransport, principal: string, topic: string): Promise<boolean> {
  const { code, detail, acls } = await transport.send({
    name: 'DescribeAcls',
    key: 29,
    version: 1,
    write: (body) => body.int8(TOPIC).string(topic).int8(MATCH).string(null).string(null).int8(ANY).int8(ANY),
    read: (body) => ({
      code: body.skip(4).int16(),
      detail: body.string(),
      acls: body.array(() => {
        // The resource's type, name and pattern type.
        body.skip(1).string();
        return body
          .skip(1)
          .array(() => ({ name: body.string(), host: body.string(), operation: body.int8(), permission: body.int8() }));
      }),
    }),
  });
  if (code !== KafkaCode.NONE) throw brokerError(`list the ACLs of ${topic}`, code, detail);
  const own = acls
    .flat()
    .filter(({ name, operation }) => [principal, 'User:*'].includes(name) && [ALL, WRITE].includes(operation));
  const isDenied = own.some(({ permission, host }) => permission === DENY && host === '*');
  return !isDenied && own.some(({ permission }) => permission === ALLOW);
}
