// One compiler process serves a whole spec, because parsing the other packages takes most of a compilation.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll } from '@jest/globals';

let running: { child: ChildProcess; exited: Promise<unknown> } | undefined;
let previous: Promise<unknown> = Promise.resolve();

afterAll(async () => {
  running?.child.kill();
  await running?.exited;
});

/** @returns the compiler's output for the application in this folder */
export function runCompiler(app: string): Promise<string> {
  const output = previous.then(() => ask(app));
  previous = output;
  return output;
}

async function ask(app: string): Promise<string> {
  if (running === undefined) {
    const child = fork(join(import.meta.dirname, 'compile.program.mjs'), { execArgv: [] });
    running = { child, exited: once(child, 'exit') };
  }
  running.child.send(app);
  const crash = running.exited.then((ending) => Promise.reject(new Error(`the compiler ended with ${ending}`)));
  const [output] = await Promise.race([once(running.child, 'message'), crash]);
  return output;
}
