/** How the audit log names the client behind another host's request. */
import { expect, it } from 'vitest';
import { toAuditEvent } from '../../src/audit/event-mapping.ts';
import { matches } from '../../src/audit/filter.ts';
import type { AuditRow } from '../../src/audit/row.ts';
import { callerText } from '../../src/base/caller-text.ts';
import { cellsOf } from '../../src/cli/commands/audit.ts';
import type { Context } from '../../src/cli/terminal/context.ts';
import { clientClaim } from '../../src/mpc/sessions/origin.ts';
import type { SignedProposal } from '../../src/mpc/types.ts';
import { ada, ben } from '../roster/support.ts';

const session = { proposal: { proposer: ada.peerId } } as SignedProposal;

it('names a host that relayed the claim', () => {
  expect([ada, ben].map(({ peerId }) => clientClaim('token ci', peerId, session))).toEqual([
    { claimedClient: 'token ci' },
    { claimedClient: 'token ci', relayedBy: ben.peerId },
  ]);
});

it.each([undefined, '', 'token a\nb', 'token \u001b[2J', `token ${'a'.repeat(65)}`])(
  'ignores the claim %j',
  (client) => expect(clientClaim(client, ada.peerId, session)).toBeUndefined(),
);

it('records the client of a decryption', () => {
  const data = { requester: ada.peerId, claimedClient: 'token vault' };
  expect(toAuditEvent('key.decrypted', data, () => undefined)).toMatchObject({
    actor: ada.peerId,
    details: { claimedClient: 'token vault' },
  });
});

it.each([
  [{ actor: 'token ada' }, true],
  [{ actor: 'login ada' }, true],
  [{ actor: ben.peerId, details: { login: 'ada' } }, true],
  [{ actor: 'owner', details: { user: 'ada' } }, true],
  [{ actor: ben.peerId, details: { claimedClient: 'token ada' } }, true],
  [{ actor: ben.peerId, details: { claimedClient: 'user ada' } }, true],
  [{ actor: 'token adam', details: { name: 'ada' } }, false],
])('whether %j is by the client ada: %s', (row, expected) => {
  expect(matches(row as unknown as AuditRow, { client: 'ada' })).toBe(expected);
});

it.each([
  [{ actor: 'login ada' }, true],
  [{ actor: ben.peerId, details: { login: 'ada' } }, true],
  [{ actor: ben.peerId, details: { claimedClient: 'login ada' } }, false],
  [{ actor: 'owner', details: { user: 'ada' } }, false],
  [{ actor: 'token ada' }, false],
  [{ actor: 'self', action: 'user.added', details: { name: 'bob', signedBy: ['ada'] } }, true],
  [{ actor: 'self', action: 'access.changed', details: { signedBy: ['max', 'ada'] } }, true],
  [{ actor: 'self', action: 'user.added', details: { name: 'ada', signedBy: ['adam'] } }, false],
])('whether %j is by the user ada: %s', (row, expected) => {
  for (const filter of [{ user: 'ada' }, { actor: ada.peerId, orUser: 'ada' }])
    expect(matches(row as unknown as AuditRow, filter)).toBe(expected);
});

it.each(['session.completed', 'session.refused', 'audit.result', 'key.decrypted'])(
  'records the user and the approvers of %s',
  (kind) => {
    const user = { login: 'ada', attribution: 'verified', approvedBy: ['login ben'] } as const;
    const lookup = () => ({ action: 'key.signed', requester: ada.peerId, ...user });
    expect(toAuditEvent(kind, { sessionId: 'ab', ...user }, lookup)?.details).toMatchObject(user);
  },
);

it.each([
  ['self', 'user.added', { name: 'bob', signedBy: ['ada'] }, 'ada (verified) via self', 'bob'],
  ['self', 'user.added', { name: 'ada', signedBy: [] }, 'self', 'ada'],
  [
    'self',
    'access.changed',
    { signedBy: ['ada', 'max'], added: [], removed: ['bob'] },
    'ada and max (verified) via self',
    'removed bob',
  ],
  [
    'attic',
    'key.signed',
    { login: 'ada', attribution: 'verified' },
    'ada (verified) via attic',
    '',
  ],
  [
    'attic',
    'key.signed',
    { login: 'ada', attribution: 'reported' },
    'ada (reported) via attic',
    '',
  ],
  ['attic', 'key.signed', { claimedClient: 'login ada' }, 'ada (claimed) via attic', ''],
  ['attic', 'key.signed', { claimedClient: 'user ada' }, 'attic (Unix user ada)', ''],
  ['attic', 'session.approved', { sessionId: 'ab', by: 'token ada' }, 'attic (token ada)', ''],
  ['owner', 'key.sign', { user: 'ada' }, 'owner (Unix user ada)', ''],
  ['login ada', 'key.sign', {}, 'ada (reported)', ''],
])('the table names the caller of %s %s %j', (actor, action, details, caller, subject) => {
  const cells = (quiet: boolean) => {
    const row = { actor, action, details } as unknown as AuditRow;
    const [line = []] = cellsOf({ quiet } as Context, [row], String);
    return [line[2], line[5]];
  };
  expect(cells(false)).toEqual([caller, subject]);
  expect(cells(true)).toEqual([actor, subject]);
});

it.each([
  ['ada (verified)', '"ada (verified)"'],
  ['login ada (verified)', '"login ada (verified)"'],
  ['login \u0430da', '"login \\u0430da"'],
  ['user uid 1000', 'Unix user uid 1000'],
])("a host's label %s cannot pass for a verified user", (label, text) => {
  expect(callerText(label, 'reported')).toBe(text);
});
