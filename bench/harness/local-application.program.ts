import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessageListener } from 'mmmq/consumer';
import { LocalModule } from 'mmmq/local';
import { Producer } from 'mmmq/producer';
import { endWithStartCost } from './start-cost.js';

// listener-application.program.ts on LocalModule. It is a program of its own, because its imports are what is measured.
process.chdir(JSON.parse(process.argv[2] ?? '') as string);

@Injectable()
class Mailer {
  @MessageListener('order.*')
  onOrder(): void {
    endWithStartCost();
  }
}

@Module({ imports: [LocalModule.forRoot()], providers: [Mailer] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: false });
await app.get(Producer).produce('order.created', { id: 7 });
