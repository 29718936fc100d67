import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  Controller,
  Get,
  Inject,
  Param,
  Post,
  type Provider,
  Req,
  Res,
  type Type,
  VERSION_NEUTRAL,
} from '@nestjs/common';
import { ApplicationConfig, HttpAdapterHost } from '@nestjs/core';
import {
  claimFastifyRoute,
  type FastifyInstance,
  type PlatformRequest,
  type PlatformResponse,
  RoutePaths,
  useBodyClaim,
  whenAdapterSet,
} from '../../common/http/index.js';
import { settingsError } from '../../core/index.js';
import { routePathOf } from '../publish/index.js';
import { BROKER_SETTINGS, type BrokerSettings } from '../settings/index.js';
import { QueueEndpoint } from './queue.endpoint.js';

/** The POST routes below the path. An application may serve others there. */
const WITH_BODY = /^(?:calls|[^/]+\/(?:take|jobs|jobs\/[^/]+\/(?:extend|complete|fail)))\/?$/;

/** What a broker adds to its module. */
export interface QueueRoutes {
  readonly controllers: readonly Type[];
  readonly providers: readonly Provider[];
}

interface Names {
  readonly queue: string;
  readonly id: string;
}

/**
 * Validates the option `queuesPath` and removes its leading slash.
 * @throws {InvalidValueError} if the path is invalid
 */
export function queuesPathOf(path: unknown, origin: string): string | undefined {
  return path === undefined ? undefined : routePathOf('queuesPath', path, '/broker/queues', origin);
}

/** @param path undefined for a broker that does not serve its queues */
export function queueRoutesAt(path: string | undefined): QueueRoutes {
  if (path === undefined)
    return {
      controllers: [],
      providers: [{ provide: Symbol('mmmq.queues-check'), inject: [BROKER_SETTINGS], useFactory: assertNotServed }],
    };
  const claim: Provider = {
    provide: Symbol('mmmq.queue-bodies'),
    inject: [HttpAdapterHost, ApplicationConfig, QueueEndpoint],
    useFactory: (host: HttpAdapterHost, config: ApplicationConfig, endpoint: QueueEndpoint) =>
      claimBodies(host, new RoutePaths(config, `${path}/calls`), endpoint),
  };
  return { controllers: [controllerAt(path)], providers: [QueueEndpoint, claim] };
}

/** Nest needs the routes before it calls the factory of the settings. */
function assertNotServed({ queues }: BrokerSettings): void {
  if (queues.serve !== true) return;
  throw settingsError(
    "queues.serve is true, but the queues have no routes: pass queuesPath: '/queues' to BrokerModule.forRootAsync, " +
      'next to useFactory; LocalModule does not serve queues over HTTP',
  );
}

/** Keeps the application's body parsers away, as `RouteClaim` does. The global prefix is set later than this runs. */
function claimBodies(host: HttpAdapterHost, calls: RoutePaths, endpoint: QueueEndpoint): void {
  const isOwn = (path: string): boolean => {
    const base = calls.single.slice(0, -'calls'.length).toLowerCase();
    const lowerCase = path.toLowerCase();
    return lowerCase.startsWith(base) && WITH_BODY.test(lowerCase.slice(base.length));
  };
  whenAdapterSet(host, () => {
    const adapter = host.httpAdapter;
    if (adapter.getType() === 'fastify')
      adapter.getInstance<FastifyInstance>().addHook('onRoute', (route) => {
        if (route.method === 'POST' && isOwn(route.url)) claimFastifyRoute(route, endpoint, endpoint.rule);
      });
    else
      useBodyClaim(
        adapter,
        (request: IncomingMessage & { path: string }, response: ServerResponse, next: () => void) => {
          if (request.method === 'POST' && isOwn(request.path)) endpoint.claim(request, response, endpoint.rule, next);
          else next();
        },
      );
  });
}

/** Guards apply as usual. Interceptors and filters cannot change a response, which is written directly. */
function controllerAt(path: string): Type {
  @Controller({ path, version: VERSION_NEUTRAL })
  class QueuesController {
    constructor(@Inject(QueueEndpoint) private readonly endpoint: QueueEndpoint) {}

    @Post('calls')
    calls(@Req() request: PlatformRequest, @Res() response: PlatformResponse): Promise<void> {
      return this.endpoint.calls(request, response);
    }

    @Post(':queue/jobs')
    add(@Req() request: PlatformRequest, @Res() response: PlatformResponse, @Param() names: Names): Promise<void> {
      return this.endpoint.plain('add', request, response, names);
    }

    @Get(':queue/jobs/:id')
    get(@Req() request: PlatformRequest, @Res() response: PlatformResponse, @Param() names: Names): Promise<void> {
      return this.endpoint.plain('get', request, response, names);
    }

    @Post(':queue/take')
    take(@Req() request: PlatformRequest, @Res() response: PlatformResponse, @Param() names: Names): Promise<void> {
      return this.endpoint.plain('take', request, response, names);
    }

    @Post(':queue/jobs/:id/extend')
    extend(@Req() request: PlatformRequest, @Res() response: PlatformResponse, @Param() names: Names): Promise<void> {
      return this.endpoint.plain('extend', request, response, names);
    }

    @Post(':queue/jobs/:id/complete')
    complete(@Req() request: PlatformRequest, @Res() response: PlatformResponse, @Param() names: Names): Promise<void> {
      return this.endpoint.plain('complete', request, response, names);
    }

    @Post(':queue/jobs/:id/fail')
    fail(@Req() request: PlatformRequest, @Res() response: PlatformResponse, @Param() names: Names): Promise<void> {
      return this.endpoint.plain('fail', request, response, names);
    }
  }
  return QueuesController;
}
