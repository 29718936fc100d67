import { describe } from '@jest/globals';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { describeListenerKills } from './listener-kill.suite.js';

const newDirectory = temporaryDirectories();

describe('an application on files', () => {
  describeListenerKills(async () => ({ options: { storage: { rootDir: await newDirectory() } } }));
});
