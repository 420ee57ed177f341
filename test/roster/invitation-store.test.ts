/** Tests issuing, listing and revoking invitations. */
import { describe, expect, test } from 'vitest';
import { toHex } from '../../src/base/bytes.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { parseInvitation } from '../../src/roster/invitation.ts';
import { InvitationStore, type IssueOptions } from '../../src/roster/invitation-store.ts';
import { openToken, publicKeyOf } from '../../src/roster/invitation-token.ts';
import { testRandom } from '../support/world.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  cyd,
  openNode,
  refusalOf,
  type TestNode,
} from './support.ts';

const HOUR = 3_600_000;
const options: IssueOptions = {
  role: 'persistent',
  noVoter: false,
  ttlMs: HOUR,
  hosts: 1,
  addresses: [],
};
const storeOf = (node: TestNode, seed = 'book'): InvitationStore =>
  new InvitationStore({
    roster: node.roster,
    signer: node.signer,
    clock: node.clock,
    store: node.store.sub('invitations'),
    random: testRandom(seed),
  });

describe('issuing an invitation', () => {
  test.each([
    [HOUR / 2, HOUR / 2],
    [2 * HOUR, HOUR],
  ])('with a deadline in %d ms lasts %d ms', async (leftMs, lifetimeMs) => {
    const node = await openNode(ada, { entries: bytesOf(chainWith([admit(ben)])) });
    const now = node.clock.wallMs();
    const { text } = await storeOf(node).issue({ ...options, notAfter: now + leftMs });
    expect(parseInvitation(text).token.expiresAt).toBe(now + lifetimeMs);
  });

  test('returns a string with the head of the roster as checkpoint', async () => {
    const node = await openNode(ada, { entries: bytesOf(chainWith([admit(ben)])) });
    const issued = await storeOf(node).issue({ ...options, role: 'observer', noVoter: true });
    const { token, checkpoint, issuer, genesis } = parseInvitation(issued.text);
    expect(issuer).toBe(ada.peerId);
    expect(genesis.clusterId).toBe(node.roster.view.clusterId);
    expect(checkpoint).toEqual({ epoch: 1, head: node.roster.view.head });
    expect(token).toMatchObject({ role: 'observer', noVoter: true });
    expect(token.expiresAt).toBe(node.clock.wallMs() + HOUR);
    expect(issued).toMatchObject({ id: toHex(token.id), state: 'open', role: 'observer' });
  });

  test('is allowed for voters only', async () => {
    const node = await openNode(ben, { entries: bytesOf(chainWith([admit(ben)])) });
    expect((await refusalOf(storeOf(node).issue(options))).code).toBe('NOT_A_VOTER');
  });

  test.each([0, -1, 999, Number.NaN, LIMITS.invitationTtlMs + 1, Number.POSITIVE_INFINITY])(
    'rejects a TTL of %d ms',
    async (ttlMs) => {
      const node = await openNode(ada);
      expect((await refusalOf(storeOf(node).issue({ ...options, ttlMs }))).code).toBe('BAD_USAGE');
    },
  );

  test('creates one short string for several hosts, with an ordinary invitation for each', async () => {
    const node = await openNode(ada);
    const invitations = storeOf(node);
    const { text } = await invitations.issue({ ...options, hosts: 32 });
    expect(text.length).toBeLessThan(5_000);
    const { further, ...first } = parseInvitation(text);
    const tickets = [first, ...further];
    for (const { token, signedToken, secret } of tickets) {
      expect(openToken(token.clusterId, signedToken)).toEqual({ token, issuer: ada.peerId });
      expect(publicKeyOf(secret)).toEqual(token.publicKey);
      expect(await invitations.statusOf(token.id)).toBe('issued');
    }
    const names = new Set(tickets.flatMap((one) => [toHex(one.token.id), toHex(one.secret)]));
    expect(names.size).toBe(64);
    expect(await invitations.list()).toHaveLength(32);
  });

  test('P3 is limited in number, and old invitations are deleted', async () => {
    const node = await openNode(ada);
    const invitations = storeOf(node);
    for (let i = 0; i < 3; i++) await invitations.issue(options);
    const [first] = [...node.disk].filter(([key]) => key.startsWith('invitations!'));
    for (let i = 3; i < LIMITS.invitations; i++) {
      const key = `invitations!${i.toString(16).padStart(32, '0')}`;
      node.disk.set(key, first![1]);
    }
    expect((await refusalOf(invitations.issue(options))).code).toBe('CONFLICT');
    node.disk.delete([...node.disk.keys()].findLast((key) => key.startsWith('invitations!'))!);
    expect((await refusalOf(invitations.issue({ ...options, hosts: 2 }))).code).toBe('CONFLICT');
    const { id } = await invitations.issue(options);
    expect((await refusalOf(invitations.issue(options))).hint).toContain('another voter');
    await invitations.revoke(id);
    await invitations.issue(options);
    const states = (await invitations.list()).map(({ state }) => state);
    expect(states).toEqual(Array(LIMITS.invitations).fill('open'));
    node.clock.advance(31 * 24 * HOUR);
    await invitations.issue(options);
    expect(await invitations.list()).toHaveLength(1);
  });
});

