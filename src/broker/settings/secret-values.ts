import { TOKEN_PREFIX } from '../../core/index.js';

const SECRET_NAME = /auth|token|secret|password|sha256|jwks/i;
const TOKEN = new RegExp(`${TOKEN_PREFIX}[\\w-]{20,}|eyJ[\\w-]+\\.[\\w.-]*`, 'g');

export const HIDDEN = '(hidden)';

/** Whether a key, a variable's name or the JSON of a group suggests that its value is a secret. */
export function suggestsSecret(text: string): boolean {
  return SECRET_NAME.test(text);
}

/** Whether a value is or contains a database URL, which may have a password. Its key may be misspelled. */
export function holdsCredentials(value: unknown): boolean {
  if (typeof value === 'string') return /postgres(ql)?:\/\//i.test(value);
  return typeof value === 'object' && value !== null && Object.values(value).some(holdsCredentials);
}

/** Removes whatever looks like an mmmq token or a JWT. */
export function withoutTokens(text: string): string {
  return text.replace(TOKEN, HIDDEN);
}
