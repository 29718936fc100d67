import type { HttpAdapterHost } from '@nestjs/core';
import { whenAdapterSet, type FastifyInstance } from '../../../common/http/index.js';

/**
 * On Fastify, turns a route's last parameter into the wildcard `*`, which also matches a path that ends in a slash.
 * Nest strips that slash from a route, and no wildcard syntax suits both Fastify and every version of Express.
 * Call it before the application is initialized.
 */
export function useWildcardOnFastify(host: HttpAdapterHost, parameter: string): void {
  whenAdapterSet(host, () => {
    if (host.httpAdapter?.getType() !== 'fastify') return;
    host.httpAdapter.getInstance<FastifyInstance>().addHook('onRoute', (route) => {
      if (route.url.endsWith(`/:${parameter}`)) route.url = route.url.replace(`:${parameter}`, '*');
    });
  });
}
