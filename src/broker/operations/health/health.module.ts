import { Module } from '@nestjs/common';
import { HealthReporter } from '../../../common/health/index.js';
import { BrokerHealthIndicator } from './broker.health-indicator.js';
import { HealthController } from './health.controller.js';

/** `GET /health/live` and `GET /health/ready`, for an application that imports `BrokerModule`. */
@Module({
  controllers: [HealthController],
  providers: [BrokerHealthIndicator, HealthReporter],
})
export class HealthModule {}
