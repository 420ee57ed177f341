/** Holders apply their own access lists, on every path to a share or a result. */
import { x25519 } from '@noble/curves/ed25519.js';
import { assert, describe, expect, it, vi } from 'vitest';
import { ACCESS_LIMITS } from '../../../src/access/types.ts';
import type { SessionId } from '../../../src/base/brands.ts';
import { TOPIC_BUDGETS } from '../../../src/base/budgets.ts';
import { equalBytes, sha256 } from '../../../src/base/bytes.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { ageIdentity } from '../../../src/formats/age-key.ts';
import { isSigning } from '../../../src/mpc/proposal.ts';
import { decryptRpc } from '../../../src/mpc/protocols/decrypt/wire.ts';
import { receiveItems } from '../../../src/mpc/protocols/sign/details.ts';
import { signMessage, unpackResults } from '../../../src/mpc/protocols/sign/machine/messages.ts';
import { requestIdsOf } from '../../../src/mpc/request-id.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { toMontgomery } from '../../../src/threshold/decrypt/age.ts';
import { clusterId, forever, type TestCluster, type TestNode, until } from './cluster.ts';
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
  whileOpeningShare,
} from './decryption-fixture.ts';
import { entryAt, key } from './key-fixture.ts';
import { VERSIONS } from './proposals.ts';
import { makeQuick } from './quick-sessions.ts';
import {
  call,
  listsOf,
  plan,
  plant,
  propose,
  running,
  sign,
  signedFor,
  start,
} from './users-fixture.ts';

const GUARD = { approvals: 0 };
const approvers = ['ann', 'bob'];
const origin = { by: 'login dev', remainingMs: 30_000 };

async function clientOn({ deps }: TestNode, sid: string) {
  const client = () => deps.sessions.get(sid as SessionId)?.client;
  await until('the session is attributed', () => client() !== undefined, 10_000);
  return client();
}

/** Lets sessions open, but not finish. */
function stall({ net }: TestCluster): void {
  net.tamper = ({ topic }) => (topic === TOPICS.message ? 'drop' : 'pass');
}

const framesOf = ({ net }: TestCluster, topic: string) =>
  net.frames.filter((frame) => frame.topic === topic);

function sealed(node: TestNode) {
  const ciphertext = encrypt(node);
  const input = inputOf(ciphertext);
  const user = signedFor(node, { action: 'decrypt', label, point: input.header.U });
  return { ciphertext, input, evidence: user.evidence, by: { ...caller(), ...user } };
}

