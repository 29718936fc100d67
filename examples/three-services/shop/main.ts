import { Logger, ValidationPipe } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module.js';
import { shopSettings } from './shop.settings.js';

const app = await NestFactory.create(AppModule);
app.useGlobalPipes(new ValidationPipe({ whitelist: true, transform: true }));
// On a signal, the shop spools the messages that the broker has not acknowledged yet.
app.enableShutdownHooks([], { useProcessExit: true });
await app.listen(shopSettings.port, shopSettings.host);
Logger.log(`listening on ${await app.getUrl()}/orders`, 'Shop');
