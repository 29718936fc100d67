import { NestFactory } from '@nestjs/core';
import { BrokerExpressAdapter } from 'mmmq/express';
import { Producer } from 'mmmq/producer';
import { AppModule, PORT } from './app.module';
import { useDurableHandlers } from './durable-handlers';
import { Journal } from './orders';
import { ShopModule } from './shop.module';
import { useOtherSubpaths } from './subpaths';

async function runShop(): Promise<string[]> {
  const shop = await NestFactory.create(ShopModule, { logger: ['error'] });
  await shop.init();
  const journal = shop.get(Journal);
  await shop.get(Producer).produce('order.created', { id: 8 });
  await journal.written('listener: no card for order 8');
  await shop.close();
  return journal.lines;
}

async function bootstrap(): Promise<void> {
  const app = await NestFactory.create(AppModule, new BrokerExpressAdapter(), { logger: ['error'] });
  await app.listen(PORT, '127.0.0.1');
  const journal = app.get(Journal);
  await app.get(Producer).produce('order.created', { id: 7 });
  await journal.written('Order 7 from order.created');
  await app.close();
  const [shop, durable] = [await runShop(), await useDurableHandlers()];
  console.log(JSON.stringify({ journal: journal.lines, shop, durable, ...(await useOtherSubpaths()) }));
}

void bootstrap();
