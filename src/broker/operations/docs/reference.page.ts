import { createHash } from 'node:crypto';

/* The parts of OpenAPI that docs/reference/openapi.json uses. */

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly string[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly description?: string | undefined;
}

interface Body {
  readonly content?: Readonly<Record<string, { readonly schema: Schema }>>;
}

interface Operation {
  readonly summary: string;
  readonly security: readonly { readonly bearer: readonly string[] }[];
  readonly parameters: readonly { name: string; in: string; description?: string; schema: Schema }[];
  readonly requestBody?: Body;
  readonly responses: Readonly<Record<string, Body>>;
}

export interface OpenApiDocument {
  readonly info: { readonly title: string; readonly description: string };
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

const STYLE =
  ':root{color-scheme:light dark}body{font:16px/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;' +
  'padding:0 1rem;overflow-wrap:anywhere}h3{margin:2.5rem 0 .25rem;font:600 1rem ui-monospace,monospace}' +
  'table{border-collapse:collapse;width:100%;table-layout:fixed;font-size:.9rem}' +
  'th,td{border-top:1px solid #8884;padding:.3rem .5rem .3rem 0;text-align:left;vertical-align:top}';

const STYLE_HASH = createHash('sha256').update(STYLE).digest('base64');
export const PAGE_POLICY = `default-src 'none'; style-src 'sha256-${STYLE_HASH}'; frame-ancestors 'none'`;

/** Renders the document as one page without scripts. Swagger UI would add 12 MB to the package. */
export function referencePage({ info, paths, components }: OpenApiDocument, documentUrl: string): string {
  const operations = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) =>
      operationSection(`${method.toUpperCase()} ${path}`, operation),
    ),
  );
  const schemas = Object.entries(components.schemas).map(([name, schema]) => schemaSection(name, schema));
  return `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>${info.title}</title><style>${STYLE}</style><main><h1>${info.title}</h1>
<p>${html(info.description)}</p><p>The paths are below <code>/admin/v1</code>.
Tools can read the <a href="${documentUrl}">OpenAPI document</a>.</p>
<h2>Routes</h2>${operations.join('\n')}<h2>Types</h2>${schemas.join('\n')}</main></html>`;
}

function operationSection(route: string, { summary, security, parameters, requestBody, responses }: Operation): string {
  const bodyOf = ({ content = {} }: Body): string =>
    Object.values(content)
      .map(({ schema }) => typeOf(schema))
      .join();
  const rows = [
    ...parameters.map((each) => row(`${each.name} (${each.in})`, typeOf(each.schema), each.description)),
    ...(requestBody === undefined ? [] : [row('body', bodyOf(requestBody))]),
    ...Object.entries(responses).map(([status, body]) => row(status === 'default' ? 'error' : status, bodyOf(body))),
  ];
  const scope = security[0]?.bearer[0] ?? 'any';
  return `<h3>${route}</h3><p>${html(`${summary}. Scope: \`${scope}\`.`)}</p><table>${rows.join('')}</table>`;
}

function schemaSection(name: string, { description = '', properties = {}, required = [] }: Schema): string {
  const rows = Object.entries(properties).map(([field, schema]) =>
    row(required.includes(field) ? field : `${field} (optional)`, typeOf(schema), schema.description),
  );
  return `<h3 id="${name}">${name}</h3><p>${html(description)}</p><table>${rows.join('')}</table>`;
}

function row(name: string, type: string, description: string = ''): string {
  return `<tr><th scope="row">${name}</th><td><code>${type}</code></td><td>${html(description)}</td></tr>`;
}

function typeOf(schema: Schema): string {
  const name = schema.$ref?.split('/').at(-1);
  if (name !== undefined) return `<a href="#${name}">${name}</a>`;
  if (schema.anyOf !== undefined) return schema.anyOf.map(typeOf).join(' | ');
  if (schema.items !== undefined) return `${typeOf(schema.items)}[]`;
  if (schema.properties !== undefined)
    return `{ ${Object.entries(schema.properties)
      .map(([field, each]) => `${field}: ${typeOf(each)}`)
      .join(', ')} }`;
  const values = schema.enum ?? ('const' in schema ? [schema.const] : undefined);
  return (values?.map((value) => JSON.stringify(value)) ?? [schema.type ?? 'any'].flat()).join(' | ');
}

/** Escapes text, and turns backticks into code. */
function html(text: string): string {
  return text
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll(/`([^`]+)`/g, '<code>$1</code>');
}
