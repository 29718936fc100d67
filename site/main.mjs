import { existsSync, rmSync, watch } from 'node:fs';
import { join } from 'node:path';
import { build, createServer } from 'vitepress';
import { generateApi } from './api.mjs';
import { brokenLinks } from './broken-links.mjs';
import { generateCommands } from './commands.mjs';
import { ROOT, siteFiles, STAGE, stage, stageHome } from './pages.mjs';

const SITE = import.meta.dirname;

const COMMANDS = {
  async build() {
    const outDir = join(SITE, 'dist');
    await build(SITE, { outDir });
    const broken = brokenLinks(outDir);
    if (broken.length > 0) throw new Error(`these links of the site lead nowhere:\n${broken.join('\n')}`);
    console.log(`The site is in ${outDir}.`);
  },

  /** Shows edits to the manual at once. A new page or a changed type needs a restart. */
  async serve() {
    const server = await createServer(SITE, { host: '127.0.0.1' });
    await server.listen();
    server.printUrls();
    const files = siteFiles();
    // Editors replace a file when they save it, which ends a watch on the file itself.
    for (const folder of new Set(files.map((file) => join(ROOT, file, '..'))))
      watch(folder, (_event, name) => {
        const path = join(folder, name);
        const file = files.find((candidate) => join(ROOT, candidate) === path);
        if (file !== undefined && existsSync(path)) stage(file);
      });
  },
};

const [command] = process.argv.slice(2);
if (!Object.hasOwn(COMMANDS, command)) throw new Error('name a command: "build" or "serve"');
rmSync(STAGE, { recursive: true, force: true });
for (const file of siteFiles()) stage(file);
stageHome();
await generateApi();
await generateCommands();
await COMMANDS[command]();
