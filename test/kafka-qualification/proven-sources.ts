import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';

/** A code change in these folders invalidates the qualification. */
const QUALIFIED_FOLDERS = ['src/kafka/producer', 'src/kafka/protocol'];

const WITHOUT_COMMENTS: ts.TranspileOptions = {
  compilerOptions: { target: ts.ScriptTarget.ESNext, module: ts.ModuleKind.ESNext, removeComments: true },
};

/** Package names stay in the hash, because another package is other code. */
const RELATIVE_PATH = /(?<=\bfrom '|\bimport '|\bimport\(')\.[^']*/g;
/** The compiler prints each import and re-export on one line. */
const IMPORT_LINE = /^(?:import|export) .* from '[^']*';$/;

/** A new path may also reorder the imports, or wrap one, which adds a trailing comma. */
function codeOf(path: string): string {
  const { outputText } = ts.transpileModule(readFileSync(path, 'utf8'), WITHOUT_COMMENTS);
  const lines = outputText.replaceAll(RELATIVE_PATH, '').split('\n');
  const imports = lines.filter((line) => IMPORT_LINE.test(line)).map((line) => line.replace(', }', ' }'));
  return [...imports.sort(), ...lines.filter((line) => !IMPORT_LINE.test(line))].join('\n');
}

/**
 * SHA-256 of the code in those folders, without comments, types and specs. File names and relative import paths are
 * left out, so that renaming a file changes nothing.
 * @param root the repository root
 */
export function provenSourcesSha256(root: string): string {
  const files = QUALIFIED_FOLDERS.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts') && !name.endsWith('.spec.ts'))
      .map((name) => codeOf(join(root, folder, name))),
  );
  return createHash('sha256').update(JSON.stringify(files.sort())).digest('hex');
}
