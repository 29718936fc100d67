import { posix } from 'node:path';
import { withRequiredPeers } from './required-peers.js';
import { SourceEditor } from './source.editor.js';

/** The parts of Angular's devkit that are used here. The Nest CLI brings the devkit, so this package does not. */
interface Tree {
  exists(path: string): boolean;
  read(path: string): Buffer | null;
  create(path: string, content: string): void;
  overwrite(path: string, content: string): void;
  getDir(path: string): { subfiles: string[]; subdirs: string[]; visit(visitor: (path: string) => void): void };
}

interface Context {
  readonly logger: Record<'info' | 'warn', (message: string) => void>;
  addTask(task: { toConfiguration(): { name: string; options: object } }): unknown;
}

const MODULE_CALL = /\b(Local|Broker|Producer|Consumer)Module\.forRoot/;
const MMMQ_IMPORT = /from ['"]mmmq[/'"]/;
const LISTENER_FILE = 'order-events.listener';
const LISTENER_CLASS = 'OrderEventsListener';
const LISTENER = `import { Injectable, Logger } from '@nestjs/common';
import { MessageListener } from 'mmmq/consumer';

@Injectable()
export class ${LISTENER_CLASS} {
  private readonly logger = new Logger(${LISTENER_CLASS}.name);

  // To publish, inject Producer from 'mmmq/producer' and call:
  //   await producer.produce('order.created', { id: 7 });
  // Returning acknowledges the message. Throwing retries it.
  // Progress is stored under the name. Give another listener for this topic another name.
  @MessageListener('order.created', { name: 'orders' })
  onCreated(order: { id: number }): void {
    this.logger.log(\`order \${order.id} was created\`);
  }
}
`;

/** The schematic of `nest add mmmq`. The devkit writes the files only if it returns, so an error changes nothing. */
export function nestAdd({ sourceRoot = 'src' }: { sourceRoot?: string }): (tree: Tree, context: Context) => void {
  return (tree, context) => {
    const { logger } = context;
    const user = fileWithModule(tree, sourceRoot);
    if (user !== undefined) return logger.info(`mmmq is already set up in ${user}. Nothing was changed.`);

    const mainPath = posix.join(sourceRoot, 'main.ts');
    const main = new SourceEditor(textOf(tree, mainPath));
    const { file = './app.module', name = 'AppModule' } = main.rootModule() ?? {};
    const modulePath = posix.join(sourceRoot, `${file.replace(/\.[jt]s$/, '')}.ts`);
    const listenerPath = posix.join(posix.dirname(modulePath), `${LISTENER_FILE}.ts`);
    const dataDir = dataDirOf(tree, sourceRoot);
    const call = `LocalModule.forRoot({ shared: true, storage: { rootDir: './${dataDir}' } })`;

    const module = new SourceEditor(textOf(tree, modulePath));
    if (!module.addToModule(name, 'imports', call))
      throw new Error(
        `mmmq was not added, because ${modulePath} has no class ${name} with a plain @Module({ … }). ` +
          `Import LocalModule from 'mmmq/local', add ${call} to the imports of your root module, ` +
          `and add /${dataDir} to .gitignore.`,
      );
    module.addImport('LocalModule', 'mmmq/local');
    if (tree.exists(listenerPath) || module.text.includes(LISTENER_CLASS))
      logger.warn(`No example listener was added, because ${listenerPath} or ${LISTENER_CLASS} exists.`);
    else if (module.addToModule(name, 'providers', LISTENER_CLASS)) {
      const hasExtensions = file.endsWith('.js') || /"type":\s*"module"/.test(textOf(tree, 'package.json'));
      module.addImport(LISTENER_CLASS, `./${LISTENER_FILE}${hasExtensions ? '.js' : ''}`);
      tree.create(listenerPath, LISTENER);
    }
    tree.overwrite(modulePath, module.text);

    // Without the hooks, each restart in watch mode interrupts the running listeners.
    if (!main.text.includes('enableShutdownHooks')) {
      if (main.callOnApplication('enableShutdownHooks()')) tree.overwrite(mainPath, main.text);
      else logger.warn('Call app.enableShutdownHooks() at startup, so that running listeners can finish at shutdown.');
    }
    testInMemory(tree, posix.join(sourceRoot, '../test/app.e2e-spec.ts'));
    ignore(tree, dataDir);
    if (tree.exists('yarn.lock')) installPeers(tree, context);
  };
}

/** Otherwise the generated test would wait for the development server's directory, or consume its messages. */
function testInMemory(tree: Tree, path: string): void {
  const test = new SourceEditor(textOf(tree, path));
  if (MMMQ_IMPORT.test(test.text) || !test.wrapCall('Test.createTestingModule', 'withMemoryStorage')) return;
  test.addImport('withMemoryStorage', 'mmmq/testing');
  tree.overwrite(path, test.text);
}

/** npm and pnpm install a package's peers, but Yarn does not. */
function installPeers(tree: Tree, context: Context): void {
  const manifest = withRequiredPeers(textOf(tree, 'package.json'));
  if (manifest === undefined) return;
  tree.overwrite('package.json', manifest);
  // The devkit's NodePackageInstallTask. The project's own settings decide which install scripts run.
  const options = { command: 'install', packageManager: 'yarn', allowScripts: true };
  context.addTask({ toConfiguration: () => ({ name: 'node-package', options }) });
}

function textOf(tree: Tree, path: string): string {
  return tree.read(path)?.toString() ?? '';
}

/** A second broker, producer or consumer would conflict with the one that the application has. */
function fileWithModule(tree: Tree, sourceRoot: string): string | undefined {
  const sources: string[] = [];
  tree.getDir(sourceRoot).visit((path) => void (/(?<!spec|test)\.ts$/.test(path) && sources.push(path.slice(1))));
  return sources.find((path) => [MODULE_CALL, MMMQ_IMPORT].every((sign) => sign.test(textOf(tree, path))));
}

/** Each application of a monorepo needs its own directory, and `data` may already hold the user's files. */
function dataDirOf(tree: Tree, sourceRoot: string): string {
  const project = posix.basename(posix.dirname(sourceRoot));
  const usual = project === '.' ? 'data' : `data-${project}`;
  const { subfiles, subdirs } = tree.getDir(usual);
  return subfiles.length + subdirs.length === 0 ? usual : `mmmq-${usual}`;
}

function ignore(tree: Tree, dataDir: string): void {
  const text = textOf(tree, '.gitignore');
  if (text.split('\n').some((line) => line.trim().replaceAll(/^\/|\/$/g, '') === dataDir)) return;
  const entry = `${text === '' ? '' : text.endsWith('\n') ? '\n' : '\n\n'}# Messages stored by mmmq\n/${dataDir}\n`;
  if (!tree.exists('.gitignore')) return tree.create('.gitignore', entry);
  tree.overwrite('.gitignore', text + (text.includes('\r\n') ? entry.replaceAll('\n', '\r\n') : entry));
}
