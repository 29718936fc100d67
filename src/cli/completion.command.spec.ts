import { execFileSync } from 'node:child_process';
import { describe, expect, it } from '@jest/globals';
import { itOnPosix } from '../../test/support/posix.js';
import { mmmq } from '../../test/support/recording-terminal.js';

describe('mmmq completion', () => {
  itOnPosix.each([
    ['d', ['dump', 'dispatchers', 'dead-letters', 'delayed']],
    ['dispatchers re', ['remove', 'resume', 'retry']],
    ['dead-letters list orders --s', ['--since', '--state', '--schema', '--single-process']],
    ['dead-letters list orders --state d', ['discarded']],
    ['replay topics list --no', ['--no-wait']],
    ['start --admin', ['--admin-port']],
    ['completion ', ['bash', 'zsh', 'fish']],
    // With no offers, bash completes file names.
    ['publish a --file ', []],
  ])('completes "mmmq %s" in bash', async (line, offers) => {
    const { output: script } = await mmmq(['completion', 'bash']);
    const press = 'COMP_WORDS=(mmmq "$@"); COMP_CWORD=$#; _mmmq; echo "${COMPREPLY[*]}"';
    const printed = execFileSync('bash', ['--norc', '-c', `${script}\n${press}`, 'bash', ...line.split(' ')]);
    expect(String(printed)).toBe(`${offers.join(' ')}\n`);
  });

  it.each([
    ['zsh', "'mmmq jobs:'*) offers='list show wait cancel'"],
    ['fish', `"__mmmq_at 'mmmq jobs'" -f -a 'list show wait cancel'`],
  ])('lists the subcommands for %s', async (shell, line) => {
    expect((await mmmq(['completion', shell])).output).toContain(line);
  });
});
