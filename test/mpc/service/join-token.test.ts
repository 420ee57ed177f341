/** Tests which proposals carry a join token, and that only signing works without one. */
import { afterEach, expect, it } from 'vitest';
import type { Millis } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { invitationOf, TokenLedger } from '../../../src/mpc/join-token.ts';
import { openProposal } from '../../../src/mpc/proposal.ts';
import { type ProposeFrame, TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { clusterId, forever, keyEverywhere, TestCluster } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

/**
 * Generates a key on the first three of four hosts, and signs with it.
 * @param old the host that lacks the tag.
 * @returns the first proposal of each session.
 */
async function run(old?: number): Promise<Record<'keygen' | 'sign', ProposeFrame>> {
  cluster = await TestCluster.start(4, {
    tags: () => ({
      supports: (peer, tag) =>
        tag !== 'sign/2' || old === undefined || peer !== cluster.node(old).peerId,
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
  const participants = cluster.nodes.slice(0, 3).map(({ peerId }) => peerId);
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

it('only a signing proposal is its own invitation, and only once', async () => {
  const frames = await run();
  const party = { peerId: cluster.node(1).peerId, index: 2 };
  const invite = ({ proposal }: ProposeFrame) =>
    invitationOf(openProposal(proposal, clusterId), null, party);
  expect(() => invite(frames.keygen)).toThrow('participant list is missing');

  const ledger = new TokenLedger();
  const invitation = invite(frames.sign);
  ledger.redeem(invitation, 0 as Millis);
  expect(() => ledger.redeem(invitation, 1 as Millis)).toThrow('already been invited');
  ledger.release(invitation.sid);
  expect(() => ledger.redeem(invitation, invitation.ttlMs as Millis)).toThrow('has expired');
});
