// The npm scripts that build a program and run it: node scripts/run.mjs <script> [arguments for the program]
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, ROOT } from './steps.mjs';

const SCRIPTS = {
  demo: { steps: ['package', 'examples'], command: ['examples/dist/demo/main.js'] },
  bench: { steps: ['package', 'postgres', 'bench'], command: ['bench/dist/main.js'] },
  'bench:peers': {
    steps: ['package', 'peer clients', 'kafka', 'postgres', 'peers'],
    command: ['bench/peers/dist/peers/main.js'],
  },
  compare: { steps: ['package'], command: ['test/compatibility/compare/main.mjs'] },
  docs: { steps: ['site tools'], command: ['site/main.mjs', 'serve'] },
  'docs:build': { steps: ['site tools'], command: ['site/main.mjs', 'build'] },
  'docs:install': { steps: ['site tools'], command: [] },
  kafka: { steps: ['kafka'], command: ['test/kafka-cluster/dist/main.js'] },
  'kafka:qualify': {
    steps: ['package', 'qualification'],
    command: ['test/kafka-qualification/dist/test/kafka-qualification/main.js'],
  },
  postgres: { steps: ['postgres'], command: ['test/postgres/dist/postgres/main.js'] },
  crash: { steps: ['crash'], command: ['test/crash/dist/test/crash/main.js'] },
  mutants: { steps: ['package', 'crash', 'mutants'], command: ['test/mutants/dist/run.js'] },
};

/** npm passes SIGTERM only to its shell. Debian's shell then exits, and would leave the program running. */
function stopWithShell() {
  const shell = process.ppid;
  const watch = setInterval(() => {
    if (process.ppid === shell) return;
    clearInterval(watch);
    process.kill(process.pid, 'SIGTERM');
  }, 250).unref();
}

const [name, ...words] = process.argv.slice(2);
if (!Object.hasOwn(SCRIPTS, name)) {
  console.error(`unknown script "${name}": name one of ${Object.keys(SCRIPTS).join(', ')}`);
  process.exit(2);
}
if (process.env.npm_lifecycle_event === name) stopWithShell();

const { steps, command } = SCRIPTS[name];
try {
  for (const step of steps) build(step);
} catch (error) {
  console.error(error.message);
  process.exit(error.exitCode);
}

// The program runs in this process, so it gets each signal once and sets the exit code itself.
if (command.length > 0) {
  const program = join(ROOT, command[0]);
  process.argv = [process.execPath, program, ...command.slice(1), ...words];
  await import(pathToFileURL(program).href);
}
