/**
 * Properties of the OpenAPI document that code generators need. test/cluster/access.test.ts runs a
 * real generator.
 */
import { expect, it } from 'vitest';
import { ROUTES } from '../../src/api/routes.ts';
import { inlineDocument, openApiDocument } from '../../src/frontends/http/openapi.ts';
import { closed, mismatches, type OpenApi } from '../support/openapi.ts';

const api = openApiDocument(ROUTES, '1.0.0') as OpenApi;
const operations = Object.values(api.paths).flatMap((methods) => Object.values(methods));

it('gives every operation a unique id that is a valid identifier', () => {
  const ids = operations.map(({ operationId }) => operationId);
  expect(new Set(ids).size).toBe(operations.length);
  expect(ids.filter((id) => !/^(?:get|post|delete)[A-Z][A-Za-z]*$/.test(id))).toEqual([]);
  expect(ids).toEqual(
    expect.arrayContaining(['postSign', 'getKeysByName', 'postKeysByNameShareExport', 'getLivez']),
  );
});

it('requires a bearer token for every operation that is not open', () => {
  expect(api.components.securitySchemes).toMatchObject({
    token: { type: 'http', scheme: 'bearer' },
  });
  for (const { operationId, security, 'x-scope': scope } of operations) {
    expect(security, operationId).toEqual([...(scope === 'open' ? [{}] : []), { token: [] }]);
  }
});

it('describes the errors of every operation', () => {
  expect(operations.filter(({ responses }) => responses.default === undefined)).toEqual([]);
});

it('has no boolean schema for items, which many generators cannot read', () => {
  expect(JSON.stringify(api)).not.toContain('"items":false');
});

it('names every object in a request or a response', () => {
  expect(JSON.stringify(api.paths)).not.toContain('"properties"');
  const names = Object.keys(api.components.schemas);
  expect(names).toEqual(
    expect.arrayContaining(['Key', 'Signature', 'Error', 'Failure', 'PostSignRequest']),
  );
  expect(names.filter((name) => !/^[A-Z][A-Za-z\d]+$/.test(name))).toEqual([]);
  expect(JSON.stringify(api.paths['/v1/keys/{name}'])).toContain('schemas/Key"');
});

const resolved = (document: OpenApi, part: unknown = document.paths): object =>
  JSON.parse(JSON.stringify(part), (_key, value) => {
    if (value?.$ref === undefined) return value;
    const { $ref, ...rest } = value;
    return {
      ...resolved(document, document.components.schemas[$ref.split('/')[3]] ?? {}),
      ...rest,
    };
  });

it("has the operations' own schemas once the references are resolved", () => {
  const inline = inlineDocument(ROUTES, '1.0.0') as OpenApi;
  expect(closed(resolved(api))).toEqual(closed(resolved(inline)));
});

it('allows new fields in responses, but not in requests or in the checks of the tests', () => {
  const responses = operations.map(({ responses }) => responses);
  expect(JSON.stringify(resolved(api, responses))).not.toContain('"additionalProperties":false');
  expect(api.components.schemas.PostSignRequest).toMatchObject({ additionalProperties: false });
  const route = 'POST /v1/audit/archived';
  expect(mismatches(api, route, 200, { rows: 1 })).toEqual([]);
  expect(mismatches(api, route, 200, { rows: 1, more: 1 })).toHaveLength(1);
});
