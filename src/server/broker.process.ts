import type { AddressInfo } from 'node:net';
import type { INestApplication } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type { NestExpressApplication } from '@nestjs/platform-express';
import type { Server } from 'node:http';
import { Server as HttpsServer } from 'node:https';
import { AppModule } from '../app.module.js';
import { type BrokerSettings, withKebabNames } from '../broker/settings/index.js';
import { settingsConfiguration } from '../broker/settings/standalone/index.js';
import { FILE_SYSTEM } from '../broker/storage/index.js';
import { TopicQueueService } from '../broker/topic-queue/index.js';
import type { NodeFileSystem } from '../foundation/common/file-system/index.js';
import { MmmqError } from '../foundation/core/index.js';
import { BrokerExpressAdapter } from '../broker/express/index.js';
import { adminApplication, listenForOperators } from './admin.server.js';
import { BrokerLogger } from './broker.logger.js';
import { limitConnections } from './connection-limit.js';
import { warnIfOpenToNetwork } from './open-access.warning.js';
import { announce, announceFailure, setLogFormat } from './process-output.js';
import { ServerCertificate } from './server-certificate.js';
import type { StopSignal, StopSignals } from './stop-signals.js';
import { warnOfUnreadSettings } from './unread-settings.warning.js';

/** Timeouts for receiving a whole request and for receiving its headers. */
const REQUEST_TIMEOUT_MS = 60_000;
const HEADERS_TIMEOUT_MS = 20_000;
/** Longer than the usual client timeout, so that the client closes an idle connection first. */
const KEEP_ALIVE_TIMEOUT_MS = 65_000;

/** The admin port must not use up the file descriptors that publishes need. */
const MAX_ADMIN_CONNECTIONS = 256;

/** How long requests in flight may take after a stop signal. */
const DRAIN_DEADLINE_MS = 10_000;
const CLOSE_IDLE_CONNECTIONS_EVERY_MS = 50;
/** A signal within this time of the first counts as the same one. */
const REPEATED_SIGNAL_MS = 500;
/** The process exits unconditionally this long after `shutdownGraceMs`. The grace periods in deploy/ must be longer. */
export const STOP_MARGIN_MS = 15_000;

/**
 * Runs the standalone broker. It prints one line when ready, or one message if startup fails. On SIGTERM or SIGINT it
 * drains and exits with 0. On an uncaught error it exits with 1.
 *
 * A signal during startup exits immediately: startup may take minutes and is crash-safe at every point.
 */
export async function runBroker(signals: StopSignals): Promise<void> {
  // Also receives unhandled rejections.
  process.on('uncaughtException', (error) => exitWithError(error));
  // A closed log stream must not stop deliveries.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
  try {
    // Read before the application exists, because its server is created with the certificate.
    const settings = settingsConfiguration();
    setLogFormat(settings.log.format);
    const certificate = settings.server.tls && new ServerCertificate(settings.server.tls);
    const options = {
      bodyParser: false,
      abortOnError: false,
      logger: new BrokerLogger(),
      ...(certificate && { httpsOptions: certificate.options }),
    };
    const app = await NestFactory.create<NestExpressApplication>(AppModule, new BrokerExpressAdapter(), options);
    app.get<NodeFileSystem>(FILE_SYSTEM).allowInlineWrites();
    const server = configureServer(app, settings.server.maxConnections, certificate);
    await app.init();
    const { port: adminPort, host: adminHost } = settings.operations.admin;
    const admin = adminPort === undefined ? undefined : await adminApplication(app, options);
    signals.setHandler(createStopHandler(app, admin, settings.broker.shutdownGraceMs + STOP_MARGIN_MS));
    warnIfOpenToNetwork(settings);
    warnOfUnreadSettings(process.cwd(), process.env);
    await app.listen(settings.server.port, settings.server.host);
    if (admin !== undefined) {
      const adminServer = configureServer(admin, MAX_ADMIN_CONNECTIONS, certificate);
      await listenForOperators(admin, adminPort as number, adminHost);
      announce(`the console is at ${urlOf(adminServer, certificate)}/console/ and the admin API at /admin/v1`);
    }
    announce(`mmmq is ready on ${urlOf(server, certificate)} with ${storeOf(settings.broker)}`);
  } catch (error) {
    exitWithError(error);
  }
}

