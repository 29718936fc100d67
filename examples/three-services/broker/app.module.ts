import { Module } from '@nestjs/common';
import { BrokerModule, DispatcherModule } from 'mmmq';
import { brokerSettings } from './broker.settings.js';

@Module({
  imports: [
    BrokerModule.forRoot({ storage: { rootDir: brokerSettings.dataDir } }),
    DispatcherModule.forRoot([
      {
        name: 'mailer',
        host: brokerSettings.mailerUrl,
        patterns: ['order.*'],
        // After a long outage, the mailer gets its first order within two seconds instead of a minute.
        backoff: { maxMs: 2000 },
        // The backlog then needs only a few requests.
        batch: { maxMessages: 100 },
      },
    ]),
  ],
})
export class AppModule {}
