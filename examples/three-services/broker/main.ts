import { Logger } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type { NestExpressApplication } from '@nestjs/platform-express';
import { BrokerExpressAdapter } from 'mmmq/express';
import { AppModule } from './app.module.js';
import { brokerSettings } from './broker.settings.js';

const app = await NestFactory.create<NestExpressApplication>(AppModule, new BrokerExpressAdapter());
app.disable('x-powered-by');
// On a signal, the broker finishes the deliveries in flight and closes its files.
app.enableShutdownHooks([], { useProcessExit: true });
await app.listen(brokerSettings.port, brokerSettings.host);
Logger.log(`listening on ${await app.getUrl()}, storing messages in ${brokerSettings.dataDir}`, 'Broker');
