import { resolve } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { type NodeProcess, nodeProcesses } from '../support/node-process.js';
import { temporaryDirectories } from '../support/temporary-directory.js';

const PROGRAM = resolve('test/queues/kill.program.mjs');
const MAX_LIVES = 12;
const newDirectory = temporaryDirectories();
const run = nodeProcesses();

const start = (settings: object) => run(PROGRAM, { cwd: process.cwd(), env: { SETTINGS: JSON.stringify(settings) } });
const namesOf = (output: string, event: string): string[] =>
  output.split('\n').flatMap((line) => (line.startsWith(`${event} `) ? [line.slice(event.length + 1)] : []));

/** A kill during an append leaves bytes that the next startup removes, with a notice. */
const problemsOf = ({ errors }: NodeProcess): string[] =>
  errors.split('\n').filter((line) => line !== '' && !line.includes('recovery of'));

/** The jobs that started after a worker had reported them as completed. */
function repeatedIn(output: string): string[] {
  const completed = new Set<string>();
  return output.split('\n').filter((line) => {
    const [event, name] = line.split(' ');
    if (event === 'completed') completed.add(name);
    return event === 'start' && completed.has(name);
  });
}

describe('BullMQ on a directory, after kill -9', () => {
  it('has every acknowledged job, and runs no completed job again', async () => {
    const dir = await newDirectory();
    let output = '';
    for (const [life, count] of [3, 40, 17].entries()) {
      const program = start({ dir, stream: `life${life}` });
      await program.printed(new RegExp(`^completed life${life}\\.0\\.${count}$`, 'm'));
      expect(await program.end('SIGKILL')).toEqual({ code: null, signal: 'SIGKILL' });
      output += program.output;
    }
    const last = start({ dir });
    expect([await last.ended(), problemsOf(last)]).toEqual([{ code: 0, signal: null }, []]);
    output += last.output;

    const added = namesOf(output, 'added').map((line) => line.split('='));
    const completed = namesOf(last.output, 'is-completed');
    expect({
      lost: added.filter(([name]) => !completed.includes(name)),
      repeated: repeatedIn(output),
      copies: completed.length - new Set(completed).size,
      reusedIds: added.length - new Set(added.map(([, id]) => id)).size,
    }).toEqual({ lost: [], repeated: [], copies: 0, reusedIds: 0 });
  });

  it.each([
    ['one job', ['fatal1'], []],
    ['three jobs in two queues', ['fatal1', 'fatal2'], ['fatal3']],
  ])('fails what kills the process, and none of its neighbours: %s', async (_name, fatalInA, fatalInB) => {
    const dir = await newDirectory();
    const neighbours = (queue: string) =>
      Array.from({ length: 10 }, (_, n) => `${n % 3 ? 'slow' : 'quick'}${queue}${n}`);
    const jobsOf = (queue: string, fatal: string[]) =>
      neighbours(queue)
        .toSpliced(2, 0, ...fatal)
        .map((name) => [queue, name]);
    const lives: string[] = [];
    for (let code: number | null = null; code === null && lives.length < MAX_LIVES;) {
      const program = start({
        dir,
        jobs: lives.length > 0 ? [] : [...jobsOf('a', fatalInA), ...jobsOf('b', fatalInB)],
      });
      ({ code } = await program.ended());
      expect(problemsOf(program)).toEqual([]);
      lives.push(program.output);
    }
    const output = lives.join('');
    expect(namesOf(output, 'is-failed').toSorted()).toEqual(
      [...fatalInA, ...fatalInB].map((name) => `${name}: job stalled more than allowable limit`),
    );
    expect(namesOf(output, 'is-completed').toSorted()).toEqual([...neighbours('a'), ...neighbours('b')].toSorted());
    expect(repeatedIn(output)).toEqual([]);
  });
});
