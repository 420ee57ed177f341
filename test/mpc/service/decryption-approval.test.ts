/** Decryption with keys whose policy is `approve`. */
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/base/limits.ts';
import { DecryptionApprovals } from '../../../src/mpc/protocols/decrypt/approvals.ts';
import { createRequest } from '../../../src/mpc/protocols/decrypt/request.ts';
import { decryptRpc } from '../../../src/mpc/protocols/decrypt/wire.ts';
import type { RequestIdentity } from '../../../src/mpc/sessions/approvals.ts';
import { testClock } from '../../support/world.ts';
import { clusterId, forever, type TestNode, until } from './cluster.ts';
import {
  ask,
  caller,
  decrypt,
  encrypt,
  eventsOf,
  inputOf,
  label,
  refusedBy,
  SECRET,
  start,
  whileOpeningShare,
} from './decryption-fixture.ts';
import { converged, entryAt, key } from './key-fixture.ts';

const policy = 'approve';
const WAITING = { type: 'waiting' };
const ANSWERED = { type: 'partials' };

/** Waits for the host's approval request and returns its session id. */
async function pending({ party }: TestNode): Promise<string> {
  await until('the operator is asked', () => party.pendingApprovals > 0, 10_000);
  return party.sessions.waiting()[0]!.sessionId;
}

const approve = async (node: TestNode) => node.party.sessions.approve(await pending(node));

/** Starts a cluster in which `b` has approved one request of `d`. */
async function approved(rules: object = {}) {
  const hosts = await start({ policy, ...rules });
  const input = inputOf(encrypt(hosts.d));
  expect(await ask(hosts.d, hosts.b, input)).toEqual(WAITING);
  const { sessionId, requestId } = await approve(hosts.b);
  const finished = { type: 'finished', requestId: requestId as never } as const;
  const finish = ({ deps }: TestNode) => decryptRpc.call(deps.direct, hosts.b.peerId, finished);
  return { ...hosts, input, sessionId, finish };
}

describe('a request', () => {
  it('needs one approval from a holder, and two from another host', async () => {
    const { a, b, c, d } = await start({ policy });
    const ciphertext = encrypt(a);
    const own = decrypt(a, ciphertext);
    const id = await pending(b);
    expect(b.party.sessions.get(id.slice(0, 8))).toMatchObject({
      kind: 'decrypt',
      approval: {
        state: 'waiting',
        key,
        requester: a.peerId,
        what: { fields: { count: 1, label } },
      },
    });
    expect(b.party.sessions.review(id).details).toContainEqual({ name: 'label', values: [label] });
    await pending(c);
    await approve(b);
    expect(await own).toBe(SECRET);
    await until('c is no longer asked', () => c.party.pendingApprovals === 0, 10_000);
    expect(eventsOf(c, 'session.approval').map(({ state }) => state)).toEqual(['waiting', 'over']);
    expect(eventsOf(a, 'session.approval')).toEqual([]);

    const foreign = decrypt(d, ciphertext);
    for (const holder of [a, c]) await approve(holder);
    expect(await foreign).toBe(SECRET);
    expect(eventsOf(b, 'key.decrypted')).toHaveLength(1);
  });

  it("keeps its approval across the client's timeout", async () => {
    const { a, b, c } = await start({ policy });
    const ciphertext = encrypt(a);
    await expect(decrypt(a, ciphertext, caller(1_000))).rejects.toMatchObject({
      code: 'TIMEOUT',
      details: { waitingFor: expect.arrayContaining([b.peerId, c.peerId]) },
    });
    await approve(b);
    expect(await decrypt(a, ciphertext)).toBe(SECRET);
  });

  it("fails with the operators' reasons once too many have denied it", async () => {
    const { a, b, c } = await start({ policy });
    const failure = decrypt(a, encrypt(a)).catch((error: unknown) => error);
    for (const node of [b, c]) await node.party.sessions.deny(await pending(node), 'unexpected');
    expect(await failure).toEqual(refusedBy('approval'));
    expect(await failure).toMatchObject({ why: expect.stringContaining('unexpected') });
  });

  it('is refused while the requester has 16 others waiting', async () => {
    const { a, b, d } = await start({ policy });
    for (let i = 0; i < LIMITS.decryptApprovals; i++) await ask(d, b, inputOf(encrypt(d)));
    await expect(ask(d, b, inputOf(encrypt(d)))).rejects.toMatchObject({ code: 'BUSY' });
    expect(await ask(a, b, inputOf(encrypt(a)))).toEqual(WAITING);
  });
});

