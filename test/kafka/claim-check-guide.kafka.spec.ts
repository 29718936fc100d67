import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { compiledExamples } from '../package/guide-examples.js';
import { nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { S3Server } from './support/s3-server.js';

const GUIDE = 'docs/outbox/claim-check.md';

const newDirectory = temporaryDirectories();
const start = nodeProcesses();
const programOf = compiledExamples([GUIDE]);
let s3: S3Server;
beforeAll(async () => void (s3 = await S3Server.start()));
afterAll(() => s3.close());

it('the first example of the guide to large payloads works [B24]', async () => {
  const program = start(programOf(GUIDE), { cwd: await newDirectory(), env: s3.environment });
  await program.printed(/^archived 5000000 bytes$/m);
  expect(await s3.keys('system/')).toHaveLength(1);
});
