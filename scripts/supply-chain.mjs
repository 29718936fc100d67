// Examines what npm installs with mmmq: its dependencies and required peers, at the versions in the lockfile.
// node scripts/supply-chain.mjs sbom | licenses | audit
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Permissive licenses, which ask an application only to keep the notice. */
const ALLOWED = new Set(['0BSD', 'Apache-2.0', 'BSD-2-Clause', 'BSD-3-Clause', 'ISC', 'MIT']);
/** These declare their license in an old format, which npm does not read. */
const REVIEWED = { 'busboy@1.6.0': 'MIT', 'streamsearch@1.1.0': 'MIT' };
const SBOM = 'sbom --sbom-format cyclonedx --sbom-type library';

/** Of `A OR B`, one must be allowed. A person has to review any other SPDX expression. */
function isAllowed(license) {
  const choices = license.replace(/^\((.*)\)$/, '$1');
  return !/[()]/.test(choices) && choices.split(' OR ').some((name) => ALLOWED.has(name));
}

const COMMANDS = {
  sbom: () => npm(SBOM, 'inherit'),
  audit: () => npm('audit --audit-level high', 'inherit'),
  licenses() {
    const { components } = JSON.parse(npm(SBOM));
    const refused = components.flatMap(({ name, version, licenses: [first] = [] }) => {
      const declared = first?.expression ?? first?.license.id ?? first?.license.name;
      const license = declared ?? REVIEWED[`${name}@${version}`] ?? 'no license';
      return isAllowed(license) ? [] : `${name}@${version}: ${license}\n`;
    });
    if (refused.length > 0)
      throw new Error(`${refused.join('')}Replace these packages, or allow the license in scripts/supply-chain.mjs.`);
    console.log(`${components.length} packages have allowed licenses.`);
  },
};

/** With `--omit dev`, npm would also omit the required peers, and each dependency that a development tool shares. */
function productionManifest() {
  const manifest = JSON.parse(readFileSync('package.json', 'utf8'));
  const { name, version, description, license, devDependencies, peerDependencies, peerDependenciesMeta } = manifest;
  const dependencies = { ...manifest.dependencies };
  for (const peer of Object.keys(peerDependencies))
    if (!peerDependenciesMeta[peer]?.optional) dependencies[peer] = devDependencies[peer];
  return { name, version, description, license, dependencies };
}

const [command] = process.argv.slice(2);
const temporary = mkdtempSync(join(tmpdir(), 'mmmq-supply-chain-'));
// npm names the SBOM's subject after its folder.
const cwd = join(temporary, 'mmmq');

function npm(words, output = 'pipe') {
  // On Windows, npm is a batch file, which only a shell can start.
  const options = { cwd, shell: true, stdio: ['ignore', output, 'inherit'], maxBuffer: 64 << 20 };
  const { status, stdout } = spawnSync(`npm ${words} --package-lock-only --loglevel error`, options);
  if (status !== 0) throw new Error(`"npm ${words}" failed`);
  return stdout;
}

try {
  if (!Object.hasOwn(COMMANDS, command)) throw new Error(`name a command: ${Object.keys(COMMANDS).join(', ')}`);
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'package.json'), JSON.stringify(productionManifest()));
  for (const file of ['package-lock.json', '.npmrc']) copyFileSync(file, join(cwd, file));
  npm('prune --offline --no-audit');
  COMMANDS[command]();
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
} finally {
  rmSync(temporary, { recursive: true, force: true });
}
