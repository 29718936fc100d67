/** A value that `JSON.stringify` changes or drops without an error. */
export interface LossyValue {
  /** From the content, such as `.items[0].tags`. */
  readonly path: string;
  /** What the value is, such as `Set` or `NaN`. */
  readonly kind: string;
}

const IDENTIFIER = /^[A-Za-z_$][\w$]*$/;
const MAX_KEY_LENGTH = 64;
/** These lose their data even if they also have enumerable properties. */
const ALWAYS_LOSSY: ReadonlySet<string> = new Set(['Set', 'Map', 'Error']);

/**
 * Finds the first lossy value. It allocates nothing for plain content, and takes a fraction of the time of a replacer.
 * An undefined property counts as absent, and an object with `toJSON` as deliberate.
 * @param content has been serialized, so it has no cycle
 */
export function findLossyValue(content: unknown): LossyValue | undefined {
  try {
    return lossIn(content);
  } catch {
    // A getter that fails only on its second call must not fail a message that is already serialized.
    return undefined;
  }
}

/** Names the first lossy value and the remedy. Undefined if JSON represents all of the content. */
export function describeLoss(content: unknown): string | undefined {
  const loss = findLossyValue(content);
  if (loss === undefined) return undefined;
  return (
    `JSON cannot represent content${loss.path} (${loss.kind}); ` +
    'convert it to an array, a plain object, a string or a finite number'
  );
}

function lossIn(value: unknown): LossyValue | undefined {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return undefined;
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : lossy(String(value));
  if (value === undefined || typeof value === 'symbol') return lossy(typeof value);
  if (typeof (value as { toJSON?: unknown }).toJSON === 'function')
    return value instanceof Date && Number.isNaN(value.getTime()) ? lossy('Invalid Date') : undefined;
  if (typeof value !== 'object') return lossy(typeof value);
  if (Array.isArray(value)) return lossInArray(value);
  // An iterable, such as `arguments`, can have this constructor too.
  const isPlain = value.constructor === Object && !(Symbol.iterator in value);
  return (isPlain ? undefined : lossOfInstance(value)) ?? lossInProperties(value);
}

function lossInArray(array: readonly unknown[]): LossyValue | undefined {
  for (let index = 0; index < array.length; index += 1) {
    const loss = lossIn(array[index]);
    if (loss !== undefined) return { path: `[${index}]${loss.path}`, kind: loss.kind };
  }
  return undefined;
}

function lossInProperties(object: object): LossyValue | undefined {
  for (const key in object) {
    // V8 removes this form of the check from a for-in loop, but not Object.hasOwn.
    if (!Object.prototype.hasOwnProperty.call(object, key)) continue;
    const value = (object as Record<string, unknown>)[key];
    const loss = value === undefined ? undefined : lossIn(value);
    if (loss !== undefined) return { path: `${stepTo(key)}${loss.path}`, kind: loss.kind };
  }
  return undefined;
}

/** Built-in objects keep their data outside their properties. Unlike `instanceof`, the tag works across realms. */
function lossOfInstance(value: object): LossyValue | undefined {
  const tag = Object.prototype.toString.call(value);
  if (tag === '[object Object]' || tag === '[object String]' || tag === '[object Boolean]') return undefined;
  if (tag === '[object Number]') return lossIn(Number(value));
  const kind = tag.slice('[object '.length, -1);
  const isLossy = ALWAYS_LOSSY.has(kind) || ArrayBuffer.isView(value) || Object.keys(value).length === 0;
  return isLossy ? lossy(kind) : undefined;
}

function lossy(kind: string): LossyValue {
  return { path: '', kind };
}

/** The path is logged, so a key is shortened and escaped. */
function stepTo(key: string): string {
  const short = key.slice(0, MAX_KEY_LENGTH);
  return IDENTIFIER.test(short) ? `.${short}` : `[${JSON.stringify(short)}]`;
}
