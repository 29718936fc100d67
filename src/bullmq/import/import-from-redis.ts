import { ErrorCode, errorMessage, MmmqError } from '../../core/index.js';
import { connectionSettings } from '../connection.options.js';
import { Session } from '../session.js';
import { type ImportObserver, QueueImport, type QueueReport } from './queue-import.js';
import { RedisSource } from './redis.source.js';

export interface ImportOptions extends ImportObserver {
  readonly redisUrl: string;
  readonly prefix: string;
  /** Empty for all queues of the prefix. */
  readonly names: readonly string[];
  /** As for `mmmqConnection`. */
  readonly connection: object;
  /** Ends the import for good, unless it has problems. */
  readonly isLast: boolean;
}

export async function importFromRedis(options: ImportOptions): Promise<QueueReport[]> {
  const settings = connectionSettings(options.connection, 'the target of the import');
  const source = await RedisSource.connect(options.redisUrl, options.prefix);
  let session: Session | undefined;
  try {
    const names = chosen(options, await source.queueNames());
    session = new Session(settings, { queue: `${options.prefix}:${names[0]}`, name: '', isWorker: false });
    const copy = new QueueImport(source, session.call, options);
    const reports = await copy.run(names);
    if (options.isLast && reports.every(({ problems }) => problems.length === 0)) await copy.end(names);
    return reports;
  } catch (error) {
    if (error instanceof MmmqError) throw error;
    throw new MmmqError(ErrorCode.IO, `the import stopped: ${errorMessage(error)}; run it again to continue`);
  } finally {
    source.close();
    await session?.close();
  }
}

function chosen({ names, prefix }: ImportOptions, found: readonly string[]): readonly string[] {
  const unknown = names.find((name) => !found.includes(name));
  if (found.length > 0 && unknown === undefined) return names.length > 0 ? [...new Set(names)] : found;
  throw new MmmqError(
    ErrorCode.INVALID_VALUE,
    found.length === 0
      ? `Redis has no queue with the prefix "${prefix}"; check --prefix and the database in the URL`
      : `Redis has no queue "${unknown}"; it has ${found.slice(0, 20).join(', ')}`,
  );
}
