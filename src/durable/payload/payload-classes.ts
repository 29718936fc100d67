import { settingsError } from '../../core/index.js';

/** A class, even an abstract one or one with a private constructor. */
export interface PayloadClass<Instance = unknown> {
  readonly name: string;
  readonly prototype: Instance;
}

/** How the instances with one prototype are stored. */
export interface ClassTreatment {
  /** The class as which they arrive. Undefined for a plain object. */
  readonly storedName?: string | undefined;
  /** Why they cannot be stored. */
  readonly problem?: string | undefined;
  /** Set if they do not get their own class back. */
  readonly warning?: string | undefined;
}

/** A use of a `#private` member as written, and as TypeScript, swc, Babel and esbuild compile it for older targets. */
const PRIVATE_USE = /\bthis\.(#[\p{ID_Continue}$]+)/gu;
const COMPILED_PRIVATE_USE = /_(?:classPrivate|class_private_|privateAdd)\w*(?:\._)?\)?\(this\b/;
const STATIC_PRIVATE = /\bstatic\s*(?:async|get|set)?\s*(#[\p{ID_Continue}$]+)/gu;
const NATIVE = /\{\s*\[native code\]\s*\}\s*$/;

/** The classes that one handler gets back. They are stored by name, which is the same in every process. */
export class PayloadClasses {
  private readonly byName = new Map<string, PayloadClass>();
  private readonly names = new Map<unknown, string>();
  private readonly treatments = new WeakMap<object, ClassTreatment>();

  /**
   * @param candidates may include the built-in types that TypeScript records for parameters
   * @param owner the handler, for messages
   * @throws {MmmqError} if two classes have one name
   */
  constructor(candidates: readonly unknown[], owner: string) {
    for (const type of new Set(candidates)) {
      if (typeof type !== 'function' || isNative(type)) continue;
      if (this.byName.has(type.name))
        throw settingsError(
          `${owner} has two classes named "${type.name}", but stores a class by its name; rename one`,
        );
      this.byName.set(type.name, type);
      this.names.set(type.prototype, type.name);
    }
  }

  get storedNames(): readonly string[] {
    return [...this.byName.keys()];
  }

  named(name: string): PayloadClass | undefined {
    return this.byName.get(name);
  }

  treatmentOf(instance: object): ClassTreatment {
    const prototype = Object.getPrototypeOf(instance) as object;
    const known = this.treatments.get(prototype);
    if (known !== undefined) return known;
    const treatment = this.treat(classNameOf(instance) ?? 'an unnamed class', prototypesOf(instance));
    this.treatments.set(prototype, treatment);
    return treatment;
  }

  private treat(name: string, prototypes: readonly object[]): ClassTreatment {
    const subject = `is an instance of ${name}`;
    const types = prototypes.map((prototype) => ownConstructorOf(prototype)).filter((type) => type !== undefined);
    if (types.some(hasPrivateMembers)) return { problem: `${subject}, whose #private fields would be lost` };
    if (types.some((type) => isNative(type) && !type.name.endsWith('Error')))
      return { problem: `${subject}, whose content cannot be read` };
    if (types.length > 0 && types.every(isNative)) return {};
    const base = prototypes.find((prototype) => this.names.has(prototype));
    if (base === prototypes[0]) return { storedName: this.names.get(base) };
    // As its base class, a subclass with an override would run the wrong code.
    const fitsBase = base !== undefined && !overrides(prototypes.slice(0, prototypes.indexOf(base)), base);
    const storedName = fitsBase ? this.names.get(base) : undefined;
    const arrival = storedName === undefined ? 'without its class' : `as ${storedName}`;
    return { storedName, warning: `${subject}, and arrives ${arrival}; add ${name} to the option classes` };
  }
}

/** Also true for the plain objects of another realm, which Node's own functions return under Jest. */
export function isPlainObject(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Undefined for a primitive, an array and a plain object. */
export function classNameOf(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || isPlainObject(value)) return undefined;
  return (typeof value.constructor === 'function' && value.constructor.name) || undefined;
}

/** Nearest first, and without `Object.prototype`. */
function prototypesOf(value: object): object[] {
  if (isPlainObject(value)) return [];
  const prototype = Object.getPrototypeOf(value) as object;
  return [prototype, ...prototypesOf(prototype)];
}

function ownConstructorOf(prototype: object): PayloadClass | undefined {
  const type: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  return typeof type === 'function' ? type : undefined;
}

function overrides(prototypes: readonly object[], base: object): boolean {
  return prototypes.flatMap(Reflect.ownKeys).some((key) => key !== 'constructor' && key in base);
}

function isNative(type: PayloadClass): boolean {
  return NATIVE.test(Function.prototype.toString.call(type));
}

/** JavaScript has no reflection on private members, so this reads the source. */
function hasPrivateMembers(type: PayloadClass): boolean {
  const source = Function.prototype.toString.call(type);
  const namesOf = (pattern: RegExp): unknown[] => Array.from(source.matchAll(pattern), ([, name]) => name);
  const statics = namesOf(STATIC_PRIVATE);
  return COMPILED_PRIVATE_USE.test(source) || namesOf(PRIVATE_USE).some((name) => !statics.includes(name));
}
