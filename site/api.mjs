import { readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { Application, ReflectionKind } from 'typedoc';
import { ROOT, STAGE } from './pages.mjs';

/** A name that several subpaths export is described by the first of these that has it. The others link there. */
const OWNERS = ['.', './disk-queue', './contracts', './producer', './consumer', './outbox', './kafka', './inbox'];

const sourceOf = (types) => join(ROOT, types.replace('./dist/', 'src/').replace(/\.d\.ts$/, '.ts'));
const fileOf = (reflection) => relative(ROOT, reflection.sources[0].fullFileName).replaceAll('\\', '/');

/**
 * Writes one page for each subpath that the package exports, and `api.json`. That file lists the pages, and maps
 * `<source file>#<exported name>` to the declaration's address.
 */
export async function generateApi() {
  const { name, exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const subpaths = new Map(
    [...OWNERS, ...Object.keys(exports)]
      .filter((subpath) => exports[subpath].types !== undefined)
      .map((subpath) => [sourceOf(exports[subpath].types), name + subpath.slice(1)]),
  );
  const app = await Application.bootstrapWithPlugins({
    name: 'API reference',
    entryPoints: [...subpaths.keys()],
    tsconfig: join(ROOT, 'tsconfig.build.json'),
    plugin: [import.meta.resolve('typedoc-plugin-markdown')],
    out: join(STAGE, 'api'),
    // `npm run check:types` does that.
    skipErrorChecking: true,
    disableGit: true,
    sourceLinkTemplate: '{path}',
    readme: 'none',
    excludeExternals: true,
    excludeInternal: true,
    excludeProtected: true,
    sort: ['required-first', 'alphabetical'],
    groupOrder: ['Classes', 'Functions', 'Interfaces', 'Type Aliases', '*', 'References'],
    logLevel: 'Warn',
    router: 'module',
    entryFileName: 'index.md',
    flattenOutputFiles: true,
    hidePageHeader: true,
    hideBreadcrumbs: true,
    useCustomAnchors: true,
    customAnchorsFormat: 'curlyBrace',
    parametersFormat: 'table',
    interfacePropertiesFormat: 'table',
    classPropertiesFormat: 'table',
    typeAliasPropertiesFormat: 'table',
    typeDeclarationFormat: 'table',
    enumMembersFormat: 'table',
    tableColumnSettings: { hideInherited: true, hideModifiers: true, hideOverrides: true, hideSources: true },
  });
  const project = await app.convert();
  if (project === undefined) throw new Error('TypeDoc could not read the source; its errors are above');

  const declarations = [];
  for (const module of project.children) {
    module.name = subpaths.get(module.sources[0].fullFileName);
    declarations.push(...module.children.filter((child) => !child.kindOf(ReflectionKind.Reference)));
  }
  const keys = declarations.map((declaration) => `${fileOf(declaration)}#${declaration.name}`);
  // The source has no public address to link to.
  for (const reflection of Object.values(project.reflections)) delete reflection.sources;
  app.options.setValue('disableSources', true);

  app.renderer.on('endPage', (page) => {
    page.contents = page.contents
      .replace(/^## References$/m, '## Also exported')
      .replace(/^### .*\n\nRe-exports (.*)\n(\n\*\*\*\n\n)?/gm, '- $1\n');
  });
  let index;
  app.renderer.on('endRender', () => {
    const addressOf = (reflection) => `/api/${app.renderer.router.getFullUrl(reflection)}`;
    index = {
      pages: project.children
        .map((module) => ({ text: module.name, link: addressOf(module) }))
        .toSorted((a, b) => a.text.localeCompare(b.text)),
      addresses: Object.fromEntries(keys.map((key, position) => [key, addressOf(declarations[position])])),
    };
  });
  await app.generateOutputs(project);
  if (app.logger.hasErrors()) throw new Error('TypeDoc could not write the API reference; its errors are above');
  writeFileSync(join(STAGE, 'api.json'), JSON.stringify(index));
}
