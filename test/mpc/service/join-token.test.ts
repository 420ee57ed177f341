/** Tests which proposals carry a join token, and that only signing works without one. */
import { afterEach, expect, it } from 'vitest';
import type { Millis } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { grantOf, TokenLedger } from '../../../src/mpc/join-token.ts';
import { openProposal, signProposal } from '../../../src/mpc/proposal.ts';
import { type ProposeFrame, TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { Proposal } from '../../../src/mpc/types.ts';
import { clusterId, forever, keyEverywhere, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
/** The host that lacks the tag. */
let oldHost: number | undefined;
afterEach(() => cluster.stop());

/**
 * Generates a key on the first `holders` of four hosts, and signs with it.
 * @param old the host that lacks the tag.
 * @returns the first proposal of each session.
 */
async function run(old?: number, holders = 3): Promise<Record<'keygen' | 'sign', ProposeFrame>> {
  oldHost = old;
  cluster = await TestCluster.start(4, {
    tags: () => ({
      supports: (peer, tag) =>
        tag !== 'tokenless/1' || oldHost === undefined || peer !== cluster.node(oldHost).peerId,
      allSupport: () => true,
    }),
  });
  const frames: Record<string, ProposeFrame> = {};
  cluster.net.tamper = ({ topic, body }) => {
    if (topic !== TOPICS.propose) return 'pass';
    const frame = wire.readPropose(body);
    frames[openProposal(frame.proposal, clusterId).proposal.kind] ??= frame;
    return 'pass';
  };
  const { party } = cluster.node(0);
  const participants = cluster.nodes.slice(0, holders).map(({ peerId }) => peerId);
  await party.createKey({ name: 'pay', suite: 'ed25519', threshold: 2, participants }, forever());
  await keyEverywhere(cluster);
  await party.sign({ key: 'pay', message: utf8Bytes('hello'), fresh: false }, forever());
  return frames as Record<'keygen' | 'sign', ProposeFrame>;
}

it.each([
  ['every host has the tag', undefined, false],
  ['only a host without a share lacks the tag', 3, false],
  // Any holder may have to relay the proposal to the old one.
  ['the first other holder lacks the tag', 1, true],
  ['the second other holder lacks the tag', 2, true],
])('if %s, a signing proposal has a token only if it is needed', async (_, old, hasToken) => {
  const { keygen, sign } = await run(old);
  expect(sign.token !== null).toBe(hasToken);
  expect(keygen.token).not.toBeNull();
});

it('only a signing proposal serves as its own token, and only once', async () => {
  const { sign } = await run();
  const signed = openProposal(sign.proposal, clusterId);
  const { sid, proposal } = signed;
  const party = { peerId: cluster.node(1).peerId, index: 2 };
  for (const kind of ['keygen', 'reshare', 'repair']) {
    const other = { ...signed, proposal: { ...proposal, kind } as Proposal };
    expect(() => grantOf(other, null, party)).toThrow('participant list is missing');
  }
  const grant = grantOf(signed, null, party);
  expect(grant).toEqual({ sid, ttlMs: proposal.ttlMs, jti: new Uint8Array(proposal.nonce) });
  const ledger = new TokenLedger();
  ledger.redeem(grant, 0 as Millis);
  expect(() => ledger.redeem(grant, 1 as Millis)).toThrow('already been invited');
});

/** Signs a copy of a recorded proposal for a new session, and relays it without a token. */
async function relayWithoutToken(sign: ProposeFrame): Promise<string | undefined> {
  const [proposer, relay, holder] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const { proposal } = openProposal(sign.proposal, clusterId);
  const { envelope } = signProposal({ ...proposal, ttlMs: proposal.ttlMs - 1 }, proposer.signer);
  const frame = wire.propose({ proposal: envelope, token: null, message: sign.message });
  const response = await relay.deps.direct.request(holder.peerId, TOPICS.propose, frame);
  return wire.readProposeResponse(response)?.code;
}

it('a relay cannot remove a token, even if the receiver knows of no old holder', async () => {
  const { sign } = await run(3, 4);
  oldHost = undefined;
  await expect(relayWithoutToken(sign)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
});

it('a holder cannot block the relay of a proposal by withdrawing its tag', async () => {
  const { sign } = await run(undefined, 4);
  oldHost = 3;
  expect(await relayWithoutToken(sign)).toBeUndefined();
});

it.each([
  ['the proposer', 'a missing', 0, 3, null],
  ['the proposer', 'a forged', 0, undefined, new Uint8Array(3)],
  ['another holder', 'a missing', 2, 3, null],
  ['another holder', 'a forged', 2, undefined, new Uint8Array(3)],
])(
  'after a restart, %s rejects %s token and accepts the genuine proposal',
  async (_, __, host, old, token) => {
    await run(old, 4);
    const [proposer, relay, restarted] = [cluster.node(0), cluster.node(1), cluster.node(host)];
    // A key that needs every holder keeps the session open while some of them are not invited.
    const participants = cluster.nodes.map(({ peerId }) => peerId);
    await proposer.party.createKey(
      { name: 'all', suite: 'ed25519', threshold: 4, participants },
      forever(),
    );
    await until('every holder has the key', () =>
      cluster.nodes.every(
        ({ party }) => party.keys().filter(({ status }) => status !== 'pending').length === 2,
      ),
    );
    let sent: ProposeFrame | undefined;
    cluster.net.tamper = ({ to, topic, body }) => {
      if (topic !== TOPICS.propose) return 'pass';
      const frame = wire.readPropose(body);
      if (frame.message !== null) sent ??= frame;
      return to === restarted.peerId ? 'pass' : 'drop';
    };
    const request = { key: 'all', message: utf8Bytes('again'), fresh: false };
    void Promise.allSettled([proposer.party.sign(request, forever())]);
    await until('the proposal is sent', () => sent !== undefined);
    const { proposal, message, token: genuine } = sent!;
    const { sid } = openProposal(proposal, clusterId);
    await until(
      'the host has joined',
      () => restarted.deps.sessions.get(sid)?.participating === true,
    );
    if (restarted !== proposer) await cluster.kill(proposer);
    await cluster.kill(restarted);
    await cluster.boot(restarted);
    expect(restarted.deps.sessions.get(sid)?.participating).toBe(true);

    const send = async (token: Uint8Array | null) => {
      const frame = wire.propose({ proposal, token, message });
      return wire.readProposeResponse(
        await relay.deps.direct.request(restarted.peerId, TOPICS.propose, frame),
      );
    };
    await expect(send(token)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
    expect((await send(genuine))?.code).toBeUndefined();
  },
);
