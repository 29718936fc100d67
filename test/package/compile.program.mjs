// Compiles the application in each folder that it is sent, and replies with the errors in it and in mmmq's
// declarations. tsc can check only all declarations or none, and those of the other packages take most of its time.
import { readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

const ts = createRequire(import.meta.url)('typescript');
const OTHER_PACKAGE = /node_modules\/(?!mmmq\/)/;
/** Applications link to these packages, which no test changes. */
const LINKED = realpathSync(join(import.meta.dirname, '../../node_modules'));
const parsed = new Map();

function cachingHost(options) {
  const host = ts.createCompilerHost(options);
  const { getSourceFile } = host;
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseForTypeErrors;
  host.getSourceFile = (path, ...rest) => {
    if (!path.startsWith(LINKED)) return getSourceFile(path, ...rest);
    if (!parsed.has(path)) parsed.set(path, getSourceFile(path, ...rest));
    return parsed.get(path);
  };
  return host;
}

function compile(app) {
  const file = join(app, 'tsconfig.json');
  const config = ts.parseJsonConfigFileContent(JSON.parse(readFileSync(file, 'utf8')), ts.sys, app);
  const host = cachingHost(config.options);
  host.getCurrentDirectory = () => app;
  const program = ts.createProgram(config.fileNames, config.options, host);
  const diagnostics = [...config.errors, ...program.getOptionsDiagnostics(), ...program.getGlobalDiagnostics()];
  for (const source of program.getSourceFiles().filter(({ fileName }) => !OTHER_PACKAGE.test(fileName))) {
    diagnostics.push(...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source));
    if (!source.isDeclarationFile) diagnostics.push(...program.emit(source).diagnostics);
  }
  return ts.formatDiagnostics(ts.sortAndDeduplicateDiagnostics(diagnostics), host);
}

process.on('message', (app) => process.send(compile(realpathSync(app))));
