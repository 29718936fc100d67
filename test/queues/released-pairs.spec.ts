import { describe } from '@jest/globals';
import { SHARING_RELEASES } from '../compatibility/fixture.js';
import { itSharesADirectory, OTHER_PAIRS } from '../compatibility/released-pairs.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const newDirectory = temporaryDirectories();
const run = nodeProcesses();

// test/compatibility/released-processes.spec.ts has the pairs that the gate runs.
describe.each(SHARING_RELEASES)("a process of release %s and one of today's on a directory", (commit) => {
  itSharesADirectory(commit, OTHER_PAIRS, run, newDirectory);
});
