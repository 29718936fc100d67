import { NestFactory } from '@nestjs/core';
import { BrokerExpressAdapter } from 'mmmq/express';
import { Producer } from 'mmmq/producer';
import { AppModule, PORT } from './app.module';
import { Journal } from './orders';
import { useOtherSubpaths } from './subpaths';

async function bootstrap(): Promise<void> {
  const app = await NestFactory.create(AppModule, new BrokerExpressAdapter(), { logger: ['error'] });
  await app.listen(PORT, '127.0.0.1');
  const journal = app.get(Journal);
  await app.get(Producer).produce('order.created', { id: 7 });
  await journal.written('Order 7 from order.created');
  await app.close();
  console.log(JSON.stringify({ journal: journal.lines, ...(await useOtherSubpaths()) }));
}

void bootstrap();
