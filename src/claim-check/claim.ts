import { uuidv7 } from 'uuidv7';
import { isObject } from '../common/options/index.js';
import { tenantIdProblem } from '../contracts/index.js';

/** Refers to a staged object. It is plain JSON, so put it anywhere in a payload. It grants no access by itself. */
export interface Claim {
  /** The object's name below the store's prefix: at most 250 ASCII characters. */
  readonly key: string;
  /** In bytes. It fits a 32-bit integer. */
  readonly size: number;
  /** 64 lower-case hexadecimal digits. */
  readonly sha256: string;
}

/** `<tenant scope>/<UUID>.<retainMs>`. With the retention in the key, a process with a shorter one cannot cut it. */
const KEY = /^([^/]+)\/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\.([1-9]\d{0,11})$/;
const SHA256 = /^[0-9a-f]{64}$/;

export function newKey(tenantScope: string, retainMs: number): string {
  return `${tenantScope}/${uuidv7()}.${retainMs}`;
}

/** @returns undefined unless {@link newKey} could have made the key */
export function parseKey(key: unknown): { readonly tenantScope: string; readonly retainMs: number } | undefined {
  const [, tenantScope, retainMs] = (typeof key === 'string' && KEY.exec(key)) || [];
  if (tenantScope === undefined || tenantIdProblem(tenantScope) !== undefined) return undefined;
  return { tenantScope, retainMs: Number(retainMs) };
}

/** Why the tenant may not read the claim. A claim comes from a message, so it can be any value. */
export function claimProblem(claim: unknown, tenantScope: string, maxBytes: number): string | undefined {
  if (!isObject(claim)) return 'the claim is not an object with key, size and sha256';
  const { key, size, sha256 } = claim;
  const owner = parseKey(key)?.tenantScope;
  if (owner === undefined) return 'the key of the claim is not one that stage() returns';
  if (owner !== tenantScope) return 'the claim belongs to another tenant';
  if (typeof sha256 !== 'string' || !SHA256.test(sha256)) return 'the sha256 of the claim is not 64 hexadecimal digits';
  if (typeof size !== 'number' || !Number.isInteger(size) || size < 0)
    return 'the size of the claim is not a number of bytes';
  return size > maxBytes ? `the claim has ${size} bytes, but maxBytes is ${maxBytes}` : undefined;
}
