import { AsyncLocalStorage } from 'node:async_hooks';
import { Inject, type Provider, Scope } from '@nestjs/common';
import { type ContextId, ContextIdFactory, REQUEST } from '@nestjs/core';
import { AsyncContext } from '@nestjs/cqrs';
import type { Application, Case, Kit } from './comparison.js';

const TENANTS = ['a', 'b', 'c'];
const OWN_DATABASES = ['a in a', 'b in b', 'c in c'];
const requests = new AsyncLocalStorage<{ tenant: string }>();
const ofRequest = () => requests.getStore()?.tenant;

/** A strategy that applies while the application runs, and a database for each of its tenants. */
function tenancy(tenantOf: (request) => string | undefined, durable = true): Provider[] {
  const scopes = new Map<unknown, ContextId>();
  const attach = (contextId: ContextId, request: unknown) => {
    const tenant = tenantOf(request);
    if (!scopes.has(tenant)) scopes.set(tenant, ContextIdFactory.create());
    return ({ isTreeDurable }) => (isTreeDurable ? scopes.get(tenant) : contextId);
  };
  const hooks = {
    onModuleInit: () => ContextIdFactory.apply({ attach }),
    onApplicationShutdown: () => ContextIdFactory.apply(undefined),
  };
  const useFactory = (request) => ({ name: request?.tenant });
  return [
    { provide: 'strategy', useValue: hooks },
    { provide: 'database', scope: Scope.REQUEST, durable, inject: [REQUEST], useFactory },
  ];
}

function shop({ OnEvent, see }: Kit, providers: Provider[], options: Application['options']): Application {
  class Ledger {
    constructor(@Inject('database') private readonly database: { name: string }) {}

    @OnEvent('paid')
    book({ tenant }): void {
      see(`${tenant} in ${this.database.name}`);
    }
  }
  return {
    emitterOptions: { inheritRequestContextId: true },
    providers: [Ledger, ...providers],
    options,
    publish: ({ emitter }) => TENANTS.map((tenant) => requests.run({ tenant }, () => emitter.emit('paid', { tenant }))),
  };
}

export const cases: Case[] = [
  {
    title: 'the strategy reads the payload, with the defaults of 0.6',
    application: (kit) =>
      shop(
        kit,
        tenancy(({ tenant }) => tenant),
        { defaults: undefined },
      ),
    sees: OWN_DATABASES,
  },
  {
    title: 'the strategy reads a context that is restored',
    application: (kit) => {
      const context = { capture: () => requests.getStore(), restore: (values, run) => requests.run(values, run) };
      return shop(kit, tenancy(ofRequest), { context });
    },
    sees: OWN_DATABASES,
  },
  {
    title: 'the strategy reads a context that is lost',
    application: (kit) => shop(kit, tenancy(ofRequest), { events: { delivery: { maxResends: 0 } } }),
    sees: OWN_DATABASES,
    differs: { sees: [], message: /ContextIdStrategy found a tenant at the emit, but finds none/ },
  },
  {
    title: 'that context is lost, but the handler needs no durable provider',
    application: (kit) => shop(kit, tenancy(ofRequest, false), {}),
    sees: OWN_DATABASES,
  },
  {
    title: 'cqrs events share no providers, and lose their AsyncContext',
    application: ({ EventsHandler, see }) => {
      class Paid {}
      @EventsHandler(Paid)
      class Ledger {
        constructor(@Inject('database') private readonly database: { uses?: number }) {}

        handle(): void {
          see((this.database.uses = (this.database.uses ?? 0) + 1));
        }
      }
      return {
        providers: [Ledger, ...tenancy(({ tenant }) => tenant)],
        publish: ({ bus }) => [bus.publish(new Paid()), bus.publish(new Paid(), new AsyncContext())],
      };
    },
    sees: [1, 1],
    warns: /the event Paid has an AsyncContext/,
  },
];
