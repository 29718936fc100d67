/** Location of a secret, never the secret itself: `env:NAME` or `file:/absolute/path`. */
export type SecretReference = `env:${string}` | `file:/${string}`;

const REFERENCE = /^(?:env:[A-Za-z_][A-Za-z0-9_]{0,199}|file:\/[^\0\r\n]{1,4000})$/;
const ON_DRIVE = /^file:[A-Za-z]:[\\/][^\0\r\n]{1,4000}$/;

/** @returns the violated rule, or undefined. Callers must not print the value: it may be the secret. */
export function secretReferenceProblem(value: unknown): string | undefined {
  return typeof value === 'string' && (REFERENCE.test(value) || (process.platform === 'win32' && ON_DRIVE.test(value)))
    ? undefined
    : 'must be a reference (env:NAME or file:/absolute/path), never the secret itself';
}
