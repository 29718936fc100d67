import * as fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PACKAGE_DIST } from '../harness/package-dist.js';

type Preallocation = typeof import('../../dist/engines/file/segment/preallocation.js');
const { missingZeros, zeros } = (await import(
  join(PACKAGE_DIST, 'engines/file/segment/preallocation.js')
)) as Preallocation;

/** A file written like the broker's: O_DSYNC writes over preallocated zeros. */
export class SyncedFile {
  end = 0;
  private size = 0;
  private readonly file: number;
  private readonly write: (file: number, bytes: Buffer, from: number, length: number, position: number) => unknown;

  /** @param writesInline gives a single client the lowest latency, but a hung disk blocks the whole server */
  constructor(path: string, writesInline: boolean) {
    this.write = writesInline ? fs.writeSync : promisify(fs.write);
    const { O_CREAT, O_DSYNC, O_EXCL, O_WRONLY } = fs.constants;
    this.file = fs.openSync(path, O_WRONLY | O_CREAT | O_EXCL | O_DSYNC);
  }

  async append(bytes: Buffer): Promise<void> {
    await this.write(this.file, bytes, 0, bytes.length, this.end);
    this.end += bytes.length;
    this.size = Math.max(this.size, this.end);
  }

  async preallocate(appendBytes: number): Promise<void> {
    const missing = missingZeros(this.end, this.size, appendBytes);
    if (missing === 0) return;
    await this.write(this.file, zeros(missing), 0, missing, this.size);
    this.size += missing;
  }
}
