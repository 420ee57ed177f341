/** Clients cannot import the daemon's route table, so these tests keep their own lists complete. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { ROUTES, type Route } from '../../src/api/routes.ts';
import { REQUESTED } from '../../src/audit/row.ts';
import { SUBJECTS } from '../../src/client/node/evidence.ts';
import { isKeyOperation, isWrite } from '../../src/client/retry-policy.ts';

const routes = (test: (route: Route) => unknown): string[] =>
  ROUTES.filter(test)
    .map(({ name }) => name)
    .sort();

it('signs, retries and correlates every request that accepts evidence', () => {
  const guarded = routes(({ operation: { body, query } }) =>
    [body, query].some((schema) => schema instanceof z.ZodObject && 'evidence' in schema.shape),
  );
  expect([...SUBJECTS.keys()].sort()).toEqual(guarded);
  expect(routes(({ path }) => isKeyOperation(path))).toEqual(guarded);
  expect(routes(({ operation }) => REQUESTED.includes(operation.audit?.action ?? ''))).toEqual(
    // These two build their own message, so a user cannot sign it.
    [...guarded, 'POST /v1/ca/:key/certificates', 'POST /v1/ca/:key/renew'].sort(),
  );
});

it('retries exactly the writes that accept an idempotency key', () => {
  expect(routes(({ method, path }) => isWrite(method, path))).toEqual(
    routes(({ operation }) => operation.isIdempotent),
  );
});
