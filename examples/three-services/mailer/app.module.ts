import { Module } from '@nestjs/common';
import { ConsumerModule, InMemoryDeduplication } from 'mmmq/consumer';
import { MailServer } from './mail-server.js';
import { Mailer } from './mailer.js';

/** Delivery is at least once. A redelivered message is not mailed again, unless this process has restarted. */
@Module({
  imports: [ConsumerModule.forRoot({ deduplication: new InMemoryDeduplication() })],
  providers: [Mailer, MailServer],
})
export class AppModule {}
