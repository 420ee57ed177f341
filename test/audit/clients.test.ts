/** How the audit log names the client behind another host's request. */
import { expect, it } from 'vitest';
import { toAuditEvent } from '../../src/audit/event-mapping.ts';
import { matches } from '../../src/audit/filter.ts';
import type { AuditRow } from '../../src/audit/row.ts';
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