describe("a user's request", () => {
  it.each(VERSIONS)('is reported to every holder, without its evidence (version %i)', async (v) => {
    const { a, b, c, cluster } = await start();
    if (v === 1) cluster.untagged.add(c.peerId);
    const { sessionId } = await sign(a, 'one');
    for (const node of [a, b, c])
      expect(await clientOn(node, sessionId)).toMatchObject({
        login: 'dev',
        attribution: 'reported',
      });
    const { signed } = a.deps.sessions.find(sessionId);
    const bodies = framesOf(cluster, TOPICS.propose)
      .map(({ body }) => wire.readPropose(body))
      .filter(({ proposal }) => equalBytes(proposal, signed.envelope));
    assert(isSigning(signed));
    expect([signed.proposal.v, bodies.length]).toEqual([v, 2]);
    for (const body of bodies)
      expect(receiveItems(a.peerId, signed, body, a.deps.log)).toMatchObject([
        { evidence: undefined },
      ]);
  });

  it('is audited by the holder that did not sign, even if it is quick', async () => {
    const { a, b, c, cluster } = await start();
    await makeQuick(cluster, key);
    const { signers, sessionId } = await sign(a, 'one');
    const third = [b, c].find(({ peerId }) => !signers.includes(peerId))!;
    await until('it has the result', () => eventsOf(third, 'audit.result').length > 0, 10_000);
    expect(eventsOf(third, 'audit.result')).toMatchObject([{ sessionId }]);
  });

  it('is audited once by that holder if the gossip arrives before the result', async () => {
    const { a, b, c, cluster } = await start();
    await makeQuick(cluster, key);
    const held: (() => void)[] = [];
    const { resultBatches } = a.party.kinds.sign.context;
    vi.spyOn(resultBatches, 'add').mockImplementation((send) => void held.push(send));
    const { signers, sessionId } = await sign(a, 'one');
    const third = [b, c].find(({ peerId }) => !signers.includes(peerId))!;
    const view = () => third.deps.sessions.get(sessionId as SessionId)?.view;
    await until('the gossip arrives', () => view()?.reported === true);
    const accept = vi.spyOn(third.party.kinds.sign, 'acceptResult');
    for (const send of [...held, ...held]) send();
    await until('the result arrives twice', () => accept.mock.settledResults.length === 2);
    await Promise.all(accept.mock.results.map(({ value }) => value));
    expect(eventsOf(third, 'audit.result')).toMatchObject([{ sessionId }]);
  });

  it('G3: fails through a host that missed the removal', async () => {
    const { a, b, c, remove } = await start();
    await remove('dev', b, c);
    await expect(sign(a, 'one')).rejects.toEqual(refusedBy('user'));
    await sign(a, 'two', { requestedBy: 'login ops' });
  });

  it('gets no cached signature without the permission', async () => {
    const { a } = await start();
    await sign(a, 'one');
    await expect(sign(a, 'one', { requestedBy: 'login wiki' })).rejects.toEqual(
      refusedBy('user-rule'),
    );
    expect(await sign(a, 'one', { requestedBy: 'login ops' })).toMatchObject({ cached: true });
  });

  it.each(VERSIONS)('cannot lose its origin to a relay (version %i)', async (v) => {
    const { a, b, c, cluster } = await start();
    if (v === 1) cluster.untagged.add(c.peerId);
    const { body } = plan(a, call(a, 'one', { user: 'gone' }));
    const { origin: _origin, details: _details, ...bare } = body;
    const other = plan(a, { ...call(a, 'one'), requestedBy: 'owner' }).body;
    for (const altered of [bare, { ...other, proposal: body.proposal }])
      await expect(propose(c, b, altered)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
    expect(await propose(c, b, body)).toBe('user');
    expect(await propose(a, b, body)).toBe('user');
  });

  it("does not share another caller's session", async () => {
    const { a, b, cluster } = await start();
    const release = cluster.holdSessions();
    const requests = ['login dev', 'login dev', 'login ops', 'token ci'].map((requestedBy) =>
      sign(a, 'one', { requestedBy }),
    );
    await running(3, a);
    requests.push(sign(b, 'one'));
    await until('b has its own', () =>
      b.party.sessions.list().some(({ initiator }) => initiator === b.peerId),
    );
    release();
    await Promise.all(requests);
  });

  it('ends on each host that learns of the removal', async () => {
    const { a, b, remove, cluster } = await start();
    cluster.holdSessions();
    const failed = sign(a, 'one').catch((error: unknown) => error);
    await running(1, a, b);
    await remove('dev', b);
    await running(0, b);
    await remove('dev', a);
    expect(await failed).toEqual(refusedBy('user'));
  });

  it('is refused by a holder whose list is outvoted', async () => {
    const { a, b, c, d, cluster } = await start();
    cluster.holdSessions();
    expect(await propose(a, b, plan(a, call(a, 'zero')).body)).toBe('accepted');
    for (const node of [a, c, d]) {
      await plant(node);
      await listsOf(b).ask(node.peerId);
    }
    await running(0, b);
    expect(await propose(a, b, plan(a, call(a, 'one')).body)).toBe('BUSY');
  });
});

describe('G1: a guarded signing key', () => {
  it('serves only signed requests, even from its cache, and verifies the user everywhere', async () => {
    const { a, b, c } = await start(GUARD);
    const { sessionId } = await sign(a, 'one');
    for (const node of [a, b, c])
      expect(await clientOn(node, sessionId)).toMatchObject({
        login: 'dev',
        attribution: 'verified',
      });
    for (const requestedBy of ['owner', 'token dev', 'login dev'])
      await expect(sign(a, 'one', { requestedBy, evidence: undefined })).rejects.toEqual(
        refusedBy('guard'),
      );
    const evidence = { request: new Uint8Array(9), approvals: [] };
    await expect(sign(a, 'one', { evidence })).rejects.toEqual(refusedBy('evidence'));
  });

  it('collects approvals after its checks and before it contacts a holder', async () => {
    const { a, b, cluster } = await start({ approvals: 2 });
    const request = call(a, 'one', { approvers });
    const evidence = { ...request.evidence, approvals: [] };
    cluster.net.frames.length = 0;
    const collectApprovals = vi.fn(async () => {
      expect(framesOf(cluster, TOPICS.propose)).toEqual([]);
      return request.evidence.approvals;
    });
    await expect(sign(a, 'two', { evidence, collectApprovals })).rejects.toEqual(
      refusedBy('evidence'),
    );
    const { sessionId } = await sign(a, 'one', { evidence, collectApprovals });
    expect(collectApprovals).toHaveBeenCalledOnce();
    expect(await clientOn(b, sessionId)).toMatchObject({ approvedBy: ['login ann', 'login bob'] });
    await expect(sign(a, 'one', { evidence })).rejects.toEqual(refusedBy('approver'));
  });

  it.each(VERSIONS)(
    "refuses a relay's altered copy, and then completes the genuine one without the proposer (version %i)",
    async (v) => {
      const { a, b, c, cluster } = await start(GUARD, { limits: { perMinute: 1 } });
      if (v === 1) cluster.untagged.add(c.peerId);
      const request = call(a, 'one');
      const { signed, body } = plan(a, request);
      const bare = {
        ...plan(a, { ...request, evidence: undefined }).body,
        proposal: body.proposal,
      };
      await cluster.kill(a);
      if (v === 1) expect(await propose(c, b, { ...bare, origin: body.origin! })).toBe('guard');
      else await expect(propose(c, b, bare)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
      expect(await propose(c, b, plan(c, request).body)).toBe('evidence');
      expect(await propose(c, b, body)).toBe('accepted');
      await until(
        'it is signed',
        () =>
          c.party.kinds.sign.context.results.signersOf(
            signed.sid,
            requestIdsOf(signed.proposal)[0]!,
          ) !== undefined,
      );
    },
  );

  it.each(VERSIONS)('checks the evidence again when a holder rejoins (version %i)', async (v) => {
    const { a, b, fixture, cluster, remove } = await start(GUARD);
    if (v === 1) cluster.untagged.add(b.peerId);
    stall(cluster);
    const { body } = plan(a, call(a, 'one'));
    const { evidence: _evidence, details: _details, ...bare } = body;
    expect(await propose(a, b, body)).toBe('accepted');
    await fixture.restart(b);
    listsOf(b).start();
    expect(await propose(a, b, bare)).toBe(v === 1 ? 'guard' : 'BAD_MESSAGE');
    await remove('dev', b);
    expect(await propose(a, b, body)).toBe('user');
  });

  it('does not answer a refused proposal with an earlier signature', async () => {
    const { a, b, c, cluster } = await start(GUARD);
    await sign(b, 'one');
    await until('it is published', () =>
      cluster.records.published.some(
        ({ by, address }) => by === b.name && address.endsWith('/result'),
      ),
    );
    const { signed, body } = plan(c, call(a, 'one'));
    const first = signMessage(
      signed.sid,
      { kind: 'commitRequest', boot: 1, counter: 1 },
      { clusterId, signer: c.signer },
    );
    expect(await propose(c, b, body, first)).toBe('evidence');
    // The response to the proposal does not wait for this step, so repeat it.
    const { sign: kind } = b.party.kinds;
    const send = vi.spyOn(kind.context.registry, 'send');
    expect(await kind.context.results.stored(requestIdsOf(signed.proposal)[0]!)).toBeDefined();
    await kind.respondLate(c.peerId, signed, first, { isSent: false, reason: undefined });
    const sent = send.mock.calls.filter(([sid]) => sid === signed.sid);
    expect(sent.map(([, , envelope]) => unpackResults(envelope))).toEqual([undefined]);
  });

  it('ends the sessions that were running when it got the guard', async () => {
    const { a, b, c, cluster } = await start();
    cluster.holdSessions();
    const failed = sign(a, 'one', { requestedBy: 'token ci' }).catch((error: unknown) => error);
    await running(1, a, b, c);
    await a.party.changeRules({ key, guard: GUARD }, forever());
    expect(await failed).toEqual(refusedBy('guard'));
    await running(0, a, b, c);
  });

  it('refuses a user who is removed during admission', async () => {
    const { a, b, remove } = await start(
      GUARD,
      {},
      {
        judge: (name) => async () => {
          if (name === b.name) await remove('dev', b);
          return { ok: true };
        },
      },
    );
    expect(await propose(a, b, plan(a, call(a, 'one')).body)).toBe('user');
  });

  it('downloads a large message only with evidence', async () => {
    const { a, b, c, cluster } = await start(GUARD);
    const request = call(a, 'x'.repeat(LIMITS.signMessageBytes + 1));
    const read = vi.fn(() => request.message);
    async function* upload() {
      yield read();
    }
    await expect(sign(a, '', { message: upload(), evidence: undefined })).rejects.toEqual(
      refusedBy('guard'),
    );
    expect(read).not.toHaveBeenCalled();
    await a.party.sign({ ...request, message: upload() }, forever());
    const { body } = framesOf(cluster, TOPICS.pieces)[0]!;
    const response = await c.deps.direct.request(b.peerId, TOPICS.pieces, body);
    expect(() => wire.readProgress(response)).toThrow('another host');
    const fetch = vi.spyOn(b.party.kinds.sign.context.large, 'fetch');
    const pieces = { list: wire.readBlocksRequest(body).list, at: [c.peerId] };
    expect(await propose(c, b, { ...plan(c, call(a, 'one')).body, messages: [], pieces })).toBe(
      'evidence',
    );
    expect(fetch).not.toHaveBeenCalled();
  });

  it('waits for a holder that is starting', async () => {
    const { a, b, c, cluster, fixture } = await start(GUARD);
    await fixture.restart(b);
    cluster.net.cut(a.peerId, c.peerId);
    cluster.net.frames.length = 0;
    const signed = sign(a, 'one');
    await until('b is asked', () => framesOf(cluster, TOPICS.propose).length > 0);
    listsOf(b).start();
    expect((await signed).signers).toContain(b.peerId);
  });

  it.each(VERSIONS)('fits the largest evidence into every frame (version %i)', async (v) => {
    const { a, b, cluster } = await start(GUARD, { purpose: 'p'.repeat(LIMITS.purposeBytes) });
    if (v === 1) cluster.untagged.add(b.peerId);
    await sign(a, 'one');
    const messages = framesOf(cluster, TOPICS.message).map(
      ({ body }) => wire.readMessage(body).envelope,
    );
    const commitment = messages.find((one) => Buffer.from(one).includes('hiding'))!;
    const part = new Uint8Array(
      Math.ceil(ACCESS_LIMITS.evidenceBytes / (ACCESS_LIMITS.approvals + 1)),
    );
    const evidence = { request: part, approvals: Array(ACCESS_LIMITS.approvals).fill(part) };
    const request = call(a, 'x'.repeat(LIMITS.signMessageBytes), { user: 'u'.repeat(64) });
    const meta = 'm'.repeat(LIMITS.metaBytes);
    const { signed, body } = plan(a, { ...request, evidence, meta, shown: new Uint8Array(4_096) });
    const {
      sid: link,
      proposal: { keyId },
    } = signed;
    // The longest first message is a signing package, with each signer's signed commitment.
    const first = new Uint8Array((LIMITS.parties + 1) * (commitment.length + 32));
    const frame = wire.propose({ ...body, link }, first);
    expect(frame.length).toBeLessThan(LIMITS.directFrameBytes - 1_024);
    const user = { by: request.requestedBy, evidence };
    expect(
      wire.blocksRequest(keyId, new Uint8Array(LIMITS.contentBytes), false, user).length,
    ).toBeLessThan(TOPIC_BUDGETS['mpc/pieces'].request.bytes);
    const input = { points: Array(LIMITS.decryptPoints).fill(new Uint8Array(32)) };
    expect(
      decryptRpc.request.encode({ type: 'decrypt', keyId, epoch: 0, link, input, origin, evidence })
        .length,
    ).toBeLessThan(TOPIC_BUDGETS['mpc/decrypt'].request.bytes);
    await expect(sign(a, 'one', { evidence })).rejects.toMatchObject({ code: 'TOO_LARGE' });
  });
});

describe('G1: a guarded decryption key', () => {
  it('decrypts only the requested ciphertext, and only for the requested host', async () => {
    const { a, b, c } = await start(GUARD, { suite: 'tdh2' });
    const { ciphertext, input, evidence, by } = sealed(a);
    expect(await decrypt(a, ciphertext, by)).toBe(SECRET);
    await expect(decrypt(a, ciphertext)).rejects.toThrow('no user signed');
    await expect(ask(a, b, input)).rejects.toEqual(refusedBy('guard'));
    await expect(ask(c, b, input, { origin, evidence })).rejects.toThrow('another host');
    await expect(ask(a, b, sealed(a).input, { origin, evidence })).rejects.toThrow(
      'another ciphertext',
    );
    expect(eventsOf(b, 'key.decrypted')).toMatchObject([{ login: 'dev', attribution: 'verified' }]);
    expect(eventsOf(b, 'key.decrypt-refused').at(-1)).toMatchObject({
      login: 'dev',
      attribution: 'reported',
    });
  });

  it('refuses a user who is removed while the share is being opened', async () => {
    const { a, b, remove } = await start(GUARD, { suite: 'tdh2' });
    const { input, evidence } = sealed(a);
    whileOpeningShare(b, () => remove('dev', b));
    await expect(ask(a, b, input, { origin, evidence })).rejects.toEqual(refusedBy('user'));
  });

  it('keeps asking a holder that is starting', async () => {
    const { a, b, c, cluster, fixture } = await start(GUARD, { suite: 'tdh2' });
    await fixture.restart(b);
    cluster.net.cut(a.peerId, c.peerId);
    const { ciphertext, input, evidence, by } = sealed(a);
    await expect(ask(a, b, input, { origin, evidence })).rejects.toMatchObject({ code: 'BUSY' });
    const plaintext = decrypt(a, ciphertext, by);
    await until('b is asked again', () => framesOf(cluster, 'mpc/decrypt').length > 1);
    const { now } = a.clock;
    a.clock.now = () => (now() + 11_000) as ReturnType<typeof now>;
    listsOf(b).start();
    expect(await plaintext).toBe(SECRET);
  });

  it('needs one set of approvals for all stanzas of an age file', async () => {
    const { a, b } = await start({ approvals: 2 }, { suite: 'x25519' });
    const recipient = toMontgomery(entryAt(a).key.groupKey);
    const shares = Array.from({ length: 33 }, (_, i) => x25519.getPublicKey(sha256(`${i}`)));
    const { requestedBy, evidence } = signedFor(
      a,
      { action: 'decrypt-age', identity: ageIdentity(recipient), shares },
      { approvers },
    );
    const collectApprovals = vi.fn(async () => evidence.approvals);
    const by = {
      ...caller(),
      requestedBy,
      evidence: { ...evidence, approvals: [] },
      collectApprovals,
    };
    await a.party.unwrapFileKey(
      recipient,
      shares.map((share) => ({ share, body: new Uint8Array(32) })),
      by,
    );
    expect(collectApprovals).toHaveBeenCalledOnce();
    const points = [entryAt(a).key.groupKey];
    await expect(ask(a, b, { points }, { origin, evidence })).rejects.toThrow('another age file');
    expect(eventsOf(b, 'key.decrypted').map(({ count }) => count)).toEqual([32, 1]);
  });
});

it('does not publish a token that a guarded key without rules signs', async () => {
  const { a } = await start(GUARD);
  const parts = [{ alg: 'EdDSA' }, { sub: 'dev' }].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  );
  expect((await sign(a, parts.join('.'))).address).toBeNull();
  expect((await sign(a, 'release 1.0')).address).not.toBeNull();
});
