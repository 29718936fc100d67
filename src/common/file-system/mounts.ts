import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { realPathOf } from './real-path.js';

/** What is known of the place where a directory is. */
export interface Machine {
  /** The text of `/proc/self/mountinfo`. Empty on other systems than Linux. */
  readonly mounts: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** A real path. */
  readonly temporaryDir: string;
}

export interface Mount {
  /** `major:minor`. The bind mounts of a file system share it, and so they share its locks. */
  readonly device: string;
  /** The directory of the file system that is mounted. */
  readonly root: string;
  readonly point: string;
  readonly type: string;
  /** A device, a server's export, or whatever name a FUSE program gives. */
  readonly source: string;
  /** Those of the file system, such as `nolock`. */
  readonly options: readonly string[];
}

const MOUNT_LINE = /^\S+ \S+ (\S+) (\S+) (\S+) .*? - (\S+) (\S*) (\S*)/;

export function thisMachine(): Machine {
  return { env: process.env, temporaryDir: realPathOf(tmpdir()), mounts: kernelText('/proc/self/mountinfo') };
}

/** Empty on other systems than Linux, and without `/proc`. */
export function kernelText(path: string): string {
  try {
    return process.platform === 'linux' ? readFileSync(path, 'utf8') : '';
  } catch {
    return '';
  }
}

/** The innermost mount that holds a real path. Of several at one point, the last hides the others. */
export function mountAt(dir: string, mounts: string): Mount | undefined {
  let found: Mount | undefined;
  for (const line of mounts.split('\n')) {
    const [, device = '', root = '', point, type = '', source = '', options = ''] =
      MOUNT_LINE.exec(line)?.map(unescaped) ?? [];
    if (point === undefined || !isWithin(dir, point) || point.length < (found?.point.length ?? 0)) continue;
    found = { device, root, point, type, source, options: options.split(',') };
  }
  return found;
}

/** Knative sets `K_REVISION` too, and its revisions overlap in the same way. */
export function isCloudRun(env: Machine['env']): boolean {
  return ['K_REVISION', 'CLOUD_RUN_EXECUTION', 'CLOUD_RUN_WORKER_POOL'].some((name) => env[name]);
}

/** The kernel writes a space, a tab, a line break and a backslash in octal. */
function unescaped(field: string): string {
  return field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCodePoint(Number.parseInt(octal, 8)));
}

export function isWithin(path: string, parent: string): boolean {
  return parent === '/' || path === parent || path.startsWith(`${parent}/`);
}
