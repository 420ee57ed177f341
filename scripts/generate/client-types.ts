/**
 * Generates the client's types and declarations from the OpenAPI document. `npm run generate client-types`
 * writes them, and a test checks that they are up to date.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { ROUTES } from '../../src/api/routes.ts';
import { inlineDocument } from '../../src/frontends/http/openapi.ts';
import { root } from '../root.ts';
import { ALL_ROUTES } from './all-routes.ts';

/** The subset of JSON Schema that zod emits. */
interface Schema {
  readonly $ref?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly type?: string | readonly string[];
  readonly items?: Schema;
  readonly prefixItems?: readonly Schema[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | boolean;
}

interface Content {
  readonly content?: Readonly<Record<string, { readonly schema: Schema }>>;
}

interface Field {
  readonly name: string;
  readonly required: boolean;
  readonly schema: Schema;
}

interface Operation {
  readonly parameters?: readonly (Field & { readonly in: string })[];
  readonly requestBody?: Content;
  readonly responses: Readonly<Record<string, Content>>;
  readonly 'x-retry': string;
  readonly 'x-trust': string;
}

const nameOf = (key: string): string => (/^[A-Za-z_$][\w$]*$/.test(key) ? key : `'${key}'`);
const wordOf = (value: unknown): string =>
  typeof value === 'string' ? `'${value}'` : JSON.stringify(value);
const unionOf = (types: readonly string[]): string => [...new Set(types)].join(' | ');

/** Maps the expanded text of each shared type to its name. */
type Names = ReadonlyMap<string, string>;

/** Returns a type without any names, so that equal types have equal texts. */
const expanded = (schema: Schema): string => definitionOf(schema, new Map());

const typeOf = (schema: Schema, names: Names): string =>
  (names.size > 0 && names.get(expanded(schema))) || definitionOf(schema, names);

/** Spells out the top level of a type, and uses `names` below it. */
function definitionOf(schema: Schema, names: Names): string {
  const inner = (part: Schema): string => typeOf(part, names);
  if ('const' in schema) return wordOf(schema.const);
  if (schema.enum !== undefined) return unionOf(schema.enum.map(wordOf));
  const choices = schema.anyOf ?? schema.oneOf;
  if (choices !== undefined) return unionOf(choices.map(inner));
  if (Array.isArray(schema.type)) {
    return unionOf(schema.type.map((type: string) => inner({ ...schema, type })));
  }
  switch (schema.type) {
    case 'integer':
    case 'number':
      return 'number';
    case 'string':
    case 'boolean':
    case 'null':
      return schema.type;
    case 'array':
      if (schema.prefixItems !== undefined) return `[${schema.prefixItems.map(inner).join(', ')}]`;
      return `(${inner(schema.items ?? {})})[]`;
    case 'object':
      return objectOf(schema, names);
    default:
      return 'unknown';
  }
}

function objectOf(schema: Schema, names: Names): string {
  const { properties = {}, required = [], additionalProperties: rest } = schema;
  const fields = Object.entries(properties).map(
    ([key, field]) => `${nameOf(key)}${required.includes(key) ? '' : '?'}: ${typeOf(field, names)}`,
  );
  if (fields.length > 0) return `{ ${fields.join('; ')} }`;
  return `Record<string, ${typeof rest === 'object' ? typeOf(rest, names) : 'never'}>`;
}

/** Returns the schema of a JSON body. For an enveloped response, returns the schema of its data. */
function bodySchema({ content = {} }: Content = {}): Schema | undefined {
  const schema = content['application/json']?.schema;
  return schema?.properties?.response?.properties?.data ?? schema;
}

const objectSchema = (fields: readonly Field[]): Schema => ({
  type: 'object',
  properties: Object.fromEntries(fields.map(({ name, schema }) => [name, schema])),
  required: fields.filter(({ required }) => required).map(({ name }) => name),
});

/** Describes one route. The caller supplies `path`, `query` and `body`, where present. */
function routeSchema({ parameters = [], requestBody, responses }: Operation): Schema {
  const given = (location: string): Schema | undefined => {
    const own = parameters.filter((one) => one.in === location);
    return own.length === 0 ? undefined : objectSchema(own);
  };
  const parts = Object.entries({
    path: given('path'),
    query: given('query'),
    body: bodySchema(requestBody),
    result: bodySchema(Object.entries(responses).find(([status]) => status.startsWith('2'))?.[1]),
  });
  return objectSchema(
    parts.flatMap(([name, schema]) =>
      schema === undefined ? [] : { name, schema, required: true },
    ),
  );
}

/** Returns the operations by `METHOD /path`. */
function operations(): readonly (readonly [route: string, operation: Operation])[] {
  const { paths } = inlineDocument(ROUTES, '') as {
    readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  };
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(
      ([method, one]) => [`${method.toUpperCase()} ${path}`, one] as const,
    ),
  );
}

/** Text and streams are left to dedicated client functions. */
function jsonRoutes(): ReadonlyMap<string, Schema> {
  const routes = operations().map(([route, one]) => [route, routeSchema(one)] as const);
  return new Map(routes.filter(([, { properties }]) => properties?.result !== undefined));
}

function declarations(): readonly [path: string, text: string] {
  const rows = operations().map(
    ([route, one]) => `'${route}': ['${one['x-retry']}', '${one['x-trust']}'],`,
  );
  const safe = operations().filter(
    ([route, one]) => one['x-retry'] === 'always' && !route.startsWith('GET '),
  );
  return sourceFile(
    'declared',
    `export const DECLARED = {\n${rows.join('\n')}\n} as const;

/** The routes other than GET with \`always\`. The browser's bundle omits the table. */
export const ALWAYS_RETRIED: readonly string[] = ${JSON.stringify(safe.map(([route]) => route))};`,
  );
}

