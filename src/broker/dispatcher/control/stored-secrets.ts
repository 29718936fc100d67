import { createCipheriv, createDecipheriv, createHmac, hkdfSync, randomBytes } from 'node:crypto';
import { OperationError, SIGNING_SECRET_RULE, signingKeyOf } from '../../../core/index.js';
import type { DispatcherSettings, Secret, Secrets } from '../../settings/index.js';

/**
 * The encrypted signing secrets of a run-time dispatcher, by name. Its definition holds only the names. To a node of an
 * older version those secrets are missing, so it blocks the dispatcher and sends nothing unsigned.
 */
export type StoredSecrets = Readonly<Record<string, string>>;

/** The entry of `mmmq.secrets` that encrypts them, so that a backup or a reader of the database learns nothing. */
const KEY_NAME = 'signing-secrets-key';
const KEY_RULE = `the secret ${KEY_NAME} in mmmq.secrets (embedded: the secrets of BrokerModule)`;
const MIN_KEY_LENGTH = 32;
const STORED_NAME = /^stored-[0-9a-f]{16}$/;
const CIPHER = 'aes-256-gcm';
const IV_BYTES = 12;
const TAG_BYTES = 16;

/** Whether an entry of `signingSecrets` is a secret itself. No name has this prefix. */
export function isSecretValue(entry: unknown): boolean {
  return typeof entry === 'string' && entry.startsWith('whsec_');
}

export function isStoredName(entry: string): boolean {
  return STORED_NAME.test(entry);
}

/**
 * Replaces each value in `signingSecrets` with a name, and encrypts it. The same value gets the same name, so a
 * repeated request changes nothing. Earlier secrets are kept if they are still named.
 * @throws {OperationError} 400 if a value is malformed, the broker has no key, or a header would reveal the key
 */
export function sealSecrets(
  given: DispatcherSettings,
  earlier: StoredSecrets | undefined,
  secrets: Secrets,
): { readonly settings: DispatcherSettings; readonly stored: StoredSecrets | undefined } {
  const isHidden = (name: string): boolean => name === KEY_NAME || (isStoredName(name) && !secrets.has(name));
  if (Object.values(given.headers ?? {}).some((value) => typeof value !== 'string' && isHidden(value.secret)))
    throw new OperationError(400, `headers: cannot send ${KEY_NAME} or a stored signing secret`, 'headers');
  if (given.signingSecrets === undefined) return { settings: given, stored: undefined };

  const stored = new Map(Object.entries(earlier ?? {}).filter(([name]) => given.signingSecrets?.includes(name)));
  const names = given.signingSecrets.map((entry) => {
    if (!isSecretValue(entry)) return entry;
    if (signingKeyOf(entry) === undefined) throw refusal(`a secret must be ${SIGNING_SECRET_RULE}`);
    const keys = keysOf(secrets, given.name);
    if (keys === undefined)
      throw refusal(`to store a secret, the broker needs ${KEY_RULE}, with at least ${MIN_KEY_LENGTH} characters`);
    const name = `stored-${createHmac('sha256', keys.naming).update(entry).digest('hex').slice(0, 16)}`;
    stored.set(name, encrypt(entry, keys.cipher));
    return name;
  });
  return {
    settings: { ...given, signingSecrets: withoutRepeats(names) },
    stored: stored.size === 0 ? undefined : Object.fromEntries(stored),
  };
}

/** The broker's secrets, and the stored ones of a dispatcher. */
export function withStoredSecrets(secrets: Secrets, dispatcher: string, stored: StoredSecrets | undefined): Secrets {
  if (stored === undefined) return secrets;
  const key = keysOf(secrets, dispatcher)?.cipher;
  const problem = `cannot be decrypted: restore ${KEY_RULE}, or give the signing secret again`;
  const secretOf = (text: string): Secret => {
    const value = key && decrypt(text, key);
    return value === undefined ? { problem } : { value };
  };
  return secrets.with(Object.entries(stored).map(([name, text]) => [name, secretOf(text)]));
}

/** A value that is given next to its own name would sign twice. */
function withoutRepeats(names: readonly string[]): readonly string[] {
  return [...new Set(names)];
}

function refusal(rule: string): OperationError {
  return new OperationError(400, `signingSecrets: ${rule}`, 'signingSecrets');
}

/** Each dispatcher has its own keys, so a stored secret is useless in another one's record. */
function keysOf(secrets: Secrets, dispatcher: string): { cipher: Buffer; naming: Buffer } | undefined {
  const { value } = secrets.get(KEY_NAME);
  if (value === undefined || value.length < MIN_KEY_LENGTH) return undefined;
  const bytes = Buffer.from(hkdfSync('sha256', value, 'mmmq signing secrets 1', dispatcher, 64));
  return { cipher: bytes.subarray(0, 32), naming: bytes.subarray(32) };
}

/** @returns the IV, the tag and the ciphertext, in base64 */
function encrypt(value: string, key: Buffer): string {
  const iv = randomBytes(IV_BYTES);
  const cipher = createCipheriv(CIPHER, key, iv);
  const ciphertext = Buffer.concat([cipher.update(value), cipher.final()]);
  return Buffer.concat([iv, cipher.getAuthTag(), ciphertext]).toString('base64');
}

/** @returns undefined if the key is another one, or the text is damaged */
function decrypt(text: string, key: Buffer): string | undefined {
  try {
    const bytes = Buffer.from(text, 'base64');
    const decipher = createDecipheriv(CIPHER, key, bytes.subarray(0, IV_BYTES), { authTagLength: TAG_BYTES });
    decipher.setAuthTag(bytes.subarray(IV_BYTES, IV_BYTES + TAG_BYTES));
    return Buffer.concat([decipher.update(bytes.subarray(IV_BYTES + TAG_BYTES)), decipher.final()]).toString();
  } catch {
    return undefined;
  }
}
