/** Tests which proposals carry a join token, and that only signing works without one. */
import { afterEach, expect, it } from 'vitest';
import type { Millis } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { grantOf, signJoinToken, TokenLedger } from '../../../src/mpc/join-token.ts';
import { openProposal, signProposal } from '../../../src/mpc/proposal.ts';
import { type ProposeFrame, TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { Proposal } from '../../../src/mpc/types.ts';
import { clusterId, forever, keyEverywhere, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

/**
 * Generates a key on the first `holders` of four hosts, and signs with it.
 * @returns the first proposal of each session.
 */
async function run(holders = 3): Promise<Record<'keygen' | 'sign', ProposeFrame>> {
  cluster = await TestCluster.start(4);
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

it('a signing proposal has no token', async () => {
  const { keygen, sign } = await run();
  expect(sign.token).toBeNull();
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

it('a signing proposal without the flag `noToken` needs a token, which a relay cannot remove', async () => {
  const { sign } = await run();
  const [proposer, relay, holder] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const { proposal } = openProposal(sign.proposal, clusterId);
  const { sid, envelope } = signProposal(
    { ...proposal, nonce: new Uint8Array(16) },
    proposer.signer,
  );
  const send = async (token: Uint8Array | null) => {
    const frame = wire.propose({ ...sign, proposal: envelope, token });
    return wire.readProposeResponse(
      await relay.deps.direct.request(holder.peerId, TOPICS.propose, frame),
    );
  };
  await expect(send(null)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  const { parties } = proposer.deps.keyring.get('pay').key;
  expect(
    await send(signJoinToken(clusterId, sid, parties, proposal.ttlMs, proposer.deps)),
  ).toBeUndefined();
});

it.each([
  ['the proposer', 0],
  ['another holder', 2],
])(
  'after a restart, %s rejects a forged token and accepts the genuine proposal',
  async (_, host) => {
    await run(4);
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
      if (frame.messages !== undefined) sent ??= frame;
      return to === restarted.peerId ? 'pass' : 'drop';
    };
    const request = { key: 'all', message: utf8Bytes('again'), fresh: false };
    void Promise.allSettled([proposer.party.sign(request, forever())]);
    await until('the proposal is sent', () => sent !== undefined);
    const { proposal, token: genuine } = sent!;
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
      const frame = wire.propose({ ...sent!, token });
      return wire.readProposeResponse(
        await relay.deps.direct.request(restarted.peerId, TOPICS.propose, frame),
      );
    };
    await expect(send(new Uint8Array(3))).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
    expect((await send(genuine))?.code).toBeUndefined();
  },
);
