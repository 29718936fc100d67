import { join } from 'node:path';
import type { KafkaTransport } from '../../../dist/kafka/protocol/index.js';
import { PACKAGE_DIST } from '../../harness/package-dist.js';

type Protocol = typeof import('../../../dist/kafka/protocol/index.js');

export const { encodeBatch, encodeRecord, PlatformaticKafkaProtocol } = (await import(
  join(PACKAGE_DIST, 'kafka/protocol/index.js')
)) as Protocol;

/** The connections that the consumer also uses. */
export function openTransport(port: number): Promise<KafkaTransport> {
  const timeouts = { connectTimeoutMs: 30_000, requestTimeoutMs: 30_000 };
  return PlatformaticKafkaProtocol.open({
    bootstrapServers: [{ host: '127.0.0.1', port }],
    clientId: 'bench',
    ...timeouts,
  });
}
