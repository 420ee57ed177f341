/** Tests which refused calls count against the security score. */
import { expect, it } from 'vitest';
import { writeEvent } from '../../src/api/audit-events.ts';
import { deniedCalls } from '../../src/audit/denied-calls.ts';
import type { AuditRow } from '../../src/audit/row.ts';
import { BzzzError } from '../../src/base/errors.ts';

it('refusals lower the score', async () => {
  const rows = ['requester', undefined].map((rule) => {
    const details = rule === undefined ? {} : { rule };
    const error = new BzzzError('REFUSED_BY_POLICY', 'refused', { details });
    return writeEvent(
      { action: 'key.sign' },
      { grant: 'owner', params: {}, rawQuery: {}, error },
    ) as AuditRow;
  });
  const page = async ({ actor }: { actor?: string | undefined }) => ({
    rows: rows.filter((row) => row.actor === actor),
    next: 0,
  });
  expect(rows.map(({ outcome }) => outcome)).toEqual(['refused', 'refused']);
  expect(await deniedCalls({ page }, new Date(0).toISOString())).toBe(2);
});
