import { readReference } from './reference-reader.js';
import type { SecretReference } from './secret-reference.js';
import { SecretUnavailableError } from './secret-unavailable.error.js';

const MAX_LINE_BYTES = 4096;
const CONTROL_CHARACTER = /\p{Cc}/u;

/** Reads a single line and strips the trailing newline that files often have. */
export async function readLine(
  secret: string,
  reference: SecretReference,
  env: NodeJS.ProcessEnv,
  maxBytes = MAX_LINE_BYTES,
): Promise<string> {
  const line = (await readText(secret, reference, maxBytes, env)).replace(/\r?\n$/, '');
  if (line === '') throw new SecretUnavailableError(secret, reference, 'is empty');
  if (CONTROL_CHARACTER.test(line))
    throw new SecretUnavailableError(secret, reference, 'must be one line without control characters');
  return line;
}

export async function readText(
  secret: string,
  reference: SecretReference,
  maxBytes: number,
  env: NodeJS.ProcessEnv,
): Promise<string> {
  const bytes = await readReference(secret, reference, maxBytes, env);
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    // No cause: it adds nothing and could leak secret bytes into a log.
    throw new SecretUnavailableError(secret, reference, 'must be UTF-8');
  }
}
