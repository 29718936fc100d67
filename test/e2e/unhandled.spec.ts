import { describe } from '@jest/globals';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { describeUnhandled } from '../engines/unhandled.suite.js';

const newDirectory = temporaryDirectories();

describe('the log of an application on a directory', () => {
  describeUnhandled(async () => ({ dir: await newDirectory() }));
});
