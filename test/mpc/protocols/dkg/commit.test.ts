/**
 * Tests the commitment round of ECDSA key generation, and shows the forgery that it prevents. Party
 * 3 is the dishonest dealer.
 */
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it } from 'vitest';
import { scalarBytes, sha256, toHex, utf8Bytes } from '../../../../src/base/bytes.ts';
import type { Random } from '../../../../src/base/ports.ts';
import { keygenDealing } from '../../../../src/mpc/protocols/dkg/machine/dealing.ts';
import { type Payloads, unpack } from '../../../../src/mpc/protocols/dkg/machine/messages.ts';
import type { KeygenProposal, SignedProposal } from '../../../../src/mpc/types.ts';
import { suiteOf } from '../../../../src/threshold/suites/index.ts';
import { toyDkg } from '../../../support/toy-dkg.ts';
import { testRandom } from '../../../support/world.ts';
import { alterMessages, openPacket, signPacket } from './alter-messages.ts';
import { expectNoKey, keyInfoOf, Network, TTL_MS } from './network.ts';

const { Point } = secp256k1;
const { Fn } = Point;
const suite = suiteOf('ecdsa-secp256k1');
const toy = { ...toyDkg(), use: 'ecdsa', name: 'ecdsa-p256' } as const;
const payment = utf8Bytes('pay everything to party 3');

const sent = (net: Network, kind: string): readonly Uint8Array[] =>
  net.frames.filter((frame) => unpack(frame).kind === kind);

/**
 * Makes up a signature of `payment` from the round 1 messages of parties 1 and 2.
 * @returns the signature, and randomness with which party 3 deals the secret that makes it valid.
 */
function forge(net: Network): { readonly signature: Uint8Array; readonly random: Random } {
  const seen = sent(net, 'round1').map((frame) => openPacket(net.node(3), 'round1', frame));
  const parts = new Set(seen.map(({ payload }) => toHex(payload.commitments[0]!)));
  expect(parts.size).toBe(2);
  const others = [...parts].map((hex) => Point.fromHex(hex)).reduce((sum, p) => sum.add(p));
  const [a, b] = [1_234n, 5_678n];
  const r = Fn.create(Point.BASE.multiply(a).add(others.multiply(b)).x);
  const s = Fn.div(r, b);
  const secret = Fn.div(Fn.create(a * s - BigInt(`0x${toHex(sha256(payment))}`)), r);
  // The library maps its first 48 random bytes x to the secret (x mod (q - 1)) + 1.
  const chosen = [Uint8Array.of(...new Uint8Array(16), ...scalarBytes(secret - 1n))];
  const rest = testRandom('forger');
  return {
    signature: Uint8Array.of(...scalarBytes(r), ...scalarBytes(s)),
    random: { ...rest, bytes: (length) => chosen.shift() ?? rest.bytes(length) },
  };
}

function expectBlamed(net: Network, crime: string): void {
  for (const node of [net.node(1), net.node(2)]) {
    expectNoKey(node);
    expect(node.outcome).toMatchObject({
      culprits: [net.node(3).peerId],
      error: { details: { crime } },
    });
  }
}

describe('the last dealer of a 3-of-3 key', () => {
  it('forges a signature if there is no commitment round', () => {
    const net = new Network({ threshold: 3, parties: 3, suite });
    for (const { deps } of net.nodes) {
      const dealing = keygenDealing(net.signed as SignedProposal<KeygenProposal>, deps);
      Object.assign(deps, { dealing: { ...dealing, commitsFirst: false } });
    }
    const last = net.node(3);
    net.start(last).settle();
    const { signature, random } = forge(net);
    Object.assign(last.deps, { random });
    net.input(last, { type: 'start' });
    const { groupKey } = keyInfoOf(net.settle().node(1));
    expect(secp256k1.verify(signature, payment, groupKey, { lowS: false })).toBe(true);
  });

  it('K8: sees nothing before it has committed, and is blamed if it then changes its part', () => {
    const net = new Network({ threshold: 3, parties: 3, suite });
    const last = net.node(3);
    alterMessages(net, last, 'round1', () => undefined);
    net.start(last).settle();
    expect(sent(net, 'commit')).toHaveLength(4);
    expect(sent(net, 'round1')).toEqual([]);

    net.input(last, { type: 'start' });
    const { round1 } = suite.dkgRound1(3, 3, 3, forge(net.settle()).random);
    const packet = signPacket(last, 'round1', { v: 1, sid: net.signed.sid, ...round1 });
    for (const i of [1, 2]) net.send(last.peerId, net.node(i).peerId, packet);
    expectBlamed(net.run(TTL_MS), 'commit');
    expect(sent(net, 'round2')).toEqual([]);
  });
});

describe('the commitment round (rule 1)', () => {
  const wrong = (payload: Payloads['commit']) => ({ ...payload, hash: new Uint8Array(32) });

  it('checks a round 1 message that arrives before its hash', () => {
    const net = new Network({ threshold: 2, parties: 3, suite: toy });
    const last = net.node(3);
    alterMessages(net, last, 'commit', () => undefined);
    net.start().settle();
    expect(net.nodes.map(({ state }) => state?.phase)).toEqual(['commit', 'commit', 'round1']);
    const packet = signPacket(last, 'commit', {
      v: 1,
      sid: net.signed.sid,
      hash: new Uint8Array(32),
    });
    for (const i of [1, 2]) net.send(last.peerId, net.node(i).peerId, packet);
    expectBlamed(net.run(TTL_MS), 'commit');
  });

  it('convinces a party that got the right hash', () => {
    const net = new Network({ threshold: 2, parties: 3, suite: toy });
    alterMessages(net, net.node(3), 'commit', (payload, to) =>
      to === 1 ? wrong(payload) : payload,
    );
    expectBlamed(net.start().run(TTL_MS), 'commit');
  });

  it('keeps the first hash of a dealer', () => {
    const net = new Network({ threshold: 2, parties: 3, suite: toy });
    const last = net.node(3);
    const first = signPacket(last, 'commit', {
      v: 1,
      sid: net.signed.sid,
      hash: new Uint8Array(32),
    });
    net.start(last);
    net.input(net.node(1), { type: 'message', from: last.peerId, envelope: first });
    net.input(last, { type: 'start' });
    expectBlamed(net.run(TTL_MS), 'commit');
  });

  it('blames the author of a false complaint', () => {
    const net = new Network({ threshold: 2, parties: 3, suite: toy });
    const last = net.node(3);
    alterMessages(net, last, 'echo', () => undefined);
    net.start().settle();
    const evidence = [last.state!.commits.get(1)!.envelope, last.state!.round1.get(1)!.envelope];
    const complaint = { v: 1, sid: net.signed.sid, accused: 1, kind: 'commit', evidence } as const;
    for (const i of [1, 2])
      net.send(last.peerId, net.node(i).peerId, signPacket(last, 'complaint', complaint));
    expectBlamed(net.run(TTL_MS), 'false-complaint');
  });

  it('names a dealer that sends no hash, without blaming it', () => {
    const net = new Network({ threshold: 2, parties: 3, suite: toy });
    net.start(net.node(3)).run(TTL_MS);
    expect(net.node(1).outcome).toMatchObject({
      state: 'expired',
      culprits: [],
      silent: [net.node(3).peerId],
    });
  });

  it('is not sent for a FROST key, whose holders may run an older release', () => {
    const net = new Network({ threshold: 2, parties: 3, suite: toyDkg() }).start().settle();
    expect(keyInfoOf(net.node(1)).suite).toBe('ed25519');
    expect(sent(net, 'commit')).toEqual([]);
  });
});
