import { type DynamicModule, Module } from '@nestjs/common';
import { BrokerModule, Dispatcher, DispatcherModule, Host, OperationsModule, TopicPattern } from 'mmmq';
import { LoopbackGuard } from './loopback.guard.js';

export const DISPATCHER = 'order-dispatcher';
export const PATTERN = 'order.**';

/** The shop's consumers, and the topics that each receives. */
const SHOP = { analytics: 'page.*', billing: 'payment.*', mailer: 'user.*', shipping: 'shipment.*' };
const RETENTION = { policies: [{ patterns: Object.values(SHOP), maxAgeMs: 3_600_000 }] };

/** An application with an embedded broker and its console. A dispatcher is an ordinary provider, or a list entry. */
@Module({})
export class BrokerAppModule {
  /** @param consumerUrl the consumer's base URL, such as `http://127.0.0.1:8081` */
  static of(dataDir: string, consumerUrl: string): DynamicModule {
    return {
      module: BrokerAppModule,
      imports: [
        BrokerModule.forRoot({ storage: { rootDir: dataDir }, retention: RETENTION }),
        DispatcherModule.forRoot(
          Object.entries(SHOP).map(([name, pattern]) => ({
            name,
            host: `${consumerUrl}/${name}`,
            patterns: [pattern],
            backoff: { maxMs: 15_000 },
          })),
        ),
        OperationsModule.forRoot({ guards: [LoopbackGuard], admin: { allowedHosts: ['127.0.0.1/32'] } }),
      ],
      providers: [
        {
          provide: DISPATCHER,
          useFactory: () => new Dispatcher(DISPATCHER, Host.of(consumerUrl), [TopicPattern.of(PATTERN)]),
        },
      ],
    };
  }
}
