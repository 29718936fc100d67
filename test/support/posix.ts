import { sep } from 'node:path';
import { describe, it } from '@jest/globals';

export const IS_POSIX = process.platform !== 'win32';

/** For tests that need a shell, a FIFO, symbolic links, modes, Unix sockets, or to remove or move an open file. */
export const itOnPosix = IS_POSIX ? it : it.skip;
export const describeOnPosix = IS_POSIX ? describe : describe.skip;

/** The rows of a table that need POSIX. */
export const onPosix = <const Row>(...rows: Row[]): Row[] => (IS_POSIX ? rows : []);

/** Writes the separators of a path, or of the paths in a text, as slashes. */
export const slashed = (text: string): string => text.replaceAll(sep, '/');
