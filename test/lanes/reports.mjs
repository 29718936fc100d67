/*
 * The files of a run, in reports/lanes, or in reports/all/<commit> if the run can be continued:
 *
 *   <lane>.jsonl  one line for each spec, written when the spec ends, so that a stopped run keeps them
 *   <lane>.json   the same results as `testResults`, as in Jest's JSON output, written when the run ends
 *   finished      exists once Jest has run every spec
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../scripts/steps.mjs';

/** @returns the folder for the results of the checked-out commit, or undefined if the files differ from that commit */
export function folderOfCleanCommit(root) {
  const git = (...words) => execFileSync('git', words, { cwd: root, encoding: 'utf8' }).trim();
  return git('status', '--porcelain') === '' ? join(root, 'reports/all', git('rev-parse', 'HEAD')) : undefined;
}

export class Reports {
  #finished;

  constructor(folder = join(ROOT, 'reports/lanes')) {
    this.folder = folder;
    this.#finished = join(folder, 'finished');
  }

  begin(lanes, { keepsResults }) {
    mkdirSync(this.folder, { recursive: true });
    for (const file of [this.#finished, ...lanes.map((lane) => this.#reportOf(lane))]) rmSync(file, { force: true });
    // A line that a kill has cut would spoil the next one.
    for (const file of lanes.map((lane) => this.#linesOf(lane)).filter(existsSync))
      truncateSync(file, keepsResults ? readFileSync(file).lastIndexOf('\n') + 1 : 0);
  }

  append(lane, result) {
    appendFileSync(this.#linesOf(lane), `${JSON.stringify(result)}\n`);
  }

  resultsOf(lane) {
    if (!existsSync(this.#linesOf(lane))) return [];
    // What follows the last line break is empty, or a line that a kill has cut.
    const lines = readFileSync(this.#linesOf(lane), 'utf8').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line));
  }

  writeLaneReport(lane, testResults) {
    writeFileSync(this.#reportOf(lane), JSON.stringify({ testResults }));
  }

  markFinished() {
    writeFileSync(this.#finished, '');
  }

  get hasFinished() {
    return existsSync(this.#finished);
  }

  #linesOf(lane) {
    return join(this.folder, `${lane}.jsonl`);
  }

  #reportOf(lane) {
    return join(this.folder, `${lane}.json`);
  }
}
