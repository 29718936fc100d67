import * as fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { crc32c } from '@node-rs/crc32';
import { serveBare } from '../harness/bare-http-server.js';
import { PACKAGE_DIST } from '../harness/package-dist.js';
import { programInput } from '../harness/program.js';
import type { GroupCommit } from './group-commit.js';

const { directory, isInServingThread = false } = programInput<GroupCommit>();

/* A disk that hangs stops a server that writes in its serving thread. But nothing over HTTP answers one client sooner. */
type Write = (file: number, bytes: Buffer, from: number, length: number, position: number) => unknown;
const write: Write = isInServingThread ? fs.writeSync : promisify(fs.write);

type Preallocation = typeof import('../../dist/storage/segment/preallocation.js');
const { missingZeros } = (await import(join(PACKAGE_DIST, 'storage/segment/preallocation.js'))) as Preallocation;

/** A file that is written as the broker's are: by one call that syncs, over zeros that were written ahead. */
class SyncedFile {
  end = 0;
  private size = 0;
  private readonly file: number;

  constructor(name: string) {
    const { O_CREAT, O_DSYNC, O_EXCL, O_WRONLY } = fs.constants;
    this.file = fs.openSync(join(directory, name), O_WRONLY | O_CREAT | O_EXCL | O_DSYNC);
  }

  async append(bytes: Buffer): Promise<void> {
    await write(this.file, bytes, 0, bytes.length, this.end);
    this.end += bytes.length;
    this.size = Math.max(this.size, this.end);
  }

  async allocateAhead(appendBytes: number): Promise<void> {
    const zeros = missingZeros(this.end, this.size, appendBytes);
    if (zeros === 0) return;
    await write(this.file, Buffer.alloc(zeros), 0, zeros, this.size);
    this.size += zeros;
  }
}

interface Waiting {
  readonly body: Buffer;
  readonly onStored: (offset: number) => void;
}

/** One topic's two files. Whoever comes while a pass is under way is in the next one. */
class TopicFiles {
  private readonly segment: SyncedFile;
  private readonly index: SyncedFile;
  private waiting: Waiting[] = [];
  private isPassing = false;
  private count = 0;

  constructor(topic: string) {
    this.segment = new SyncedFile(`${topic}.mmm`);
    this.index = new SyncedFile(`${topic}.idx`);
  }

  append(body: Buffer, onStored: (offset: number) => void): void {
    this.waiting.push({ body, onStored });
    if (!this.isPassing) void this.work();
  }

  private async work(): Promise<void> {
    this.isPassing = true;
    while (this.waiting.length > 0) await this.pass(this.waiting.splice(0));
    this.isPassing = false;
  }

  private async pass(taken: readonly Waiting[]): Promise<void> {
    const parts: Buffer[] = [];
    const positions = Buffer.allocUnsafe(taken.length * 8);
    let position = this.segment.end;
    for (const [index, { body }] of taken.entries()) {
      const header = Buffer.allocUnsafe(8);
      header.writeInt32BE(4 + body.length, 0);
      header.writeUInt32BE(crc32c(body), 4);
      parts.push(header, body);
      positions.writeBigInt64BE(BigInt(position), index * 8);
      position += header.length + body.length;
    }
    const entries = Buffer.concat(parts);
    await this.segment.append(entries);
    await this.index.append(positions);
    for (const { onStored } of taken) {
      onStored(this.count);
      this.count += 1;
    }
    await this.segment.allocateAhead(entries.length);
    await this.index.allocateAhead(positions.length);
  }
}

const topics = new Map<string, TopicFiles>();

function filesOf(topic: string): TopicFiles {
  const known = topics.get(topic);
  if (known !== undefined) return known;
  const files = new TopicFiles(topic);
  topics.set(topic, files);
  return files;
}

serveBare((body, answer) => {
  const { topic } = JSON.parse(body.toString()) as { readonly topic: string };
  filesOf(topic).append(body, (offset) => answer(`{"acknowledgement":"ACK","topic":"${topic}","offset":${offset}}`));
});
