import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { ROOT, STAGE } from './pages.mjs';

const require = createRequire(join(ROOT, 'package.json'));

/** A bundle is much quicker than `npm run build`. It is placed where it finds the packages of the source. */
function loadCommandLine() {
  const outfile = join(ROOT, 'node_modules/.cache/site/command-line.cjs');
  require('esbuild').buildSync({
    entryPoints: [join(ROOT, 'src/cli/command-line.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    packages: 'external',
    // The broker, which only `mmmq start` loads, has a top-level await.
    external: ['../main.js'],
  });
  return require(outfile);
}

/** Writes a page with the `--help` of every command. */
export async function generateCommands() {
  const { runCommandLine } = loadCommandLine();

  async function sectionsOf(words) {
    let help = '';
    const terminal = { print: async (text) => (help += text), note: console.error };
    const name = ['mmmq', ...words].join(' ');
    if ((await runCommandLine([...words, '--help'], terminal)) !== 0) throw new Error(`"${name} --help" failed`);
    const sections = [`${words.length > 1 ? '###' : '##'} ${name}\n\n\`\`\`text\n${help.trim()}\n\`\`\`\n`];
    // A command's line has any alias, and its description after a gap. Groups of commands have headings of their own.
    const listed = help
      .slice(help.search(/^Options:$/m))
      .matchAll(/^ {2}([a-z][a-z-]*)(?:\|\S+)?(?: [[<]\S+)* {2,}\S/gm);
    for (const [, command] of listed) if (command !== 'help') sections.push(...(await sectionsOf([...words, command])));
    return sections;
  }

  writeFileSync(join(STAGE, 'api/commands.md'), ['# Commands\n', ...(await sectionsOf([]))].join('\n'));
}
