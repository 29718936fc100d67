import { temporaryDirectories } from '../support/temporary-directory.js';
import { attentionSuite } from './support/attention.suite.js';

const newDirectory = temporaryDirectories();

attentionSuite(async () => {
  const dir = await newDirectory();
  return { broker: { storage: { rootDir: dir } }, connection: { dir } };
});
