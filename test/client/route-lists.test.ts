/** Tests the operations' retry declarations against their schemas, and the client's lookup. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { ROUTES, type Route } from '../../src/api/routes.ts';
import { REQUESTED } from '../../src/audit/row.ts';
import { retryOf, routeOf } from '../../src/client/declarations.ts';

const routes = (test: (route: Route) => unknown): string[] =>
  ROUTES.filter(test)
    .map(({ name }) => name)
    .sort();

const accepting = (field: string) =>
  routes(({ operation: { body, query } }) =>
    [body, query].some((schema) => schema instanceof z.ZodObject && field in schema.shape),
  );

it('signs, retries and correlates every request that accepts evidence', () => {
  const guarded = accepting('evidence');
  expect(routes(({ operation }) => operation.retry === 'joined')).toEqual(guarded);
  expect(routes(({ operation }) => REQUESTED.includes(operation.audit?.action ?? ''))).toEqual(
    // These two build their own message, so a user cannot sign it.
    // A new key has its own audit events.
    [
      ...guarded.filter((name) => name !== 'POST /v1/owned-keys'),
      'POST /v1/ca/:key/certificates',
      'POST /v1/ca/:key/renew',
    ].sort(),
  );
});

it('finds the declaration of every route from a request', () => {
  for (const { method, path, operation } of ROUTES) {
    const request = `${path.replaceAll(/:\w+/g, 'a%2Fb')}?x=/y`;
    expect(retryOf(routeOf(method, request)), request).toBe(operation.retry);
  }
  expect([retryOf(routeOf('GET', '/v2')), retryOf(routeOf('POST', '/v2'))]).toEqual([
    'always',
    'if-unsent',
  ]);
});

it('trusts the local socket for exactly the operations that need the owner', () => {
  expect(routes(({ operation }) => Object(operation.trust).oneHost === 'owner')).toEqual(
    routes(({ operation }) => operation.scope === 'owner'),
  );
});
