/**
 * Tests a DKG in which the dealers' commitments sum to the identity, so that no key results.
 * test/threshold/sharing/cancelling.test.ts shows how a dealer can cause that.
 */
import { expect, it } from 'vitest';
import { BzzzError } from '../../../../src/base/errors.ts';
import { unpack } from '../../../../src/mpc/protocols/dkg/machine/messages.ts';
import type { Suite } from '../../../../src/threshold/types.ts';
import { toyDkg } from '../../../support/toy-dkg.ts';
import { signPacket } from './alter-messages.ts';
import { expectNoKey, Network } from './network.ts';

const suite: Suite = {
  ...toyDkg(),
  dkgPublic: () => {
    throw new BzzzError('BAD_MESSAGE', 'the contributions sum to the identity element');
  },
};
const network = (): Network => new Network({ threshold: 2, parties: 4, suite, seed: 1 });

it('a session whose commitments cancel out fails without a culprit and leaves no share', () => {
  const net = network().start().run();
  for (const node of net.nodes) {
    expect(node.outcome).toMatchObject({ state: 'failed', culprits: [] });
    expectNoKey(node);
  }
  expect(net.nodes.map(({ outcome }) => JSON.stringify(outcome)).join()).toContain('BAD_MESSAGE');
});

it('a complaint about a statement blames nobody while the outcome is unknown', () => {
  const net = network();
  const [accuser, accused] = [net.node(4), net.node(3)];
  // Withhold its subshares, so that the others stay in round 2.
  accused.tamper = (_to, packet) =>
    ['round1', 'echo'].includes(unpack(packet).kind) ? [packet] : [];
  net.start().settle();
  const { sid } = net.signed;
  const none = new Uint8Array(32);
  const keyId = '00'.repeat(32) as never;
  const words = { v: 1 as const, sid, keyId, transcript: none, groupKey: none };
  const statement = signPacket(accused, 'statement', {
    ...words,
    commitments: [],
    verifyingShares: [],
  });
  const evidence = [unpack(statement).body];
  const complaint = { v: 1 as const, sid, accused: 3, kind: 'statement' as const, evidence };
  const observer = net.node(1);
  expect(observer.state?.phase).toBe('round2');
  net.send(accuser.peerId, observer.peerId, signPacket(accuser, 'complaint', complaint));
  net.settle();
  expect([...(observer.state?.culprits ?? [])]).toEqual([]);
});
