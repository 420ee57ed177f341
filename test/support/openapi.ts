/** Checks responses against the OpenAPI document, with a JSON Schema validator other than zod. */
import { Ajv2020 } from 'ajv/dist/2020.js';

interface Operation {
  readonly operationId: string;
  readonly 'x-scope': string;
  readonly security: readonly object[];
  readonly responses: Readonly<
    Record<string, { readonly content?: Readonly<Record<string, { readonly schema: object }>> }>
  >;
}

export interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: {
    readonly securitySchemes: object;
    readonly schemas: Readonly<Record<string, object>>;
  };
}

const ajv = new Ajv2020({ strict: false, allErrors: true, validateFormats: false });

/** The document allows new fields in responses, but the daemon must send only documented ones. */
export const closed = <T>(part: T): T =>
  JSON.parse(JSON.stringify(part), (_key, value) =>
    value?.type === 'object' && value.properties
      ? { additionalProperties: false, ...value }
      : value,
  );

/**
 * @param route such as `GET /v1/keys/{name}`.
 * @returns one line for each way in which the JSON response violates the OpenAPI document.
 */
export function mismatches(api: OpenApi, route: string, status: number, body: unknown): string[] {
  const [method = '', path = ''] = route.split(' ');
  const responses = api.paths[path]?.[method.toLowerCase()]?.responses;
  const response = responses?.[status] ?? (status >= 400 ? responses?.default : undefined);
  const schema = response?.content?.['application/json']?.schema;
  if (schema === undefined) return [`${route}: no schema for status ${status}`];
  const validate = ajv.compile(closed({ ...schema, components: api.components }));
  validate(body);
  return (validate.errors ?? []).map(
    ({ instancePath, message, params }) =>
      `${route} ${status}: ${instancePath} ${message} ${JSON.stringify(params)}`,
  );
}
