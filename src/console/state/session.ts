import type { Session } from '../../admin-api/index.js';
import { Store, useStore } from './store.js';

export type Scope = 'read' | 'operate' | 'admin' | 'publish';

/** Each scope includes the ones before it. */
const LADDER: readonly string[] = ['read', 'operate', 'admin'];

/** The token is only ever in this variable, so it ends with the page. */
export const token = new Store<string | undefined>(undefined);

/** Undefined until the broker has said whether it needs a token. */
export const session = new Store<Session | 'signed-out' | undefined>(undefined);

export function signOut(): void {
  token.set(undefined);
  session.set('signed-out');
}

export function hasScope({ isAuthenticated, scopes }: Session, scope: Scope): boolean {
  if (!isAuthenticated) return true;
  if (scope === 'publish') return scopes.some((held) => held.startsWith('publish:'));
  return scopes.some((held) => LADDER.indexOf(held) >= LADDER.indexOf(scope));
}

export function useScope(scope: Scope): boolean {
  const current = useStore(session);
  return typeof current === 'object' && hasScope(current, scope);
}
