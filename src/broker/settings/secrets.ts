import { absolutePath } from './setting-paths.js';
import { readText } from './text-file.js';

/** A secret's value, or why there is none. `problem` completes "the secret …", and names no file or variable. */
export type Secret =
  { readonly value: string; readonly problem?: undefined } | { readonly value?: undefined; readonly problem: string };

/** The values of `mmmq.secrets`, read once at startup. One that cannot be read affects only its users. */
export class Secrets {
  static readonly NONE: Secrets = new Secrets({}, '', () => undefined);

  /** Private at run time, so that printing the settings shows no value. */
  #secrets: ReadonlyMap<string, Secret>;

  /** @param references a valid `mmmq.secrets` */
  constructor(
    references: Readonly<Record<string, string>>,
    cwd: string,
    variable: (name: string) => string | undefined,
  ) {
    const read = (reference: string): Secret => {
      const place = reference.slice(reference.indexOf(':') + 1);
      if (reference.startsWith('env:')) return secretOf(variable(place), 'its variable is not set');
      const { text, failure } = readText(absolutePath(cwd, place));
      return secretOf(text, failure?.missing === true ? 'its file does not exist' : 'its file is not readable text');
    };
    this.#secrets = new Map(Object.entries(references).map(([name, reference]) => [name, read(reference)]));
  }

  /** A copy with further secrets. */
  with(others: readonly (readonly [name: string, secret: Secret])[]): Secrets {
    const copy = new Secrets({}, '', () => undefined);
    copy.#secrets = new Map([...this.#secrets, ...others]);
    return copy;
  }

  has(name: string): boolean {
    return this.#secrets.has(name);
  }

  get(name: string): Secret {
    return this.#secrets.get(name) ?? { problem: 'is not in mmmq.secrets (embedded: the secrets of BrokerModule)' };
  }
}

function secretOf(text: string | undefined, whyMissing: string): Secret {
  if (text === undefined) return { problem: `cannot be read: ${whyMissing}` };
  // Files usually end with a line break.
  const value = text.trim();
  return value === '' ? { problem: 'is empty' } : { value };
}
