// Compiles the application in the working directory, and prints the errors in it and in mmmq's declarations. tsc can
// check only all declarations or none, and those of the other packages take most of its time.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const ts = createRequire(import.meta.url)('typescript');
const OTHER_PACKAGE = /node_modules\/(?!mmmq\/)/;

const config = ts.parseJsonConfigFileContent(JSON.parse(readFileSync('tsconfig.json', 'utf8')), ts.sys, process.cwd());
const host = ts.createCompilerHost(config.options);
host.jsDocParsingMode = ts.JSDocParsingMode.ParseForTypeErrors;
const program = ts.createProgram(config.fileNames, config.options, host);
const diagnostics = [...config.errors, ...program.getOptionsDiagnostics(), ...program.getGlobalDiagnostics()];
for (const file of program.getSourceFiles().filter(({ fileName }) => !OTHER_PACKAGE.test(fileName))) {
  diagnostics.push(...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file));
  if (!file.isDeclarationFile) diagnostics.push(...program.emit(file).diagnostics);
}
process.stdout.write(ts.formatDiagnostics(ts.sortAndDeduplicateDiagnostics(diagnostics), host));
