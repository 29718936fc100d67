import { describe } from '@jest/globals';
import { GATE_PAIRS, itSharesADirectory, OTHER_PAIRS } from '../compatibility/released-pairs.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const newDirectory = temporaryDirectories();
const run = nodeProcesses();

// test/compatibility/released-processes.spec.ts has the pairs that the gate runs.
describe.each(['0ac95589', 'f633f18a'])("a process of release %s and one of today's on a directory", (commit) => {
  itSharesADirectory(commit, OTHER_PAIRS, run, newDirectory);
});

describe("a process of release c11eca9b and one of today's package on a directory", () => {
  itSharesADirectory('c11eca9b', [...GATE_PAIRS, ...OTHER_PAIRS], run, newDirectory);
});
