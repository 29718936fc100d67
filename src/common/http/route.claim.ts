import type { IncomingMessage, ServerResponse } from 'node:http';
import type { HttpServer, OnModuleInit } from '@nestjs/common';
import type { ApplicationConfig, HttpAdapterHost } from '@nestjs/core';
import { settingsError } from '../../core/index.js';
import type { BodyReader, BodyRule } from './body.reader.js';
import { useBodyClaim } from './express-body.claim.js';
import { claimFastifyRoutes, type FastifyInstance } from './fastify-route.claim.js';
import { BATCH_PATH, RoutePaths } from './route-paths.js';
import { whenAdapterSet } from './when-adapter-set.js';

/** Express sets `path` to the path it routes by, without the query. */
type RoutedRequest = IncomingMessage & { readonly path: string };

/** The module that serves each path, per application. Each application has one adapter host. */
const served = new WeakMap<HttpAdapterHost, Map<string, string>>();

/**
 * Claims the bodies of a route and its batch route before any body parser sees them. A parser would decode, repair and
 * re-serialize data that must be kept byte for byte.
 *
 * Nest adds its parsers, then the routes, when the application is initialized. This provider is created earlier, so its
 * middleware runs before the parsers and its hook sees the routes. The global prefix may be set even later, so it is
 * resolved on the first request.
 */
export class RouteClaim implements OnModuleInit {
  private readonly paths: RoutePaths;
  private rules: ReadonlyMap<string, BodyRule> | undefined;

  /**
   * @param path the single-message route, without a leading slash
   * @throws {MmmqError} if another module serves the path, or the same module is imported twice
   */
  constructor(
    private readonly host: HttpAdapterHost,
    config: ApplicationConfig,
    private readonly bodies: BodyReader,
    path: string,
  ) {
    registerPaths(host, path, bodies.labels.module);
    this.paths = new RoutePaths(config, path);
    whenAdapterSet(host, () => {
      if (this.isOn('express')) useBodyClaim(host.httpAdapter, this.handle);
      if (this.isOn('fastify')) claimFastifyRoutes(host.httpAdapter.getInstance<FastifyInstance>(), this.paths, bodies);
    });
  }

  /** @throws {MmmqError} on a platform that is neither Express nor Fastify */
  onModuleInit(): void {
    if (isWithoutHttp(this.host)) return;
    const adapter: unknown = this.host.httpAdapter;
    if (isServingDirectly(adapter)) {
      for (const path of [this.paths.single, this.paths.batch]) adapter.serveDirectly('POST', path);
    }
    if (this.isOn('express') || this.isOn('fastify')) return;
    const { module, many } = this.bodies.labels;
    throw settingsError(
      `${module} supports ${many} only on Express and Fastify, but this application runs on ` +
        `${this.host.httpAdapter.getType()}: create it with @nestjs/platform-express or @nestjs/platform-fastify`,
    );
  }

  private isOn(platform: 'express' | 'fastify'): boolean {
    return !isWithoutHttp(this.host) && this.host.httpAdapter.getType() === platform;
  }

  private readonly handle = (request: IncomingMessage, response: ServerResponse, next: () => void): void => {
    const rule = request.method === 'POST' ? this.ruleOf((request as RoutedRequest).path) : undefined;
    if (rule === undefined) next();
    else this.bodies.claim(request, response, rule, next);
  };

  private ruleOf(path: string): BodyRule | undefined {
    const adapter: HttpServer = this.host.httpAdapter;
    const { caseSensitive = false, ignoreTrailingSlash = true } = adapter.getRouteMatchingOptions?.() ?? {};
    const slashless = ignoreTrailingSlash && path.length > 1 && path.endsWith('/') ? path.slice(0, -1) : path;
    this.rules ??= new Map([
      ...caseVariantsOf(this.paths.single, caseSensitive).map((variant) => [variant, this.bodies.single] as const),
      ...caseVariantsOf(this.paths.batch, caseSensitive).map((variant) => [variant, this.bodies.batch] as const),
    ]);
    return this.rules.get(slashless) ?? (caseSensitive ? undefined : this.rules.get(slashless.toLowerCase()));
  }
}

function isWithoutHttp(host: HttpAdapterHost): boolean {
  return (host.httpAdapter as HttpServer | null | undefined) == null;
}

/** With two routes on one path, the second is never called or the platform fails to start with an unhelpful error. */
function registerPaths(host: HttpAdapterHost, path: string, module: string): void {
  const owners = served.get(host) ?? new Map<string, string>();
  served.set(host, owners);
  for (const each of [path, `${path}/${BATCH_PATH}`]) {
    const owner = owners.get(each.toLowerCase());
    // Without HTTP nothing is served, so several brokers are allowed.
    if (owner === module && !isWithoutHttp(host)) {
      throw settingsError(
        `${module} is imported twice, but POST /${each} can be served only once per application: ` +
          'import it in the root module only',
      );
    }
    if (owner !== undefined && owner !== module) {
      throw settingsError(
        `${[owner, module].sort().join(' and ')} both serve POST /${each} in this application: give the consumer ` +
          `its own path, as in ConsumerModule.forRoot({ path: '/consumer/messages' }), ` +
          'and give its dispatchers the matching host, as in http://localhost:3000/consumer',
      );
    }
    owners.set(each.toLowerCase(), module);
  }
}

function caseVariantsOf(path: string, isCaseSensitive: boolean): string[] {
  return isCaseSensitive ? [path] : [path, path.toLowerCase()];
}

/** The subset of `BrokerExpressAdapter` used here. A directly served route skips body parsers and needs no claim. */
interface DirectlyServing {
  serveDirectly(method: string, url: string): void;
}

function isServingDirectly(adapter: unknown): adapter is DirectlyServing {
  return typeof adapter === 'object' && adapter !== null && 'serveDirectly' in adapter;
}
