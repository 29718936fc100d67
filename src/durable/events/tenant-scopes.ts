import { AsyncLocalStorage } from 'node:async_hooks';
import { type ContextId, ContextIdFactory, REQUEST } from '@nestjs/core';
import { settingsError } from '../../core/index.js';

const TENANT_LOST =
  'the ContextIdStrategy found a tenant at the emit, but finds none in the stored event, so the handler could get ' +
  "another tenant's providers; let the strategy read a field of the payload, or carry the tenant with the option " +
  'context of MmmqModule (docs/events/durable-handlers.md#scoped-handlers)';

/**
 * Asks the application's `ContextIdStrategy` for the scope of an event. A strategy that finds no tenant usually returns
 * one scope for all such events, whose durable providers were then created for the first of them.
 */
export class TenantScopes {
  /** The context of the startup. A strategy may read the tenant from an `AsyncLocalStorage`. */
  private readonly outsideRequests = AsyncLocalStorage.snapshot();

  /** @param inheritsContextId the option `inheritRequestContextId` of `EventEmitterModule` */
  constructor(private readonly inheritsContextId: boolean) {}

  /** Whether the strategy tells this payload, in the current context, from an empty one. Never throws. */
  findsTenant(payload: unknown): boolean {
    const scope = this.durableScopeOf(payload);
    return scope !== undefined && scope !== this.outsideRequests(() => this.durableScopeOf({}));
  }

  /** @param hadTenant what {@link findsTenant} returned at the emit */
  contextIdOf(payload: unknown, hadTenant: boolean = false): ContextId {
    if (hadTenant && !this.findsTenant(payload)) return withoutDurableProviders();
    return ContextIdFactory.getByRequest(this.inheritsContextId ? (payload as object) : { payload });
  }

  private durableScopeOf(payload: unknown): ContextId | undefined {
    try {
      const contextId = this.contextIdOf(payload);
      const scope = contextId.getParent?.({ token: REQUEST, isTreeDurable: true });
      return scope === contextId ? undefined : scope;
    } catch {
      // Many strategies expect an HTTP request.
      return undefined;
    }
  }
}

/** It fails only a handler that needs a provider of the tenant. */
function withoutDurableProviders(): ContextId {
  const contextId = ContextIdFactory.create();
  contextId.getParent = ({ isTreeDurable }) => {
    if (isTreeDurable) throw settingsError(TENANT_LOST);
    return contextId;
  };
  return contextId;
}
