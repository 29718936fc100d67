import { Logger } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module.js';
import { mailerSettings } from './mailer.settings.js';

const app = await NestFactory.create(AppModule);
// On a signal, the mailer first finishes and acknowledges the mails in progress.
app.enableShutdownHooks([], { useProcessExit: true });
await app.listen(mailerSettings.port, mailerSettings.host);
Logger.log(`listening on ${await app.getUrl()}/messages, writing mails to ${mailerSettings.mailServerDir}`, 'Mailer');
