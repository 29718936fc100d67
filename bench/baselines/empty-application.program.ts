import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { endWithStartCost } from '../harness/start-cost.js';

@Injectable()
class Mailer {}

@Module({ providers: [Mailer] })
class AppModule {}

await NestFactory.createApplicationContext(AppModule, { logger: false });
endWithStartCost();