function configureServer(
  app: NestExpressApplication,
  maxConnections: number,
  certificate: ServerCertificate | undefined,
): Server {
  app.disable('x-powered-by');
  const server: Server = app.getHttpServer();
  server.requestTimeout = REQUEST_TIMEOUT_MS;
  server.headersTimeout = HEADERS_TIMEOUT_MS;
  server.keepAliveTimeout = KEEP_ALIVE_TIMEOUT_MS;
  if (server instanceof HttpsServer) certificate?.keepCurrent(server);
  limitConnections(server, maxConnections);
  return server;
}

function urlOf(server: Server, certificate: ServerCertificate | undefined): string {
  const { address, family, port } = server.address() as AddressInfo;
  // In Bun, both kinds of server have the same class.
  const protocol = certificate === undefined ? 'http' : 'https';
  return `${protocol}://${family === 'IPv6' ? `[${address}]` : address}:${port}`;
}

function createStopHandler(
  app: INestApplication<Server>,
  admin: INestApplication<Server> | undefined,
  deadlineMs: number,
): (signal: StopSignal) => void {
  let isStopping = false;
  let canForceExit = false;
  return (signal) => {
    if (isStopping) {
      // A second signal forces the exit. But one Ctrl-C may arrive twice, from the terminal and from a parent process.
      if (canForceExit) exitWithError(`stopped immediately on a second ${signal}; acknowledged messages are on disk`);
      return;
    }
    isStopping = true;
    // setImmediate lets a duplicate signal that was delayed by a busy event loop be handled first.
    setTimeout(() => setImmediate(() => (canForceExit = true)), REPEATED_SIGNAL_MS).unref();
    announce(`mmmq stops on ${signal}`);
    setTimeout(() => exitWithError(`shutdown did not finish within ${deadlineMs} ms`), deadlineMs).unref();
    for (const each of [app, admin]) if (each !== undefined) drainConnections(each.getHttpServer());
    // A closed application resolves no providers. Nest swallows hook errors, so the result is read from the service.
    const topicQueues = app.get(TopicQueueService);
    Promise.all([app.close(), admin?.close()]).then(
      () =>
        topicQueues.isClosed
          ? process.exit(0)
          : exitWithError('the log could not be closed cleanly; acknowledged messages are on disk'),
      (error: unknown) => exitWithError(error),
    );
  };
}

/** Closes idle connections immediately, and busy ones after their response or at the deadline. */
function drainConnections(server: Server): void {
  const idle = setInterval(() => server.closeIdleConnections(), CLOSE_IDLE_CONNECTIONS_EVERY_MS);
  const deadline = setTimeout(() => server.closeAllConnections(), DRAIN_DEADLINE_MS);
  server.once('close', () => {
    clearInterval(idle);
    clearTimeout(deadline);
  });
}

/** Prints one message and exits with 1. Known errors get advice and other errors get a stack trace. */
function exitWithError(error: unknown): never {
  announceFailure(messageOf(error));
  process.exit(1);
}

function messageOf(error: unknown): string {
  // The Kafka options are validated with the names that they have in code, but come from the settings file here.
  if (error instanceof MmmqError)
    return /^mmmq\.kafka[: ]/.test(error.message) ? withKebabNames(error.message) : error.message;
  if (!(error instanceof Error)) return String(error);
  if ('code' in error && error.code === 'EADDRINUSE')
    return `${error.message}: another process is using the port; set --port, server.port or SERVER_PORT`;
  if (
    'code' in error &&
    (error.code === 'EADDRNOTAVAIL' || error.code === 'ENOTFOUND' || error.code === 'EACCES') &&
    'syscall' in error
  ) {
    return (
      `${error.message}: set server.host and server.port, or SERVER_HOST and SERVER_PORT, ` +
      'to an address that this machine can listen on'
    );
  }
  return error.stack ?? error.message;
}

function storeOf({ engine, storage }: BrokerSettings): string {
  return engine === 'file' ? `the data directory ${storage.rootDir}` : `the ${engine} engine`;
}
