import type { Command } from 'commander';
import { type FileSystem, realPathOf } from '../common/file-system/index.js';
import { QUEUES_LOG } from '../core/index.js';
import { DataDirectory } from '../engines/file/offline/index.js';
import { CommandError, tokenOf, type Surroundings } from './admin/index.js';
import { formatLines } from './format-lines.js';

/** An owner that is closing finishes its own erasure first. */
const LOCK_WAIT_MS = 10_000;

interface Options {
  readonly url?: string;
  readonly tokenFile?: string;
}

export function addEraseCommand(program: Command, { fileSystem, terminal, shell }: Surroundings): void {
  program
    .command('erase')
    .description('take the data of removed jobs off the disk now; the application may be running')
    .argument('[dir]', 'the data directory')
    .option('--url <url>', "a broker's publish port, instead of a directory")
    .option('--token-file <file>', "a file that holds the broker's token (default: MMMQ_TOKEN or MMMQ_TOKEN_FILE)")
    .action(async (dir: string | undefined, options: Options) => {
      const { url } = options;
      if ((dir === undefined) === (url === undefined))
        throw new CommandError('name the job queues with either a data directory or --url');
      if (url !== undefined && !/^https?:$/.test(URL.parse(url)?.protocol ?? ''))
        throw new CommandError('--url must be an http or https URL, such as http://localhost:8080');
      const where = url === undefined ? realPathOf(dir as string) : new URL(url).origin;
      // Opening the queues would create them.
      if (url === undefined && !(await hasQueues(fileSystem, where)))
        return void (await terminal.print(formatLines([`${where} has no job queues, so there is nothing to erase.`])));
      const { eraseRemovedJobs } = await import('../queues/erase/index.js');
      await eraseRemovedJobs(
        url === undefined
          ? { dir: where, lockWaitMs: LOCK_WAIT_MS }
          : { url: [url], token: await tokenOf(options, shell) },
      );
      await terminal.print(
        formatLines([`Erased the data of removed jobs from ${where}. Earlier backups still hold it.`]),
      );
    });
}

function hasQueues(fileSystem: FileSystem, dir: string): Promise<boolean> {
  return DataDirectory.readLive(fileSystem, dir, async (data) => (await data.list()).topics.includes(QUEUES_LOG));
}
