/**
 * Moves the object schemas of the OpenAPI document to `components`, where code generators find the
 * names of their types. A schema is named after its place, as in `PostSignRequest` or
 * `KeyRedundancy`, unless `NAMED` lists it. Adding a route or a field thus renames nothing. Pure.
 * @module
 */
import { BATCH_TYPE } from '../../base/batches.ts';

interface Schema {
  readonly $ref?: string;
  readonly description?: string;
  readonly const?: unknown;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
}

interface Body {
  readonly content?: Readonly<Record<string, { schema: Schema }>>;
}

interface Operation {
  readonly operationId: string;
  readonly requestBody?: Body;
  readonly responses: Readonly<Record<string, Body>>;
}

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { schemas: Readonly<Record<string, Schema>> };
}

/**
 * Each name applies to every schema that equals the one at its place. An array stands for its
 * items. Generated programs use these names, so a released one must not change.
 */
const NAMED: Readonly<Record<string, string>> = {
  AccessList: 'GetAccessResponse',
  Approval: 'GetApprovalsResponse',
  Authority: 'GetCaResponse',
  AuthorityChain: 'GetCaResponse.chain',
  AuthorityList: 'GetCaResponse.list',
  AuthorityUsage: 'GetCaResponse.usage',
  BackendState: 'GetBackendsResponse',
  BackupStatus: 'GetStatusResponse.backup',
  CaConfig: 'PostKeysResponse.ca',
  ComponentHealth: 'GetHealthResponse',
  ComponentMetrics: 'GetMetricsResponse',
  Decision: 'PostSignResponse.decisions',
  Error: 'Failure.error',
  Guard: 'PostKeysResponse.guard',
  Holder: 'PostKeysResponse.parties',
  HostAddress: 'GetWhoamiResponse.hosts',
  IssuedCertificate: 'PostCaByKeyCertificatesResponse',
  Job: 'GetJobsResponse',
  Key: 'PostKeysResponse',
  KeyLimits: 'PostKeysResponse.limits',
  KeyTerms: 'PostKeysResponse.conflicts.localTerms',
  Leader: 'GetLeaderResponse',
  Member: 'GetRosterResponse.members',
  Peer: 'GetPeersResponse',
  PendingApprovals: 'GetStatusResponse.pendingApprovals',
  Readiness: 'GetReadyzResponse',
  RecoveryList: 'GetRecoveryResponse',
  Replacement: 'GetReplacementsResponse',
  Result: 'GetResultsResponse',
  Roster: 'GetRosterResponse',
  Session: 'GetSessionsResponse',
  Signature: 'PostSignResponse',
  Status: 'GetStatusResponse',
  StorageStatus: 'GetStatusResponse.storage',
  Token: 'GetTokensResponse',
  Version: 'GetRecordsGetResponse.response.data.siblings',
  WarningDetails: 'GetStatusResponse.warningDetails',
  WriteRequest: 'PostRecordsPutRequest',
  WriteResponse: 'PostRecordsPutResponse',
  WriteResult: 'PostRecordsPutResponse.response.data',
};

const pascalCase = (text: string): string =>
  text.replaceAll(/(?:^|[\W_]+)(\w)/g, (_, first: string) => first.toUpperCase());

/** A description belongs to the field, not to its type. */
const shapeOf = ({ description: _, ...rest }: Schema): string => JSON.stringify(rest);

const variantsOf = ({ anyOf, oneOf }: Schema): readonly Schema[] =>
  (anyOf ?? oneOf ?? []).filter(({ properties }) => properties !== undefined);

/** Looks inside an array, or a union with null. */
function elementOf(schema: Schema): Schema {
  const [only = schema, other] = variantsOf(schema);
  return schema.items ?? (other === undefined ? only : schema);
}

/** Names a member of a union after its discriminator if it has one, and otherwise numbers it. */
function variantName(variant: Schema, all: readonly Schema[]): string {
  for (const [field, { const: value }] of Object.entries(variant.properties ?? {})) {
    const equal = all.filter(({ properties }) => properties?.[field]?.const === value);
    if (typeof value === 'string' && equal.length === 1) return pascalCase(value);
  }
  return `Variant${all.indexOf(variant) + 1}`;
}

/** Returns the JSON bodies of all requests and responses, by their default names. */
function bodiesOf({ paths }: Document): Map<string, { schema: Schema }> {
  const bodies = new Map<string, { schema: Schema }>();
  for (const operation of Object.values(paths).flatMap((methods) => Object.values(methods))) {
    const add = (suffix: string, body: Body | undefined): void => {
      const json = body?.content?.['application/json'] ?? body?.content?.[BATCH_TYPE];
      if (json !== undefined) bodies.set(pascalCase(operation.operationId) + suffix, json);
    };
    add('Request', operation.requestBody);
    for (const [status, body] of Object.entries(operation.responses))
      add(`Response${status.startsWith('2') ? '' : pascalCase(status)}`, body);
  }
  return bodies;
}

/** Returns an equivalent document. @throws if a place does not exist, or two schemas share a name. */
export function withNamedSchemas(inline: object): object {
  const document = structuredClone(inline) as Document;
  const bodies = bodiesOf(document);
  for (const [name, schema] of Object.entries(document.components.schemas))
    bodies.set(name, { schema });
  const names = new Map<string, string>();
  for (const [name, place] of Object.entries(NAMED)) {
    const [body = '', ...fields] = place.split('.');
    let schema = bodies.get(body)?.schema;
    for (const field of fields)
      schema = schema && (variantsOf(schema)[0] ?? elementOf(schema)).properties?.[field];
    if (schema === undefined) throw new Error(`cannot name ${name}: there is no ${place}`);
    names.set(shapeOf(elementOf(schema)), name);
  }
  const components = new Map<string, Schema>();

  function withNamedParts(schema: Schema, name: string): Schema {
    const { properties, items, additionalProperties: values, anyOf, oneOf } = schema;
    const variants = variantsOf(schema);
    const member = (one: Schema): Schema =>
      named(one, variants.length > 1 ? name + variantName(one, variants) : name);
    const fields = Object.entries(properties ?? {}).map(([field, one]) => [
      field,
      named(one, name + (field === 'response' ? 'Envelope' : pascalCase(field))),
    ]);
    return {
      ...schema,
      ...(properties && { properties: Object.fromEntries(fields) }),
      ...(items && { items: named(items, `${name}Item`) }),
      ...(typeof values === 'object' && { additionalProperties: named(values, `${name}Value`) }),
      ...(anyOf && { anyOf: anyOf.map(member) }),
      ...(oneOf && { oneOf: oneOf.map(member) }),
    };
  }

  function named(schema: Schema, defaultName: string): Schema {
    if (schema.properties === undefined && variantsOf(schema).length < 2)
      return withNamedParts(schema, defaultName);
    const { description, ...rest } = schema;
    const name = names.get(shapeOf(schema)) ?? defaultName;
    const component = withNamedParts(rest, name);
    if (shapeOf(components.get(name) ?? component) !== shapeOf(component))
      throw new Error(`two schemas are named ${name}`);
    components.set(name, component);
    return { $ref: `#/components/schemas/${name}`, ...(description && { description }) };
  }

  for (const [name, body] of bodies) body.schema = named(body.schema, name);
  document.components.schemas = Object.fromEntries(
    [...components].sort(([a], [b]) => (a < b ? -1 : 1)),
  );
  return document;
}
