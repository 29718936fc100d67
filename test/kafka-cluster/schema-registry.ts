import { execFile, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp } from 'node:fs/promises';
import { createServer as createPlainServer, request, type Server } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from './eventually.js';
import { fetchSchemaRegistry } from './jar-installation.js';
import { findPort } from './node-ports.js';
import { kafkaClusterDirectory } from './pom.js';
import { Watchdog } from './watchdog.js';

const START_LIMIT_MS = 180_000;
const QUICK_JVM = ['-Xmx256m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];

/** Apicurio Registry with Confluent's API, on 127.0.0.1 and in memory. */
export class SchemaRegistryServer {
  private readonly gateways: Server[] = [];

  private constructor(
    readonly url: string,
    private readonly watchdog: Watchdog,
    private readonly process: ChildProcess,
  ) {}

  /** Takes about 10 s. */
  static async start(): Promise<SchemaRegistryServer> {
    const { java, jar } = await fetchSchemaRegistry();
    const [cwd, port] = [await mkdtemp(join(tmpdir(), 'mmmq-registry-')), await findPort(undefined)];
    const watchdog = Watchdog.start(cwd);
    const properties = [
      'quarkus.http.host=127.0.0.1',
      `quarkus.http.port=${port}`,
      'quarkus.management.host=127.0.0.1',
      'quarkus.management.port=0',
      `java.io.tmpdir=${cwd}`,
    ];
    const args = [...QUICK_JVM, ...properties.map((each) => `-D${each}`), '-jar', jar];
    const child = watchdog.spawn(java, args, { cwd, output: 'pipe' });
    let log = '';
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk: Buffer) => (log = (log + chunk.toString()).slice(-4000)));
    const url = `http://127.0.0.1:${port}/apis/ccompat/v7`;
    const isOver = async (): Promise<boolean> => child.exitCode !== null || (await fetch(`${url}/subjects`)).ok;
    await eventually('the schema registry starts', isOver, START_LIMIT_MS);
    if (child.exitCode !== null) throw new Error(`the schema registry exited during startup: ${log}`);
    return new SchemaRegistryServer(url, watchdog, child);
  }

  /** Runs the work while the registry answers nothing. */
  async whileFrozen(work: () => Promise<void>): Promise<void> {
    this.process.kill('SIGSTOP');
    const isSilent = (): Promise<boolean> =>
      fetch(`${this.url}/subjects`, { signal: AbortSignal.timeout(200) }).then(
        () => false,
        () => true,
      );
    try {
      await eventually('the schema registry stops', isSilent, START_LIMIT_MS);
      await work();
    } finally {
      this.process.kill('SIGCONT');
    }
  }

  /**
   * Puts a gateway with TLS in front of it. Apicurio itself would need an identity provider.
   * @returns the URL that accepts only this header `authorization`
   */
  secured(certificate: { readonly cert: string; readonly key: string }, authorization: string): Promise<string> {
    return this.gateway(createServer(certificate), 'https', { authorization }, (path) => path);
  }

  /**
   * Adds what Confluent Cloud has and Apicurio lacks: headers that each request needs, and schema GUIDs.
   * @param ids by GUID
   */
  likeConfluentCloud(
    headers: Readonly<Record<string, string>>,
    ids: Readonly<Record<string, string>>,
  ): Promise<string> {
    return this.gateway(createPlainServer(), 'http', headers, (path) =>
      path.replace(/guids\/([\w-]+)/, (_, guid: string) => `ids/${ids[guid] ?? 99_999}`),
    );
  }

  /** Returns a URL at which the subject is gone. Apicurio refuses to delete one that another schema refers to. */
  withoutSubject(subject: string): Promise<string> {
    return this.gateway(createPlainServer(), 'http', {}, (path) => path.replace(subject, 'gone'));
  }

  private async gateway(
    gateway: Server,
    scheme: string,
    required: Readonly<Record<string, string>>,
    rewrite: (path: string) => string,
  ): Promise<string> {
    const { origin, pathname } = new URL(this.url);
    gateway.on('request', (incoming, response) => {
      const { method, headers } = incoming;
      const path = rewrite(incoming.url ?? '/');
      if (Object.entries(required).some(([name, value]) => headers[name] !== value))
        return void response.writeHead(401).end(JSON.stringify({ message: `refused ${headers.authorization}` }));
      const forwarded = request(origin, { path, method, headers, agent: false }, (reply) =>
        reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
      );
      incoming.pipe(forwarded.on('error', () => response.destroy()));
    });
    this.gateways.push(gateway);
    await once(gateway.listen(0, '127.0.0.1'), 'listening');
    return `${scheme}://127.0.0.1:${(gateway.address() as AddressInfo).port}${pathname}`;
  }

  async call(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
    const headers = { 'content-type': 'application/vnd.schemaregistry.v1+json' };
    const response = await fetch(`${this.url}${path}`, {
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    });
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
    return (await response.json()) as Record<string, unknown>;
  }

  /** Runs the commands of FrameTool.java in one JVM, and returns the result of each. */
  async java(...commands: (readonly [command: 'read' | 'avro' | 'protobuf', ...string[]])[]): Promise<string[]> {
    const { java, jar } = await fetchSchemaRegistry();
    const program = [
      '-cp',
      join(dirname(jar), 'lib/main/*'),
      join(kafkaClusterDirectory(), 'FrameTool.java'),
      this.url,
    ];
    const { stdout } = await promisify(execFile)(java, [...QUICK_JVM, ...program, ...commands.flat()]);
    return stdout.trimEnd().split('\n').slice(-commands.length);
  }

  close(): Promise<void> {
    for (const gateway of this.gateways) gateway.close().closeAllConnections();
    return this.watchdog.close();
  }
}
