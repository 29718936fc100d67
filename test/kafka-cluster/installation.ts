import type { ChildProcess } from 'node:child_process';

/** Favors startup time over peak performance. */
const SHORT_RUN = ['-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'];

/** A prerequisite is missing. The message says what to install. */
export class NotInstalledError extends Error {
  override readonly name = 'NotInstalledError';
}

/** The Kafka classes and the Java runtime that a cluster is started from. */
export interface Installation {
  /** The executable that runs a class: Java or a container CLI. */
  readonly command: string;
  /** The container engine, if one is used. Its containers outlive the CLI process. */
  readonly engine?: string;
  kafkaVersion(): Promise<string>;
  /** Returns the arguments for `command` to run a class. The class's own arguments follow them. */
  classArguments(className: string, options: ClassOptions): string[];
  /**
   * Compiles a source file in this directory, once.
   * @returns the directory of the compiled classes
   * @throws {NotInstalledError} if there is no compiler
   */
  compile(sourceName: string): Promise<string>;
  /**
   * Returns the PID of the Java process.
   * @param name the name given in `ClassOptions`
   * @param child the process spawned from `command`
   */
  pidOf(name: string, child: ChildProcess): number;
  /** Sends a signal to the Java process. */
  signal(name: string, child: ChildProcess, signal: NodeJS.Signals): void;
}

export interface ClassOptions {
  /** The class reads and writes only inside this directory. */
  readonly directory: string;
  /** A name for `pidOf` and `signal`, unique on this machine. */
  readonly name?: string;
  /** Heap size. Default: 128. */
  readonly memoryMb?: number;
  /** Enables full JVM optimization, which pays off only after minutes. Default: false. */
  readonly isLongRunning?: boolean;
  /** A logger to enable at info level. Others log only warnings and errors. */
  readonly logger?: string;
  /** A class directory to put on the classpath. It follows the jars, which a class archive requires. */
  readonly classes?: string;
}

/**
 * Returns the arguments for `java` to run a class.
 * @param libraries the directory of the Kafka jars
 * @param properties system properties
 */
export function javaArguments(
  className: string,
  libraries: string,
  properties: Readonly<Record<string, string>>,
  { memoryMb = 128, isLongRunning = false, classes }: ClassOptions,
): string[] {
  return [
    `-Xmx${memoryMb}m`,
    ...(isLongRunning ? [`-Xms${memoryMb}m`] : SHORT_RUN),
    ...Object.entries(properties).map(([name, value]) => `-D${name}=${value}`),
    '-cp',
    [`${libraries}/*`, ...(classes === undefined ? [] : [classes])].join(':'),
    className,
  ];
}
