import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessageListener, MmmqModule, Producer } from 'mmmq';
import { endWithStartCost } from './start-cost.js';

// One listener, in the directory that is given as JSON. It ends when the listener has the message.
process.chdir(JSON.parse(process.argv[2] ?? '') as string);

@Injectable()
class Mailer {
  @MessageListener('order.*')
  onOrder(): void {
    endWithStartCost();
  }
}

@Module({ imports: [MmmqModule.forRoot()], providers: [Mailer] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: false });
await app.get(Producer).produce('order.created', { id: 7 });