describe('the list of invitations', () => {
  test('shows their state and who used them, also after a restart', async () => {
    const node = await openNode(ada);
    const invitations = storeOf(node);
    const used = await invitations.issue(options);
    const revoked = await invitations.issue({ ...options, ttlMs: 2 * HOUR });
    const expired = await invitations.issue({ ...options, ttlMs: 5_000 });
    const open = await invitations.issue({ ...options, ttlMs: 3 * HOUR, role: 'delegate' });
    await node.roster.propose(admit(cyd), parseInvitation(used.text).token.id);
    await invitations.revoke(revoked.id);
    node.clock.advance(6_000);
    const later = await openNode(ada, { disk: node.disk, clock: node.clock });
    expect(await storeOf(later).list()).toEqual([
      expect.objectContaining({ id: expired.id, state: 'expired' }),
      expect.objectContaining({ id: used.id, state: 'used', usedBy: cyd.peerId }),
      expect.objectContaining({ id: revoked.id, state: 'revoked' }),
      expect.objectContaining({ id: open.id, state: 'open', role: 'delegate' }),
    ]);
  });
});

describe('revoking an invitation', () => {
  test('accepts an id or an unambiguous prefix, and may be repeated', async () => {
    const invitations = storeOf(await openNode(ada));
    const { id } = await invitations.issue(options);
    expect(await invitations.revoke(id.slice(0, 4).toUpperCase())).toBe(id);
    expect(await invitations.revoke(id)).toBe(id);
    expect((await invitations.list())[0]?.state).toBe('revoked');
  });

  test('rejects a prefix that matches no invitation or several', async () => {
    const invitations = storeOf(await openNode(ada));
    // Among 17 ids, at least two share their first hex digit.
    const ids: string[] = [];
    for (let i = 0; i < 17; i++) ids.push((await invitations.issue(options)).id);
    const digit = [...'0123456789abcdef'].find(
      (d) => ids.filter((id) => id.startsWith(d)).length > 1,
    )!;
    expect((await refusalOf(invitations.revoke(digit))).code).toBe('CONFLICT');
    expect((await refusalOf(invitations.revoke('zz'))).code).toBe('NOT_FOUND');
    expect((await refusalOf(invitations.revoke(''))).code).toBe('NOT_FOUND');
    expect((await invitations.list()).every(({ state }) => state === 'open')).toBe(true);
  });

  test('is refused after it was used, naming the host to remove', async () => {
    const node = await openNode(ada);
    const invitations = storeOf(node);
    const { text, id } = await invitations.issue(options);
    await node.roster.propose(admit(cyd), parseInvitation(text).token.id);
    const error = await refusalOf(invitations.revoke(id));
    expect([error.code, error.why]).toEqual(['CONFLICT', expect.stringContaining(cyd.peerId)]);
  });

  test('revokes all unused invitations of a multi-host string, and no others', async () => {
    const node = await openNode(ada);
    const invitations = storeOf(node);
    const { text, id } = await invitations.issue({ ...options, hosts: 3 });
    const other = await invitations.issue(options);
    const [used, ...left] = [...parseInvitation(text).further, parseInvitation(text)];
    await node.roster.propose(admit(cyd), used!.token.id);
    // Use the prefix that `bzzz invite ls` prints, which is the same for all three.
    expect(await invitations.revoke(id.slice(0, 16))).toBe(id);
    expect(await invitations.admittedBy(id)).toEqual([cyd.peerId]);
    for (const { token } of left) expect(await invitations.statusOf(token.id)).toBe('revoked');
    expect((await invitations.list()).map(({ state }) => state).sort()).toEqual(
      ['open', 'revoked', 'revoked', 'used'], // the open one is the other string
    );
    expect(await invitations.revoke(id)).toBe(id);
    expect((await invitations.list()).find(({ state }) => state === 'open')?.id).toBe(other.id);
  });

  test('waits for a running admission', async () => {
    for (let round = 0; round < 10; round++) {
      const node = await openNode(ada);
      const invitations = storeOf(node, `race ${round}`);
      const { text, id } = await invitations.issue(options);
      const { token } = parseInvitation(text);
      const decide = invitations.using(token.id, async (status) => {
        if (status === 'revoked') return 'refused';
        await new Promise((resolve) => setTimeout(resolve, 1));
        await node.roster.propose(admit(cyd), token.id);
        return 'admitted';
      });
      if (round % 2 === 1) await new Promise((resolve) => setTimeout(resolve, round % 3));
      const revoke = invitations.revoke(id).then(
        () => 'revoked',
        () => 'too late',
      );
      expect([
        ['admitted', 'too late'],
        ['refused', 'revoked'],
      ]).toContainEqual(await Promise.all([decide, revoke]));
    }
  });
});