it('new approval requests are rate limited, but polls and the decryption are not counted', async () => {
  const { a, b, d } = await start({ policy, limits: { perMinute: 1 } });
  const input = inputOf(encrypt(d));
  for (let i = 0; i < 2; i++) expect(await ask(d, b, input)).toEqual(WAITING);
  await expect(ask(d, b, inputOf(encrypt(d)))).rejects.toEqual(refusedBy('rate'));
  expect(eventsOf(b, 'approval.pending')).toHaveLength(1);
  await approve(b);
  expect(await ask(d, b, input)).toMatchObject(ANSWERED);
  expect(await ask(a, b, input)).toEqual(WAITING);
});

describe('named approvers', () => {
  const as = (name: string) => ({ by: `token ${name}`, reason: 'checked', isDistinct: true });

  it('are notified once, must be distinct from the caller and each other, and are reported', async () => {
    const { a, b, d } = await start({ policy });
    const request = { ciphertext: encrypt(d), label, associatedData: new Uint8Array() };
    const by = (timeoutMs?: number) => ({ ...caller(timeoutMs), requestedBy: 'token ci' });
    await expect(d.party.decrypt(request, by(1_000))).rejects.toMatchObject({ code: 'TIMEOUT' });
    const decrypted = d.party.decrypt(request, by());
    const id = await pending(a);
    expect(await pending(b)).toBe(id);
    await expect(a.party.sessions.approve(id, as('ci'))).rejects.toEqual(refusedBy('approver'));
    await expect(d.party.sessions.approve(id, as('sign'))).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
    await a.party.sessions.approve(id, as('alice'));
    await until('b knows', () => b.party.sessions.get(id).decisions !== undefined, 10_000);
    await expect(b.party.sessions.approve(id, as('alice'))).rejects.toEqual(refusedBy('approver'));
    await b.party.sessions.approve(id, as('bob'));
    expect((await decrypted).decisions).toEqual([
      { peerId: a.peerId, state: 'approved', by: 'token alice', reason: 'checked' },
      { peerId: b.peerId, state: 'approved', by: 'token bob', reason: 'checked' },
    ]);
    for (const node of [a, d]) {
      expect(eventsOf(node, 'approval.pending')).toMatchObject([
        { sessionId: id, kind: 'decrypt', key, requestedBy: 'token ci', needs: 2 },
      ]);
    }
  });

  it('cannot use their own approval for a later request', async () => {
    const { b, d } = await start({ policy });
    const input = inputOf(encrypt(d));
    await ask(d, b, input);
    await b.party.sessions.approve(await pending(b), as('alice'));
    const origin = { by: 'token alice', remainingMs: 1_000 };
    expect(await ask(d, b, input, { origin })).toEqual(WAITING);
  });
});

