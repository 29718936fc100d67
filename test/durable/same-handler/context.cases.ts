import { AsyncLocalStorage } from 'node:async_hooks';
import { EntitySchema, MikroORM, RequestContext } from '@mikro-orm/postgresql';
import { Inject } from '@nestjs/common';
import { ClsModule, ClsServiceManager } from '../../support/nestjs-cls.js';
import type { Application, Case, Kit } from './comparison.js';

const NO_RETRIES = { events: { delivery: { maxResends: 0 } } };
const cls = ClsServiceManager.getClsService();

/** The options are the recipe of docs/start/context.md. */
function withCls({ OnEvent, see }: Kit): Application {
  class Ledger {
    constructor(@Inject('database') private readonly database: { name: string }) {}

    @OnEvent('paid')
    book(): void {
      see(cls.isActive() ? this.database.name : cls.get('tenant'));
    }
  }
  const proxy = { provide: 'database', useFactory: () => ({ name: `db-${cls.get('tenant')}` }), type: 'object' };
  const restore = (values, run) => cls.runWith(values, () => cls.proxy.resolve().then(run));
  return {
    imports: [ClsModule.forRoot({ global: true }), ClsModule.forFeatureAsync(proxy)],
    providers: [Ledger],
    options: { context: { capture: () => ({ tenant: cls.get('tenant') }), restore } },
    publish: ({ emitter }) =>
      Promise.all(['a', 7].map((tenant) => restore({ tenant }, () => emitter.emitAsync('paid')))),
  };
}

/** The options are the recipe of docs/start/context.md. */
function withMikroOrm({ OnEvent, see }: Kit): Application {
  const Entry = new EntitySchema({ name: 'Entry', properties: { id: { type: 'number', primary: true } } });
  const orm = new MikroORM({ entities: [Entry], dbName: 'unused' });
  class Ledger {
    @OnEvent('paid')
    book(id: number): void {
      see(orm.em.create(Entry, { id }).id);
    }
  }
  return {
    providers: [Ledger, { provide: MikroORM, useValue: orm }],
    options: { context: { capture: () => undefined, restore: (_values, run) => RequestContext.create(orm.em, run) } },
    publish: ({ emitter }) => RequestContext.create(orm.em, () => emitter.emit('paid', 7)),
  };
}

export const cases: Case[] = [
  {
    title: "a repository reads the application's own AsyncLocalStorage, without the option context",
    application: ({ OnEvent, see }) => {
      const requests = new AsyncLocalStorage<{ tenant: string }>();
      class Ledger {
        @OnEvent('paid')
        book(): void {
          see(requests.getStore().tenant);
        }
      }
      const publish = ({ emitter }) => requests.run({ tenant: 'a' }, () => emitter.emit('paid'));
      return { providers: [Ledger], options: NO_RETRIES, publish };
    },
    sees: ['a'],
    differs: { sees: [], message: /Ledger.book has failed .* set the option context/ },
  },
  { title: 'a proxy provider of nestjs-cls belongs to the tenant', application: withCls, sees: ['db-a', 'db-7'] },
  {
    title: 'nestjs-cls, without the option context',
    application: (kit) => ({ ...withCls(kit), options: {} }),
    sees: ['db-a', 'db-7'],
    differs: { sees: [undefined, undefined], message: /uses nestjs-cls, .* set the option context/ },
  },
  { title: "the handler uses MikroORM's global entity manager", application: withMikroOrm, sees: [7] },
  {
    title: 'MikroORM, without the option context',
    application: (kit) => ({ ...withMikroOrm(kit), options: NO_RETRIES }),
    sees: [7],
    differs: { sees: [], message: /uses MikroORM, .* set the option context/ },
  },
];
