import { execFile, execFileSync, type ChildProcess } from 'node:child_process';
import { createHash, randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { javaArguments, NotInstalledError, type ClassOptions, type Installation } from './installation.js';
import {
  DEBEZIUM_POM,
  kafkaClusterDirectory,
  REGISTRY_POM,
  versionIn,
  wantedDebeziumVersion,
  wantedKafkaVersion,
} from './pom.js';

const run = promisify(execFile);

const LOWEST_JAVA = 25;
/** The first goal checks the versions of Java and Maven against parent.pom.xml. */
const MAVEN_GOALS = ['enforcer:enforce', 'dependency:copy-dependencies'];
const MAVEN_LIMIT_MS = 300_000;
const STOP_LIMIT_MS = 30_000;
const ARCHIVE_FILE = 'classes.jsa';
/** The jars are trusted, and nothing reads the JVM's performance counters. */
const QUICK_START = ['-XX:+UnlockDiagnosticVMOptions', '-XX:-BytecodeVerificationRemote', '-XX:-UsePerfData'];

const PROVIDED_BY_CONNECT = [
  'kafka-clients',
  'connect-api',
  'slf4j-api',
  'jakarta.ws.rs-api',
  'lz4-java',
  'snappy-java',
  'zstd-jni',
];

/** Local Java and the Kafka jars resolved by Maven. */
export class JarInstallation implements Installation {
  private constructor(
    readonly command: string,
    private readonly javac: string,
    /** The directory with the jars. */
    private readonly libraries: string,
    /** Identifies the Java runtime and the jars, because a class archive is valid only for those. */
    private readonly archiveName: string,
    private readonly classListDirectory?: string,
  ) {}

  /**
   * Finds Java 25 or newer in JAVA_HOME or PATH, and downloads the jars (about 54 MB) once into
   * `node_modules/.cache/mmmq-kafka`. MMMQ_KAFKA_LIBS can name a directory that already has them.
   * @param version another Kafka version than the one in pom.xml. It is always resolved by Maven.
   * @throws {NotInstalledError} if Java or Maven is missing, or Maven cannot reach a registry
   */
  static async find(version?: string): Promise<JarInstallation> {
    const { java, build } = await findJava();
    const given = version === undefined ? process.env['MMMQ_KAFKA_LIBS'] : undefined;
    const libraries = given ?? (await fetchLibraries(version ?? (await wantedKafkaVersion())));
    const id = createHash('sha256').update(`${build}${libraries}`).digest('hex').slice(0, 12);
    return new JarInstallation(java, javaTool('javac'), libraries, `archive-${id}`);
  }

  /** Reads the version from the jar names. */
  async kafkaVersion(): Promise<string> {
    const names = await readdir(this.libraries);
    return (
      names.map((name) => /^kafka-clients-(.+)\.jar$/.exec(name)?.[1]).find((version) => version !== undefined) ??
      'unknown'
    );
  }

  classArguments(className: string, options: ClassOptions): string[] {
    const { logger } = options;
    const logging = {
      'org.slf4j.simpleLogger.defaultLogLevel': 'warn',
      ...(logger === undefined ? {} : { [`org.slf4j.simpleLogger.log.${logger}`]: 'info' }),
    };
    return [...this.startupFlags(options), ...javaArguments(className, this.libraries, logging, options)];
  }

  /** Returns an installation whose JVMs each write the classes they load to a file in the directory. */
  listingClassesIn(directory: string): JarInstallation {
    return new JarInstallation(this.command, this.javac, this.libraries, this.archiveName, directory);
  }

  /** Creates the class archive that later JVMs start from, unless it exists. */
  async archiveClasses(listClasses: () => Promise<readonly string[]>): Promise<void> {
    await cached(this.archiveName, async (directory) => {
      const list = join(directory, 'classes.txt');
      await writeFile(list, `${(await listClasses()).join('\n')}\n`);
      const files = [`-XX:SharedClassListFile=${list}`, `-XX:SharedArchiveFile=${join(directory, ARCHIVE_FILE)}`];
      await run(this.command, ['-Xshare:dump', '-Xlog:disable', ...files, '-cp', join(this.libraries, '*')]);
    });
  }

  async compile(sourceName: string): Promise<string> {
    const source = join(kafkaClusterDirectory(), sourceName);
    const id = createHash('sha256')
      .update(await readFile(source))
      .digest('hex')
      .slice(0, 12);
    return await cached(`${sourceName}-${id}`, async (directory) => {
      try {
        await run(this.javac, ['-cp', join(this.libraries, '*'), '-d', directory, source]);
      } catch (error) {
        throw (error as NodeJS.ErrnoException).code === 'ENOENT'
          ? new NotInstalledError(`install a JDK for Java ${LOWEST_JAVA} or newer: found Java but no javac`)
          : error;
      }
    });
  }

  pidOf(_name: string, java: ChildProcess): number {
    return java.pid ?? 0;
  }

  signal(name: string, java: ChildProcess, signal: NodeJS.Signals): void {
    java.kill(signal);
    if (signal === 'SIGSTOP') waitUntilStopped(this.pidOf(name, java));
  }

  private startupFlags({ isLongRunning = false }: ClassOptions): string[] {
    if (isLongRunning) return [];
    if (this.classListDirectory !== undefined)
      return [...QUICK_START, `-XX:DumpLoadedClassList=${join(this.classListDirectory, randomUUID())}`];
    const archive = join(cacheDirectory(), this.archiveName, ARCHIVE_FILE);
    // The JVM ignores an archive that does not fit, but would say so on standard output.
    return existsSync(archive) ? [...QUICK_START, `-XX:SharedArchiveFile=${archive}`, '-Xlog:disable'] : QUICK_START;
  }
}

function javaTool(name: string): string {
  const home = process.env['JAVA_HOME'];
  return home === undefined || home === '' ? name : join(home, 'bin', name);
}

async function findJava(): Promise<{ readonly java: string; readonly build: string }> {
  const java = javaTool('java');
  const { stderr } = await run(java, ['-version']).catch(() => ({ stderr: '' }));
  // Versions before 9 start with "1.".
  const major = Number.parseInt(/version "(\d+)/.exec(stderr)?.[1] ?? '0', 10);
  if (major >= LOWEST_JAVA) return { java, build: stderr };
  const instead = major === 0 ? 'not found in JAVA_HOME or PATH' : `${java} is older`;
  throw new NotInstalledError(`install Java ${LOWEST_JAVA} or newer to run Kafka (${instead})`);
}

function fetchLibraries(version: string): Promise<string> {
  const remedy = ', or set MMMQ_KAFKA_LIBS to a directory with its jars';
  return download(version, `Kafka ${version}`, 'pom.xml', [`-Dkafka.version=${version}`], remedy);
}

/**
 * Downloads Debezium's PostgreSQL connector (about 7 MB) once, without the jars that a Connect worker provides.
 * @returns the directory of the jars
 * @throws {NotInstalledError} if Maven is missing or cannot reach a registry
 */
export async function fetchDebezium(): Promise<string> {
  const version = await wantedDebeziumVersion();
  const selection = ['-DincludeScope=runtime', `-DexcludeArtifactIds=${PROVIDED_BY_CONNECT.join()}`];
  return await download(`debezium-${version}`, `Debezium ${version}`, DEBEZIUM_POM, selection);
}

/**
 * Downloads and unpacks Apicurio Registry (about 160 MB) once. Its `lib/main` has Java's Avro and Protobuf libraries.
 * @returns the path of the server's jar, and the Java tool that runs it
 */
export async function fetchSchemaRegistry(): Promise<{ readonly java: string; readonly jar: string }> {
  const name = `apicurio-registry-app-${await versionIn(REGISTRY_POM, 'apicurio')}`;
  const archive = join(await download(`${name}-archive`, 'Apicurio Registry', REGISTRY_POM, []), `${name}-all.tar.gz`);
  const directory = await cached(name, async (target) => void (await run('tar', ['-xzf', archive, '-C', target])));
  return { java: (await findJava()).java, jar: join(directory, 'quarkus-run.jar') };
}

/** Downloads the two jars that MirrorMaker 2 adds to Kafka's. */
export async function fetchMirrorMaker(): Promise<string> {
  const version = await wantedKafkaVersion();
  const selection = [`-Dkafka.version=${version}`, '-DincludeArtifactIds=connect-mirror,connect-mirror-client'];
  return await download(`mirror-${version}`, `MirrorMaker ${version}`, 'mirror.pom.xml', selection);
}

async function download(name: string, what: string, pom: string, args: string[], remedy = ''): Promise<string> {
  const project = ['-q', '-B', '-Dstyle.color=never', '-f', join(kafkaClusterDirectory(), pom)];
  return await cached(name, async (directory) => {
    try {
      await run('mvn', [...project, ...args, ...MAVEN_GOALS, `-DoutputDirectory=${directory}`], {
        timeout: MAVEN_LIMIT_MS,
      });
    } catch (error) {
      const { code, stdout = '' } = error as { readonly code?: unknown; readonly stdout?: string };
      throw new NotInstalledError(
        code === 'ENOENT'
          ? `install Maven 3.10 (mvn) to download ${what}${remedy}`
          : `Maven could not download ${what}: ${stdout.split('\n', 3).join('\n')}`,
        { cause: error },
      );
    }
  });
}

/**
 * A process stops only when the thread that receives SIGSTOP is scheduled. On a busy machine, its other threads can
 * answer a request before that.
 */
function waitUntilStopped(pid: number): void {
  const limit = performance.now() + STOP_LIMIT_MS;
  while (!execFileSync('ps', ['-o', 'stat=', '-p', `${pid}`], { encoding: 'utf8' }).includes('T'))
    if (performance.now() > limit) throw new Error(`process ${pid} has not stopped after ${STOP_LIMIT_MS} ms`);
}

function cacheDirectory(): string {
  return join(dirname(dirname(kafkaClusterDirectory())), 'node_modules/.cache/mmmq-kafka');
}

/**
 * Fills a cache directory once. Concurrent processes each fill a temporary directory, and the first to finish renames
 * it.
 */
export async function cached(name: string, fill: (directory: string) => Promise<void>): Promise<string> {
  const cache = cacheDirectory();
  const directory = join(cache, name);
  if (existsSync(directory)) return directory;
  await mkdir(cache, { recursive: true });
  const unfinished = await mkdtemp(`${directory}.`);
  try {
    await fill(unfinished);
    await rename(unfinished, directory).catch((error: unknown) => {
      if (!existsSync(directory)) throw error;
    });
  } finally {
    await rm(unfinished, { recursive: true, force: true });
  }
  return directory;
}