describe('an approval', () => {
  it('covers only its request, requester and epoch', async () => {
    const { nodes, a, b, d, input } = await approved();
    expect(await ask(d, b, inputOf(encrypt(d)))).toEqual(WAITING);
    expect(await ask(a, b, input)).toEqual(WAITING);
    expect(await ask(d, b, input)).toMatchObject(ANSWERED);
    await a.party.changeKey({ key }, forever());
    await converged(nodes, 1);
    expect(await ask(d, b, input)).toEqual(WAITING);
  });

  it('ends when its own requester has finished', async () => {
    const { a, b, d, input, finish } = await approved();
    await finish(a);
    expect(await ask(d, b, input)).toMatchObject(ANSWERED);
    await finish(d);
    expect(await ask(d, b, input)).toEqual(WAITING);
  });

  it('is overridden by a denial, even while the share is being opened', async () => {
    const { b, d, input, sessionId, finish } = await approved();
    whileOpeningShare(b, () => b.party.sessions.deny(sessionId, ''));
    await expect(ask(d, b, input)).rejects.toEqual(refusedBy('approval'));
    await finish(d);
    await expect(ask(d, b, input)).rejects.toEqual(refusedBy('approval'));
    await expect(b.party.sessions.approve(sessionId)).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('cannot be revoked after the partial result was sent, but sends no second one', async () => {
    const { b, d, input, sessionId } = await approved();
    expect(await ask(d, b, input)).toMatchObject(ANSWERED);
    await expect(b.party.sessions.deny(sessionId, '')).rejects.toThrow('already sent its partial');
    await expect(ask(d, b, input)).rejects.toEqual(refusedBy('approval'));
  });

  it('is never asked for if the request was denied in advance', async () => {
    const { b, c, d, input, sessionId } = await approved();
    const { keyId, requestId, requester } = await b.party.sessions.deny(sessionId, '');
    const request = { keyId, requestId, requester } as RequestIdentity;
    await expect(c.party.sessions.deny(sessionId, '', 'owner', request)).rejects.toMatchObject({
      details: { recorded: true },
    });
    await expect(ask(d, c, input)).rejects.toEqual(refusedBy('approval'));
  });

  it('does not override the rate limit or a later stop', async () => {
    const { b, d, input } = await approved({ limits: { perMinute: 1 } });
    expect(await ask(d, b, input)).toMatchObject(ANSWERED);
    await expect(ask(d, b, input)).rejects.toEqual(refusedBy('rate'));
    await b.party.stopKey(key);
    await expect(ask(d, b, input)).rejects.toEqual(refusedBy('stopped'));
  });
});

it('a denial survives a restart of the holder, and an approval does not', async () => {
  const { cluster, b, d, input } = await approved();
  const denied = inputOf(encrypt(d));
  await ask(d, b, denied);
  await b.party.sessions.deny(await pending(b), 'unexpected', 'token alice');
  await cluster.kill(b);
  await cluster.boot(b);
  await until('b is connected', () => d.deps.direct.connected().includes(b.peerId), 10_000);
  await expect(ask(d, b, denied)).rejects.toThrow('unexpected (token alice)');
  expect(b.party.pendingApprovals).toBe(0);
  expect(await ask(d, b, input)).toEqual(WAITING);
});

it('a waiting request lasts 30 s after a poll, an approval a day, and a denial ten minutes', async () => {
  const { b, d } = await start({ policy });
  const clock = testClock();
  const { decisions } = b.party.kinds.sign.context;
  const approvals = new DecryptionApprovals(
    { self: b.peerId, deps: { ...b.deps, clock } },
    decisions,
  );
  const client = { requester: d.peerId, requestedBy: 'owner', deadlineMs: 0 };
  const approver = { by: 'owner', reason: '' };
  const request = createRequest(clusterId, entryAt(b).key, inputOf(encrypt(d)), client);
  const open = (): string => {
    approvals.open(request);
    return approvals.list().find(({ endedAt }) => endedAt === undefined)!.sessionId;
  };
  open();
  for (const [ms, isWaiting] of [
    [29_000, true],
    [29_000, true],
    [30_000, false],
  ] as const) {
    clock.advance(ms);
    expect(approvals.renew(request)).toBe(isWaiting);
  }
  approvals.approve(open(), approver);
  clock.advance(24 * 3_600_000 - 1);
  expect(approvals.isApproved(request)).toBe(true);
  clock.advance(1);
  expect(approvals.isApproved(request)).toBe(false);
  await approvals.deny(open(), approver);
  clock.advance(600_000 - 1);
  expect(() => approvals.isApproved(request)).toThrow(refusedBy('approval'));
  clock.advance(1);
  expect(approvals.isApproved(request)).toBe(false);
});

it('holders refuse unnamed callers if the key accepts only named tokens', async () => {
  const { b, d } = await start({ limits: { namedTokens: true } });
  const ciphertext = encrypt(d);
  await expect(ask(d, b, inputOf(ciphertext))).rejects.toEqual(refusedBy('caller'));
  await expect(decrypt(d, ciphertext)).rejects.toEqual(refusedBy('caller'));
  expect(await decrypt(d, ciphertext, { ...caller(), requestedBy: 'token vault' })).toBe(SECRET);
});

it("a token cannot approve a decryption by its Unix user's client", async () => {
  const { a, b } = await start({ policy });
  const plaintext = decrypt(a, encrypt(a), { ...caller(), users: ['alice'] });
  const own = b.party.sessions.approve(await pending(b), { by: 'token alice', reason: '' });
  await expect(own).rejects.toEqual(refusedBy('approver'));
  await approve(b);
  expect(await plaintext).toBe(SECRET);
});
