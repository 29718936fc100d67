// An application with an embedded broker on the built package. Its argument is JSON: what the application has.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { BrokerModule, OperationsModule } from 'mmmq';
import { ConsumerModule } from 'mmmq/consumer';
import { BrokerExpressAdapter } from 'mmmq/express';

const { broker, operations, consumer, prefix, hasEnhancers, hasMiddleware } = JSON.parse(process.argv[2]);

class AppModule {}
const imports = [
  BrokerModule.forRoot(broker),
  operations && OperationsModule.forRoot(operations),
  consumer && ConsumerModule.forRoot(consumer),
];
Module({ imports: imports.filter(Boolean) })(AppModule);

const app = await NestFactory.create(AppModule, new BrokerExpressAdapter(), { logger: ['error'] });
app.disable('x-powered-by');
if (prefix !== undefined) app.setGlobalPrefix(prefix);

const note = (response, name) => response.appendHeader('x-ran', name);
if (hasMiddleware) app.use((_request, response, next) => (note(response, 'middleware'), next()));
if (hasEnhancers) {
  app.useGlobalGuards({ canActivate: (context) => (note(context.switchToHttp().getResponse(), 'guard'), true) });
  app.useGlobalInterceptors({
    intercept: (context, next) => (note(context.switchToHttp().getResponse(), 'interceptor'), next.handle()),
  });
}

await app.listen(0, '127.0.0.1');
console.log(`ready on ${await app.getUrl()}`);
