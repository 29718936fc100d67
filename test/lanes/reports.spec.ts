import { execFileSync } from 'node:child_process';
import { appendFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { temporaryDirectories } from '../support/temporary-directory.js';
import { folderOfCleanCommit, Reports } from './reports.mjs';

const newDirectory = temporaryDirectories();

describe('the results of a stopped run', () => {
  const failed = { spec: 'a', status: 'failed' };
  const passed = { spec: 'b', status: 'passed' };

  it.each([
    [true, [failed, passed]],
    [false, [passed]],
  ])('are joined with the next ones only if that run continues it: %s', async (keepsResults, results) => {
    const reports = new Reports(await newDirectory());
    reports.append('e2e', failed);
    reports.markFinished();
    await appendFile(join(reports.folder, 'e2e.jsonl'), '{"spec":"cut');

    reports.begin(['e2e', 'crash'], { keepsResults });
    reports.append('e2e', passed);
    expect(reports.resultsOf('e2e')).toEqual(results);
    expect(reports.hasFinished).toBe(false);
  });

  it('belong to one commit without changes', async () => {
    const root = await newDirectory();
    const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.com', '-c', 'commit.gpgsign=false'];
    const git = (...words: string[]) => execFileSync('git', [...identity, ...words], { cwd: root, stdio: 'pipe' });
    git('init');
    const folders = new Set();
    for (const text of ['new', 'edited']) {
      await writeFile(join(root, 'file'), text);
      expect(folderOfCleanCommit(root)).toBeUndefined();
      git('add', '.');
      git('commit', '-m', text);
      folders.add(folderOfCleanCommit(root));
    }
    expect([...folders]).toEqual([expect.stringContaining(root), expect.stringContaining(root)]);
  });
});
