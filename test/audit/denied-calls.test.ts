/** Tests which refused calls count against the security score. */
import { expect, it } from 'vitest';
import { actOfCall } from '../../src/api/call-acts.ts';
import type { Route } from '../../src/api/route.ts';
import { deniedCalls } from '../../src/audit/denied-calls.ts';
import type { AuditRow } from '../../src/audit/row.ts';
import { BzzzError } from '../../src/base/errors.ts';

it("an operator's denial does not lower the score, but other refusals do", async () => {
  const route = { path: '/v1/sign', act: { action: 'key.sign' } } as Route;
  const rows = ['approval', 'requester', undefined].map((rule) => {
    const details = rule === undefined ? {} : { rule };
    const error = new BzzzError('REFUSED_BY_POLICY', 'refused', { details });
    const created = { granted: 'owner', params: {}, call: undefined, result: undefined } as const;
    return actOfCall(route, { ...created, unchecked: [], error }) as AuditRow;
  });
  const page = async ({ actor }: { actor?: string | undefined }) => ({
    rows: rows.filter((row) => row.actor === actor),
    next: 0,
  });
  expect(rows.map(({ outcome }) => outcome)).toEqual(['refused', 'refused', 'refused']);
  expect(await deniedCalls({ page }, new Date(0).toISOString())).toBe(2);
});
