import type { Ajv2020 as Ajv } from 'ajv/dist/2020.js';
import type { FormatsPlugin } from 'ajv-formats';
import { missingPackage } from '../../common/options/index.js';
import { checkPeerVersion } from '../../common/packaging/index.js';

/** A validation failure: its location and the violated rule, never the value. */
export interface SchemaFinding {
  /** JSON pointer into the document. */
  readonly pointer: string;
  readonly rule: string;
}

/**
 * Validates one document.
 * @returns the first failure, or undefined
 */
export type DocumentCheck = (document: unknown) => SchemaFinding | undefined;

/** The formats a schema may use. All are enforced rather than treated as annotations. */
export const FORMATS = [
  'date',
  'time',
  'date-time',
  'duration',
  'uuid',
  'uri',
  'email',
  'hostname',
  'ipv4',
  'ipv6',
] as const;

/** Compiles schemas. It never fetches one: external references are rejected earlier. */
export interface SchemaValidator {
  /** @throws {Error} if the schema is not valid draft 2020-12 or fails ajv's strict mode */
  compile(schema: object): DocumentCheck;
}

/**
 * Creates a validator. It rejects a schema whose `$id` it has already compiled.
 * @throws {MmmqError} if `ajv` or `ajv-formats` is not installed
 */
export async function loadValidator(): Promise<SchemaValidator> {
  const { Ajv2020, addFormats } = await packages();
  const ajv = new Ajv2020({
    strict: true,
    strictRequired: true,
    allowUnionTypes: true,
    validateFormats: true,
    messages: true,
    logger: false,
  });
  addFormats(ajv, { mode: 'full', formats: [...FORMATS] });
  return {
    compile(schema) {
      const validate = ajv.compile(schema);
      return (document) => {
        if (validate(document) === true) return undefined;
        const [error] = validate.errors ?? [];
        // Safe to expose: ajv's message describes only the schema. Document values are in other fields of the error.
        return { pointer: error?.instancePath ?? '', rule: error?.message ?? 'must match its schema' };
      };
    },
  };
}

async function packages(): Promise<{ readonly Ajv2020: typeof Ajv; readonly addFormats: FormatsPlugin }> {
  checkPeerVersion('ajv');
  checkPeerVersion('ajv-formats');
  try {
    // esbuild accepts a missing package only if its import is awaited directly, and not through `Promise.all`.
    const { Ajv2020 } = await import('ajv/dist/2020.js');
    const formats = await import('ajv-formats');
    return { Ajv2020, addFormats: formats.default.default };
  } catch (error) {
    throw missingPackage('contracts need ajv', 'npm install ajv@8 ajv-formats@3', error);
  }
}
