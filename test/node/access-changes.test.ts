import { expect, it, vi } from 'vitest';
import { nextList, type SignedList } from '../../src/access/list.ts';
import { createReplica } from '../../src/access/replication/replica.ts';
import type { User } from '../../src/access/types.ts';
import type { AuditEvent } from '../../src/audit/row.ts';
import { TokenStore } from '../../src/auth/token-store.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { AccessChanges } from '../../src/node/users/changes.ts';
import type { IssuedInvitation } from '../../src/roster/invitation-store.ts';
import { systemRandom } from '../../src/system/system.ts';
import { admin, firstList, signedBy, user } from '../access/support.ts';
import { memoryKeyValue, quietLogger, testClock } from '../support/world.ts';

async function fixture() {
  const env = { clock: testClock(Date.now()), log: quietLogger, random: systemRandom };
  const tokenKv = memoryKeyValue();
  const tokens = await TokenStore.open({
    ...env,
    kv: tokenKv,
    suspendedKv: memoryKeyValue(),
    rotatedKv: memoryKeyValue(),
  });
  const issue = (name: string) => tokens.create({ name, may: [{ scope: 'read' }], ttlMs: 1e6 });
  let current = firstList([admin('ann'), user('bob')]);
  const chain: SignedList[] = [current];
  const rows: AuditEvent[] = [];
  const kv = memoryKeyValue();
  const revoke = vi.fn(async (id: string) => id);
  const issued: IssuedInvitation[] = [];
  /** Starts the host with the lists that it has stored. */
  function start() {
    const log = chain.map(({ hash, list }, i) => ({
      hash,
      parents: list.parents,
      isInstalled: i === 0,
    }));
    const replica = createReplica({ current, log, suspension: undefined }, []);
    return AccessChanges.open({
      ...env,
      kv,
      tokens,
      lists: { replica, onChange: () => () => {} },
      readList: async (hash) => chain.find((list) => list.hash === hash) ?? expect.fail(hash),
      invitations: { list: async () => issued, revoke },
      record: (row) => void rows.push(row),
      flushAudit: async () => {},
      emit: vi.fn(),
    });
  }
  function store(...users: User[]) {
    current = signedBy(nextList([current], { users: [admin('ann'), ...users] }), 'ann');
    chain.push(current);
  }
  return {
    revoke,
    issued,
    start,
    store,
    issue,
    rows,
    tokenKv,
    names: () => tokens.list().map(({ name }) => name),
  };
}

it('applies a removal after a crash, even if a later list adds the user again', async () => {
  const { start, store, issue, names } = await fixture();
  await start();
  await issue('Bob');
  await issue('ann');
  store();
  store(user('bob'));
  await start();
  expect(names()).toEqual(['ann']);
  await issue('bob');
  await start();
  expect(names().sort()).toEqual(['ann', 'bob']);
});

it('does not confirm a removal until its tokens are deleted from the disk', async () => {
  const { start, store, issue, names, tokenKv } = await fixture();
  await issue('bob');
  store();
  const del = vi.spyOn(tokenKv, 'del').mockRejectedValue(new BzzzError('DISK_FAILED', 'disk full'));
  const changes = await start();
  await expect(changes.apply()).rejects.toThrow('disk full');
  del.mockRestore();
  await changes.apply();
  expect(names()).toEqual([]);
});

it('audits each list with its signers and the affected users', async () => {
  const { start, store, rows } = await fixture();
  await start();
  expect(rows.splice(0).at(-1)?.details).toMatchObject({ installed: true, added: ['ann', 'bob'] });
  store(user('bob', { may: ['read'] }), user('cat'));
  await start();
  expect(rows).toMatchObject([
    { action: 'user.changed', details: { name: 'bob', may: ['read'] } },
    { action: 'user.added', details: { name: 'cat' } },
    { action: 'access.changed', details: { serial: 2, signedBy: ['ann'], removed: [] } },
  ]);
});

it('revokes the invitations of a user who may no longer invite', async () => {
  const { start, store, revoke } = await fixture();
  store(admin('bob'));
  await (await start()).invitedBy('bob', 'id1');
  store(user('bob', { may: ['operate'] }));
  await start();
  expect(revoke).not.toHaveBeenCalled();
  store(user('bob'));
  await start();
  expect(revoke).toHaveBeenCalledWith('id1');
});

it('revokes the invitations of a user who loses a credential, but not for a new one', async () => {
  const { start, store, revoke, rows } = await fixture();
  const bob = admin('bob');
  store(bob);
  await (await start()).invitedBy('bob', 'id1');
  store({ ...bob, credentials: [...bob.credentials, ...user('thief').credentials] });
  await start();
  expect(revoke).not.toHaveBeenCalled();
  store(bob);
  await start();
  expect(revoke).toHaveBeenCalledWith('id1');
  expect(rows.find(({ action }) => action === 'invitation.revoke')?.details).toEqual({
    id: 'id1',
    reason: 'user bob lost a credential',
  });
});

it('revokes the invitations that would outlast their user', async () => {
  const { start, store, revoke, issued } = await fixture();
  const expires = Date.now() + 60_000;
  store(admin('bob'));
  const changes = await start();
  for (const [id, expiresAt] of Object.entries({ short: expires, long: expires + 1 })) {
    issued.push({ id, expiresAt, role: 'persistent', noVoter: false, state: 'open' });
    await changes.invitedBy('bob', id);
  }
  store(admin('bob', { expires }));
  await start();
  expect(revoke.mock.calls).toEqual([['long']]);
});
