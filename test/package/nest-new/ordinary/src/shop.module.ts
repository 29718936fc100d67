import { All, Body, Controller, type DynamicModule, Injectable, Module, Query, Req } from '@nestjs/common';
import { EventEmitter2, EventEmitterModule, OnEvent } from '@nestjs/event-emitter';
import { Cron, ScheduleModule } from '@nestjs/schedule';

/** What has happened in the application, in order. */
export const journal: string[] = [];

class Hooks {
  onModuleInit(): void {
    this.note('init');
  }

  onApplicationBootstrap(): void {
    this.note('bootstrap');
  }

  onModuleDestroy(): void {
    this.note('destroy');
  }

  beforeApplicationShutdown(): void {
    this.note('before shutdown');
  }

  onApplicationShutdown(): void {
    this.note('shutdown');
  }

  protected note(event: string): void {
    journal.push(`${this.constructor.name} ${event}`);
  }
}

@Injectable()
export class Prices extends Hooks {
  constructor(readonly emitter: EventEmitter2) {
    super();
    emitter.onAny((name) => this.note(`any ${String(name)}`));
  }

  @Cron('0 0 29 2 *', { name: 'refresh' })
  override onModuleInit(): void {
    super.onModuleInit();
  }

  @Cron('0 0 29 2 *', { name: 'warm' })
  @OnEvent('price.changed')
  override onApplicationBootstrap(): void {
    super.onApplicationBootstrap();
  }

  @OnEvent('price.*')
  onPrice(): void {
    this.note('price.*');
  }

  @OnEvent('**')
  onEverything(): void {
    this.note('**');
  }
}

@Controller()
class EchoController {
  /** Two of these paths begin like routes of mmmq. */
  @All(['echo', 'messages/drafts', 'mmmq/admin/v1x'])
  echo(@Query() query: unknown, @Body() body: unknown, @Req() { rawBody }: { rawBody?: Buffer }): unknown {
    return { query, body, raw: rawBody?.toString() };
  }
}

@Module({})
class DatabaseModule extends Hooks {}

@Module({})
class SettingsModule extends Hooks {}

@Module({ imports: [DatabaseModule], providers: [Prices] })
class PricesModule extends Hooks {}

@Module({ controllers: [EchoController] })
class ShopModule extends Hooks {}

/** An application that knows nothing of mmmq, between other imports. */
export function shopBetween(first: DynamicModule[], last: DynamicModule[]): DynamicModule {
  const own = [
    { module: SettingsModule, global: true },
    EventEmitterModule.forRoot({ wildcard: true }),
    ScheduleModule.forRoot(),
    PricesModule,
  ];
  return { module: ShopModule, imports: [...first, ...own, ...last] };
}
