/** A user's request to a key with the policy `approve` counts as no host's approval. */
import { describe, expect, it } from 'vitest';
import { fromHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import { inParts, randomContent } from '../../dht/blocks-support.ts';
import { forever, type TestNode, until } from './cluster.ts';
import { caller, decrypt, encrypt, eventsOf, refusedBy, SECRET } from './decryption-fixture.ts';
import { idsOf, key } from './key-fixture.ts';
import { call, plan, propose, running, sign, start } from './users-fixture.ts';

const policy = 'approve';
/** Reports are batched on the nodes' clock, which falls behind on a busy machine. */
const PATIENCE = { timeout: 30_000 };

async function pendingOn({ party }: TestNode): Promise<string> {
  await until(
    'the request waits for the operator',
    () => party.pendingApprovals === 1,
    PATIENCE.timeout,
  );
  return party.sessions.waiting()[0]!.sessionId;
}

const approve = async (node: TestNode, by = 'owner') =>
  node.party.sessions.approve(await pendingOn(node), { by, reason: '' });

const sorted = (peers: unknown) => (peers as string[]).toSorted();

describe("G5: a user's signing request", () => {
  const large = randomContent('large', 1_048_577);
  it.each([
    ['FROST', 'ed25519', utf8Bytes('one')],
    ['ECDSA', 'ecdsa-p256', utf8Bytes('one')],
    ['a large message', 'ed25519', large],
  ])('needs the operators of a full threshold: %s', async (_, suite, message) => {
    const { a, b, c } = await start(undefined, { suite, policy });
    const request = sign(a, '', { message: message === large ? inParts(message) : message });
    const id = await pendingOn(a);
    await pendingOn(b);
    for (const node of [a, b]) {
      const [{ approvers, needs } = {}] = eventsOf(node, 'approval.pending');
      expect([sorted(approvers), needs]).toEqual([sorted(idsOf([a, b, c])), 2]);
    }
    await approve(b);
    for (const { party } of [a, c])
      await expect
        .poll(() => party.sessions.get(id), PATIENCE)
        .toMatchObject({ needs: 1, waitingFor: expect.arrayContaining(idsOf([a, c])) });
    await approve(a);
    const { signature, signers } = await request;
    expect(sorted(signers)).toEqual(sorted(idsOf([a, b])));
    expect(a.party.verify(key, message, fromHex(signature)!)).toBe(true);
  });

  it('times out with one approval, and names the serving host as undecided', async () => {
    const { a, b } = await start(undefined, { policy });
    const failed = sign(a, 'one', { timeoutMs: 800 }).catch((error: unknown) => error);
    await approve(b);
    const why = expect.stringContaining(a.peerId);
    expect(await failed).toMatchObject({ code: 'SESSION_EXPIRED', why });
    expect(eventsOf(a, 'audit.contributed')).toEqual([]);
  });

  it('succeeds without the serving host if a threshold of others approve', async () => {
    const { a, b, c } = await start(undefined, { policy });
    const request = sign(a, 'one');
    for (const node of [b, c]) await approve(node);
    expect(sorted((await request).signers)).toEqual(sorted(idsOf([b, c])));
    expect(a.party.pendingApprovals).toBe(0);
  });

  it("keeps the serving host's approval for the request's next session", async () => {
    const { a, b } = await start(undefined, { policy }, { options: { longestSigningMs: 700 } });
    const request = sign(a, 'one');
    const { sessionId } = await approve(a);
    await until('the session expires', () => a.party.sessions.get(sessionId).state === 'expired');
    await approve(b);
    expect((await request).sessionId).not.toBe(sessionId);
  });

  it("ends with the serving host's denial, and is not approved by the user's own token", async () => {
    const { a, b, c } = await start(undefined, { policy });
    const failed = sign(a, 'one').catch((error: unknown) => error);
    await expect(approve(a, 'token dev')).rejects.toEqual(refusedBy('approver'));
    await a.party.sessions.deny(await pendingOn(a), 'not today');
    expect(await failed).toEqual(refusedBy('approval'));
    expect(await failed).toMatchObject({ why: 'denied by an operator: not today' });
    await running(0, a, b, c);
  });

  it("does not inherit the approval that a token's identical request counts as", async () => {
    const { a, b, c, cluster } = await start(undefined, { policy });
    const stop = new AbortController();
    const byToken = a.party.sign({ ...call(a, 'one'), requestedBy: 'token ci' }, stop.signal);
    await running(1, a, b, c);
    expect(a.party.pendingApprovals).toBe(0);
    const request = sign(a, 'one');
    await pendingOn(a);
    stop.abort();
    await expect(byToken).rejects.toMatchObject({ code: 'INTERRUPTED' });
    await running(1, a, b, c);
    await cluster.kill(c);
    await approve(b);
    await approve(a);
    await request;
  });

  it('ends on the serving host if the key starts to require approval', async () => {
    const { a, cluster } = await start();
    cluster.net.tamper = ({ topic }) => (topic === TOPICS.propose ? 'drop' : 'pass');
    const failed = sign(a, 'one').catch((error: unknown) => error);
    await running(1, a);
    await a.party.changeRules({ key, policy }, forever());
    expect(await failed).toMatchObject({ why: `key ${key} now requires approval` });
  });

  it('cannot bring a share', async () => {
    const { a } = await start(undefined, { policy });
    const share = await a.party.exportShare(key);
    await expect(sign(a, 'one', { share })).rejects.toEqual(refusedBy('approval'));
  });

  it('is shown as approved by a serving host that does not ask its operator', async () => {
    const { a, b } = await start(undefined, { policy });
    expect(await propose(a, b, plan(a, call(a, 'one')).body)).toBe('accepted');
    expect(b.party.sessions.get(await pendingOn(b)).needs).toBe(1);
  });
});

describe("G5: a user's decryption", () => {
  const asUser = (timeoutMs?: number) => ({ ...caller(timeoutMs), requestedBy: 'login dev' });

  it('needs the operators of a full threshold', async () => {
    const { a, b, c } = await start(undefined, { suite: 'tdh2', policy });
    const ciphertext = encrypt(a);
    const failed = decrypt(a, ciphertext, asUser(1_500)).catch((error: unknown) => error);
    await approve(b);
    expect(await failed).toMatchObject({ code: 'TIMEOUT' });
    expect(eventsOf(b, 'key.decrypted')).toHaveLength(1);
    expect(eventsOf(a, 'key.decrypted')).toEqual([]);
    const [pending, ...more] = eventsOf(a, 'approval.pending');
    expect([sorted(pending?.approvers), pending?.needs, more]).toEqual([
      sorted(idsOf([a, b, c])),
      2,
      [],
    ]);
    await expect(approve(a, 'token dev')).rejects.toEqual(refusedBy('approver'));
    const { sessionId } = await approve(a);
    expect(await decrypt(a, ciphertext, asUser())).toBe(SECRET);
    await expect
      .poll(() => a.party.sessions.get(sessionId), PATIENCE)
      .toMatchObject({
        state: 'completed',
        decisions: [{ peerId: b.peerId }, { peerId: a.peerId }],
      });
  });

  it("succeeds despite the serving host's denial if a threshold of others approve", async () => {
    const { a, b, c } = await start(undefined, { suite: 'tdh2', policy });
    const request = decrypt(a, encrypt(a), asUser());
    await a.party.sessions.deny(await pendingOn(a), '');
    for (const node of [b, c]) await approve(node);
    expect(await request).toBe(SECRET);
    expect(eventsOf(a, 'key.decrypted')).toEqual([]);
  });
});