/** The API agent cannot import the operations, because the client package has no daemon. */
function bindings(): readonly [path: string, text: string] {
  const rows = ALL_ROUTES.flatMap((route) => {
    const { name, operation } = route;
    const binding = JSON.stringify({
      body: operation.binary ?? (operation.body && 'json'),
      status: 'status' in route && route.status !== 200 ? route.status : undefined,
      envelope: 'envelope' in route ? route.envelope : undefined,
      isEventStream: 'isEventStream' in route || undefined,
    });
    return binding === '{}' ? [] : `'${name.replaceAll(/:(\w+)/g, '{$1}')}': ${binding},`;
  });
  return sourceFile(
    'bindings',
    `interface Binding {
  /** Every value but \`json\` also allows a binary body. */
  readonly body?: 'json' | 'buffer' | 'stream' | 'message';
  readonly status?: number;
  readonly envelope?: 'ucxi';
  readonly isEventStream?: true;
}

/** The routes that take a body, or whose response is not a plain 200. */
export const BINDINGS: Readonly<Record<string, Binding>> = {\n${rows.join('\n')}\n};`,
  );
}

/** The output files and the route prefixes that each one covers. The first match wins. */
const AREAS: readonly (readonly [file: string, paths: RegExp])[] = [
  ['keys', / \/v1\/(?:keys|sign|results)/],
  ['sessions', / \/v1\/sessions/],
  ['records', / \/v1\/(?:records|locks)/],
  ['cluster', / \/v1\/(?:roster|replacements|leader|invitations|jobs|peers|leave|setup)/],
  ['node', /^/],
];

/**
 * The types that occur more than once, each with one of its occurrences. A list stands for its
 * elements. The name replaces every type of the same shape.
 */
const SHARED: readonly (readonly [name: string, route: string, field: string])[] = [
  ['Ack', 'POST /v1/records/put', 'result.ack'],
  ['Authority', 'GET /v1/ca', 'result'],
  ['BackendState', 'GET /v1/backends', 'result'],
  ['ComponentHealth', 'GET /v1/health', 'result'],
  ['ComponentMetrics', 'GET /v1/metrics', 'result'],
  ['Decision', 'POST /v1/sign', 'result.decisions'],
  ['ExportFormat', 'GET /v1/keys/{name}/export', 'result.format'],
  ['Flag', 'POST /v1/sign', 'query.fresh'],
  ['Hash', 'POST /v1/sign', 'body.hash'],
  ['Holder', 'GET /v1/keys', 'result.parties'],
  ['Job', 'GET /v1/jobs', 'result'],
  ['Key', 'GET /v1/keys', 'result'],
  ['KeyTerms', 'GET /v1/keys', 'result.conflicts.localTerms'],
  ['Reachability', 'GET /v1/doctor', 'result.ways.there'],
  ['Replacement', 'GET /v1/replacements', 'result'],
  ['Role', 'GET /v1/peers', 'result.role'],
  ['Session', 'GET /v1/sessions', 'result'],
  ['Suite', 'GET /v1/keys', 'result.suite'],
  ['Token', 'GET /v1/tokens', 'result'],
  ['Version', 'GET /v1/records/get', 'result.siblings'],
  ['WriteBody', 'POST /v1/records/put', 'body'],
  ['WriteQuery', 'POST /v1/records/put', 'query'],
  ['WriteResult', 'POST /v1/records/put', 'result'],
];

function sharedTypes(routes: ReadonlyMap<string, Schema>): readonly (readonly [string, Schema])[] {
  return SHARED.map(([name, route, field]) => {
    let schema = routes.get(route);
    for (const key of field.split('.')) {
      const next = schema?.properties?.[key];
      schema = next?.items ?? next;
    }
    if (schema === undefined) throw new Error(`cannot define ${name}: ${route} has no ${field}`);
    return [name, schema];
  });
}

/** Returns the content of each generated file, by path. */
export function clientTypes(): ReadonlyMap<string, string> {
  const routes = jsonRoutes();
  const shared = sharedTypes(routes);
  const names = new Map(shared.map(([name, schema]) => [expanded(schema), name]));
  const imported = new Set<string>();
  const areas = AREAS.map(([area]) => {
    const rows = [...routes]
      .filter(([route]) => AREAS.find(([, paths]) => paths.test(route))?.[0] === area)
      .map(([route, schema]) => `'${route}': ${typeOf(schema, names)};`)
      .join('\n');
    const used = [...names.values()].filter((name) => new RegExp(`\\b${name}\\b`).test(rows));
    for (const name of used) imported.add(name);
    const imports = `import type { ${used.join(', ')} } from './shared.ts';`;
    const name = `${area.charAt(0).toUpperCase()}${area.slice(1)}Routes`;
    return sourceFile(area, `${imports}\n\nexport interface ${name} {\n${rows}\n}`);
  });
  // Unlike interfaces, aliases are assignable to `Record<string, unknown>`.
  const aliases = shared.map(
    ([name, schema]) =>
      `${imported.has(name) ? 'export ' : ''}type ${name} = ${definitionOf(schema, names)};`,
  );
  return new Map([
    sourceFile('shared', `\n${aliases.join('\n\n')}`),
    declarations(),
    bindings(),
    ...areas,
  ]);
}

const HEAD = '/** Generated from /openapi.json by `npm run generate client-types`. @module */';

function sourceFile(name: string, code: string): readonly [path: string, text: string] {
  const path = `src/client/routes/${name}.ts`;
  const biome = join(root, 'node_modules/.bin/biome');
  const options = { cwd: root, input: `${HEAD}\n${code}\n` };
  return [path, execFileSync(biome, ['format', `--stdin-file-path=${path}`], options).toString()];
}
