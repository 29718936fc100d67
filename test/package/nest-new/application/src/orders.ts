import { EventEmitter } from 'node:events';
import { Body, Controller, Inject, Injectable, Module, Post, Scope, UseGuards } from '@nestjs/common';
import type { CanActivate, ExecutionContext, OnModuleDestroy } from '@nestjs/common';
import { REQUEST } from '@nestjs/core';
import { IsInt } from 'class-validator';
import { MessageListener, type MessageContext } from 'mmmq/consumer';
import { Producer } from 'mmmq/producer';

export class Order {
  @IsInt()
  id!: number;
}

/** Records what happened, in order. It stands for a pool that listeners need. */
@Injectable()
export class Journal extends EventEmitter implements OnModuleDestroy {
  readonly lines: string[] = [];

  write(line: string): void {
    this.lines.push(line);
    this.emit(line);
  }

  async written(line: string): Promise<void> {
    if (!this.lines.includes(line)) await new Promise((resolve) => this.once(line, resolve));
  }

  onModuleDestroy(): void {
    this.write('closed');
  }
}

@Injectable()
class NotThirteen implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    return context.getArgByIndex<Order>(0).id !== 13;
  }
}

@Injectable({ scope: Scope.REQUEST })
class Mailer {
  constructor(
    private readonly journal: Journal,
    @Inject(REQUEST) private readonly message: MessageContext,
  ) {}

  @MessageListener('order.*', { dto: Order })
  @UseGuards(NotThirteen)
  onOrder(order: Order): void {
    this.journal.write(`${order.constructor.name} ${order.id} from ${this.message.topic}`);
  }

  @MessageListener('slow')
  async onSlow(): Promise<void> {
    this.journal.write('started');
    await this.journal.written('may finish');
    this.journal.write('finished');
  }
}

@Controller('orders')
class OrdersController {
  constructor(private readonly producer: Producer) {}

  @Post()
  async create(@Body() order: Order): Promise<{ outcome: string }> {
    const { outcome } = await this.producer.produce('order.created', order);
    return { outcome };
  }
}

@Module({ controllers: [OrdersController], providers: [Journal, Mailer] })
export class OrdersModule {}
