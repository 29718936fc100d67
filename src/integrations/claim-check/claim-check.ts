import { subtle } from 'node:crypto';
import { types } from 'node:util';
import { Reject } from '../../clients/consumer/index.js';
import { SYSTEM_TENANT_SCOPE, Tenancy, tenantIdProblem } from '../../foundation/contracts/index.js';
import { InvalidValueError, settingsError } from '../../foundation/core/index.js';
import type { ClaimCheckSettings } from './claim-check.options.js';
import { claimProblem, newKey, type Claim } from './claim.js';
import { ObjectStoreError } from './object-store.error.js';
import { storeRequest } from './store-request.js';
import { sweep } from './sweep.js';

/** Who makes a call. A listener passes its context, or `{ ...context, tenantId }`. */
export interface ClaimContext {
  /**
   * The owner of the object. In a listener, pass `event.tenantScope`. It is required if the tenancy of
   * `ContractsModule` is `ACTIVE`, and `system` by default otherwise.
   */
  readonly tenantId?: string | undefined;
  /** Ends the call, which then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Gives the listener time to wait for the store's `timeoutMs`. Without it, a store that hangs can look like a slow
   * listener, which uses up the message's attempts.
   */
  readonly extend?: ((ms: number) => void) | undefined;
}

/** For the error of a request that has timed out to leave the listener. */
const GRACE_MS = 1000;

/** Keeps large payloads in an object store, so that a message carries only a {@link Claim}. */
export class ClaimCheck {
  /** @internal */
  constructor(
    private readonly settings: ClaimCheckSettings,
    /** Undefined without `ContractsModule`. */
    private readonly tenancy: Tenancy | undefined,
  ) {}

  /**
   * Stores the bytes under a new key. Call it before the transaction that appends the event. After a rollback or a
   * crash the object is an orphan, which the sweep deletes after `retainMs`.
   * @throws {InvalidValueError} if the bytes exceed `maxBytes`, or the tenant is invalid
   * @throws {ObjectStoreError} if the store fails. Calling again is safe.
   */
  async stage(bytes: Uint8Array, context: ClaimContext = {}): Promise<Claim> {
    const { store, maxBytes } = this.settings;
    const key = newKey(this.scopeOf(context.tenantId), this.retainMsFor('stage'));
    if (!types.isUint8Array(bytes))
      throw new InvalidValueError('the bytes to stage', undefined, 'must be a Buffer or a Uint8Array');
    if (bytes.length > maxBytes)
      throw new InvalidValueError('the size of the bytes to stage', bytes.length, `exceeds maxBytes (${maxBytes})`);
    const claim = { key, size: bytes.length, sha256: await sha256Of(bytes) };
    if (await this.request(context, (limited) => store.put(key, bytes, claim.sha256, limited))) return claim;
    // The key is new, so the client has probably repeated a request whose response was lost.
    const stored = await this.fetch(claim, context);
    if (typeof stored === 'string') throw new ObjectStoreError(`refused a new key, and ${stored}`);
    return claim;
  }

  /**
   * Returns an object after checking its tenant, size and checksum. Let both errors leave the listener.
   * @throws {Reject} if the claim is malformed, too large or another tenant's, or the object is missing or altered
   * @throws {ObjectStoreError} if the store fails
   * @throws {InvalidValueError} if the tenant is invalid
   */
  async read(claim: Claim, context: ClaimContext = {}): Promise<Buffer> {
    const problem = claimProblem(claim, this.scopeOf(context.tenantId), this.settings.maxBytes);
    const result = problem ?? (await this.fetch(claim, context));
    if (typeof result === 'string') throw new Reject(result);
    return result;
  }

  /**
   * Deletes the expired objects of all tenants now. Any number of processes may sweep at once.
   * @returns how many it deleted
   * @throws {ObjectStoreError} if the store fails. The next sweep deletes the rest.
   */
  async sweep(signal?: AbortSignal): Promise<number> {
    return await sweep(this.settings, this.retainMsFor('sweep'), signal);
  }

  /** @returns the bytes, or why they are not those of the claim */
  private async fetch({ key, size, sha256 }: Claim, context: ClaimContext): Promise<Buffer | string> {
    const altered = `the object ${key} was altered`;
    const result = await this.request(context, async (limited) => {
      const body = await this.settings.store.get(key, limited);
      if (body === undefined) return `the object ${key} is missing: it has expired, or is in another bucket or prefix`;
      const bytes = Buffer.alloc(size);
      let length = 0;
      for await (const chunk of body) {
        if (length + chunk.length > size) return `${altered}: it has more than the claim's ${size} bytes`;
        bytes.set(chunk, length);
        length += chunk.length;
      }
      return length === size ? bytes : `${altered}: it has ${length} of the claim's ${size} bytes`;
    });
    if (typeof result === 'string' || (await sha256Of(result)) === sha256) return result;
    return `${altered}: its SHA-256 is not the claim's`;
  }

  private request<Result>(context: ClaimContext, work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const { timeoutMs } = this.settings;
    context.extend?.(timeoutMs + GRACE_MS);
    return storeRequest(timeoutMs, context.signal, work);
  }

  private scopeOf(tenantId: string | undefined): string {
    const scope = tenantId ?? SYSTEM_TENANT_SCOPE;
    const isTenant = scope !== SYSTEM_TENANT_SCOPE;
    let rule = tenantIdProblem(scope);
    if (this.tenancy === Tenancy.ACTIVE && !isTenant) rule = 'must name a tenant, because tenancy is active';
    if (this.tenancy === Tenancy.DISABLED && isTenant) rule = 'must be omitted, because tenancy is disabled';
    if (rule !== undefined) throw new InvalidValueError('the tenantId of a claim', undefined, rule);
    return scope;
  }

  private retainMsFor(method: string): number {
    if (this.settings.retainMs !== undefined) return this.settings.retainMs;
    throw settingsError(`ClaimCheck cannot ${method}, because it is readOnly; replace that option with retainMs`);
  }
}

/** On the thread pool, because a large object would block the event loop. */
async function sha256Of(bytes: Uint8Array): Promise<string> {
  return Buffer.from(await subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)).toString('hex');
}
