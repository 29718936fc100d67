import type { ServerResponse } from 'node:http';
import { Controller, Get, Inject, NotFoundException, Res, VERSION_NEUTRAL } from '@nestjs/common';
import { BrokerMetrics } from './broker-metrics.js';

@Controller({ path: 'metrics', version: VERSION_NEUTRAL })
export class MetricsController {
  constructor(@Inject(BrokerMetrics) private readonly metrics: BrokerMetrics) {}

  /** Serves the Prometheus text format. Only the Kafka bridge has metrics, so the route is 404 without it. */
  @Get()
  async scrape(@Res({ passthrough: true }) response: ServerResponse): Promise<string> {
    if (!this.metrics.isEnabled)
      throw new NotFoundException("no dispatcher has a Kafka target; the broker's metrics are on the admin port");
    const registry = await this.metrics.registry();
    if (registry === undefined) {
      throw new NotFoundException('metrics need prom-client, which is not installed: run "npm install prom-client@15"');
    }
    // @Header would also apply to a 404, and Nest logs a warning for each such response.
    response.setHeader('content-type', 'text/plain; version=0.0.4; charset=utf-8');
    return registry.metrics();
  }
}
