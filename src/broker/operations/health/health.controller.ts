import { Controller, Get, Header, Inject, VERSION_NEUTRAL } from '@nestjs/common';
import { HealthReporter, NOT_CACHED, type HealthReport } from '../../../common/health/index.js';
import { BrokerHealthIndicator } from './broker.health-indicator.js';

@Controller({ path: 'health', version: VERSION_NEUTRAL })
export class HealthController {
  constructor(
    @Inject(HealthReporter) private readonly health: HealthReporter,
    @Inject(BrokerHealthIndicator) private readonly broker: BrokerHealthIndicator,
  ) {}

  /** 200 while the process responds. Restart it otherwise. */
  @Get('live')
  @Header('Cache-Control', NOT_CACHED)
  live(): HealthReport {
    return this.health.report();
  }

  /** 200 if the broker accepts publishes. Otherwise 503, with its state or each topic that rejects appends and why. */
  @Get('ready')
  @Header('Cache-Control', NOT_CACHED)
  async ready(): Promise<HealthReport> {
    return this.health.report(await this.broker.check());
  }
}
