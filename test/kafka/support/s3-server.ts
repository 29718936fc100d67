import { execFile, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { copyFile, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { S3 } from '@aws-sdk/client-s3';
import { eventually } from '../../kafka-cluster/eventually.js';
import { NotInstalledError } from '../../kafka-cluster/installation.js';
import { cached } from '../../kafka-cluster/jar-installation.js';
import { findPorts } from '../../kafka-cluster/node-ports.js';
import { Watchdog } from '../../kafka-cluster/watchdog.js';

const run = promisify(execFile);

const VERSION = '4.18';
const START_LIMIT_MS = 120_000;
const SECRET = 'only-for-tests';
/** By access key. */
const ACTIONS = {
  admin: ['Admin', 'Read', 'Write', 'List'],
  writer: ['Read', 'Write', 'List'],
  reader: ['Read', 'List'],
  acme: ['Read:claims/tenants/acme/*', 'List:claims/tenants/acme/*'],
};

/** Without these, the SDK reads the user's AWS files, and may ask a metadata address for credentials or a region. */
const ISOLATED_SDK = {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_DEFAULTS_MODE: 'standard',
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  AWS_REGION: 'us-east-1',
};

/** `weed` on the PATH, or else conda-forge's (75 MB), which is downloaded once. */
async function findSeaweedFs(): Promise<string> {
  if (await run('weed', ['version']).then(Boolean, () => false)) return 'weed';
  const directory = await cached(`seaweedfs-${VERSION}`, async (target) => {
    const prefix = join(target, 'environment');
    const channel = ['--override-channels', '--channel', 'conda-forge'];
    await run('micromamba', ['create', '--yes', '--prefix', prefix, ...channel, `seaweedfs=${VERSION}`]).catch(
      (cause) => {
        const remedy = 'put its weed on the PATH, or install micromamba';
        throw new NotInstalledError(`could not download SeaweedFS ${VERSION}: ${remedy}`, { cause });
      },
    );
    await copyFile(join(prefix, 'bin/weed'), join(target, 'weed'));
    await rm(prefix, { recursive: true });
  });
  return join(directory, 'weed');
}

/** SeaweedFS with its S3 gateway, on 127.0.0.1. */
export class S3Server {
  readonly bucket = 'claims';
  readonly admin: S3;
  private readonly clients: S3[] = [];

  private constructor(
    readonly port: number,
    private readonly ports: readonly number[],
    private readonly watchdog: Watchdog,
    private readonly process: ChildProcess,
  ) {
    this.admin = this.client('admin');
  }

  /** Takes about 25 s, mostly idle. */
  static async start(): Promise<S3Server> {
    Object.assign(process.env, ISOLATED_SDK);
    const weed = await findSeaweedFs();
    const cwd = await mkdtemp(join(tmpdir(), 'mmmq-s3-'));
    const watchdog = Watchdog.start(cwd);
    const identities = Object.entries(ACTIONS).map(([name, actions]) => ({
      name,
      actions,
      credentials: [{ accessKey: name, secretKey: SECRET }],
    }));
    await writeFile(join(cwd, 's3.json'), JSON.stringify({ identities }));
    const nodes = await findPorts(4, false);
    const args = [
      'server',
      '-s3',
      '-s3.config=s3.json',
      `-dir=${cwd}`,
      '-ip=127.0.0.1',
      '-ip.bind=127.0.0.1',
      '-master.telemetry=false',
      '-s3.port.iceberg=0',
      '-master.volumeSizeLimitMB=64',
      '-volume.max=100',
      '-volume.minFreeSpace=0',
      ...['s3', 'master', 'volume', 'filer'].flatMap((part, at) => [
        `-${part}.port=${nodes[at].clients}`,
        `-${part}.port.grpc=${nodes[at].internal}`,
      ]),
    ];
    const child = watchdog.spawn(weed, args, { cwd, output: 'pipe' });
    let log = '';
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk: Buffer) => (log = (log + chunk.toString()).slice(-4000)));
    const ports = nodes.flatMap(({ clients, internal }) => [clients, internal]);
    const server = new S3Server(nodes[0].clients, ports, watchdog, child);
    try {
      await eventually('SeaweedFS stores an object', () => server.isWritable(), START_LIMIT_MS);
      return server;
    } catch (cause) {
      await server.close();
      throw new Error(`SeaweedFS did not start: ${log}`, { cause });
    }
  }

  /** The whole environment of a program whose client takes its settings from there. */
  get environment(): Record<string, string> {
    const credentials = { AWS_ACCESS_KEY_ID: 'writer', AWS_SECRET_ACCESS_KEY: SECRET };
    return { ...ISOLATED_SDK, ...credentials, AWS_ENDPOINT_URL: `http://127.0.0.1:${this.port}` };
  }

  /** @param options.port of a proxy to this server */
  client(name: keyof typeof ACTIONS, { port = this.port, secret = SECRET, maxAttempts = 1 } = {}): S3 {
    const credentials = { accessKeyId: name, secretAccessKey: secret };
    const client = new S3({ endpoint: `http://127.0.0.1:${port}`, forcePathStyle: true, credentials, maxAttempts });
    this.clients.push(client);
    return client;
  }

  /** A place for the objects of one test. */
  newPrefix(): string {
    return `${randomUUID()}/`;
  }

  async keys(Prefix: string): Promise<string[]> {
    const { Contents = [] } = await this.admin.listObjectsV2({ Bucket: this.bucket, Prefix });
    return Contents.map(({ Key = '' }) => Key.slice(Prefix.length));
  }

  /** Runs the work while the server answers nothing. */
  async whileFrozen(work: () => Promise<void>): Promise<void> {
    this.process.kill('SIGSTOP');
    const isStopped = async (): Promise<boolean> =>
      (await run('ps', ['-o', 'stat=', '-p', `${this.process.pid}`])).stdout.includes('T');
    try {
      await eventually('SeaweedFS stops', isStopped, START_LIMIT_MS);
      await work();
    } finally {
      this.process.kill('SIGCONT');
    }
  }

  async close(): Promise<void> {
    for (const client of this.clients) client.destroy();
    await this.watchdog.close();
    // SeaweedFS has no option for the place of its gRPC sockets.
    const ours = new RegExp(`^seaweedfs-[a-z3-]+-(?:${this.ports.join('|')})\\.sock$`);
    for (const name of await readdir('/tmp')) if (ours.test(name)) await rm(join('/tmp', name), { force: true });
  }

  private async isWritable(): Promise<boolean> {
    const { Buckets = [] } = await this.admin.listBuckets();
    if (Buckets.length === 0) await this.admin.createBucket({ Bucket: this.bucket });
    // After its first write, a new master holds all others for 15 s.
    for (const Key of ['first', 'second']) await this.admin.putObject({ Bucket: this.bucket, Key, Body: Key });
    return true;
  }
}
