/** Tests refresh and reshare on the DKG state machine, with honest and malicious participants. */
import { describe, expect, it } from 'vitest';
import { equalBytes } from '../../../../../src/base/bytes.ts';
import { verifyCertificate } from '../../../../../src/mpc/certificate/certificate.ts';
import { encodeCertificate } from '../../../../../src/mpc/certificate/link.ts';
import {
  pack,
  signMessage,
  unpack,
} from '../../../../../src/mpc/protocols/dkg/machine/messages.ts';
import type { ReshareProposal } from '../../../../../src/mpc/types.ts';
import { reveal, Secret } from '../../../../../src/threshold/secret.ts';
import { extendCertificate } from '../../../../support/certificates.ts';
import {
  alterMessages,
  attestToOneOnly,
  deliverCertificate,
  flipLastBit,
  openPacket,
} from '../alter-messages.ts';
import { CLUSTER, expectNoKey, keyInfoOf, type Network, type Node, TTL_MS } from '../network.ts';
import { certificateDeps, makeKey, next, reshareNetwork, type TestKey } from './support.ts';

const SEEDS = Array.from({ length: 6 }, (_, i) => i + 1);
const two3 = makeKey(2, 3);
const verify = (bytes: Uint8Array) => verifyCertificate(bytes, CLUSTER, certificateDeps);

/**
 * Asserts that all participants completed the key's next epoch and that every new holder has a
 * share.
 */
function expectReshared(held: TestKey, net: Network): void {
  const { groupKey, keyId, epoch } = held.certified.keyInfo;
  const participating = net.nodes.filter(({ deps }) =>
    deps.dealing!.participants.includes(deps.self),
  );
  for (const node of participating) {
    const info = keyInfoOf(node);
    expect([info.keyId, info.epoch]).toEqual([keyId, epoch + 1]);
    expect(equalBytes(info.groupKey, groupKey)).toBe(true);
    expect(node.state?.culprits.size).toBe(0);
  }
  const { parties } = keyInfoOf(participating[0]!);
  for (const { peerId, index } of parties) {
    const { disk } = net.nodes.find((node) => node.peerId === peerId)!;
    expect(disk.share?.share.index).toBe(index);
  }
}

/** Asserts that nobody has a new certificate, so the old epoch stays in use. */
function expectNothing(net: Network): void {
  for (const node of net.nodes) expectNoKey(node);
}

describe('a refresh', () => {
  it.each(SEEDS)('K2: gives all holders new shares of the same key (seed %i)', (seed) => {
    const net = reshareNetwork(two3, { threshold: 2, parties: [0, 1, 2], seed })
      .start()
      .run();
    expectReshared(two3, net);
    for (const [i, share] of next(two3, net).shares) {
      expect(equalBytes(reveal(share.signingShare), reveal(two3.shares.get(i)!.signingShare))).toBe(
        false,
      );
    }
  });

  it('can be repeated without growing the certificate', () => {
    let held = two3;
    const sizes: number[] = [];
    for (let year = 1; year <= 5; year++) {
      const net = reshareNetwork(held, { threshold: 2, parties: [0, 1, 2], nonce: year })
        .start()
        .run();
      held = next(held, net);
      sizes.push(held.certificate.length);
      expect(verify(held.certificate).keyInfo.epoch).toBe(year);
    }
    expect(Math.max(...sizes.slice(1)) - sizes[0]!).toBeLessThan(64);
  });
});

describe('a reshare', () => {
  it.each([
    ['2-of-3 to 3-of-5 on other hosts', 3, [3, 4, 5, 6, 7], []],
    ['2-of-3 to 2-of-2 on the same hosts', 2, [0, 2], []],
    ['2-of-3 to 3-of-4 with one holder offline', 3, [0, 1, 4, 5], [2]],
    ['2-of-3 to 2-of-3 with other indices', 2, [2, 0, 1], []],
  ] as const)('K2, K5: moves the key from %s', (_, threshold, parties, offline) => {
    const net = reshareNetwork(two3, { threshold, parties, offline });
    for (const i of offline) net.crash(net.nodes[i]!);
    net.start();
    for (const i of offline) net.crash(net.nodes[i]!);
    net.run();
    expectReshared(two3, net);
    const held = next(two3, net);
    expect(held.certified.chain.links).toHaveLength(2);
    const again = reshareNetwork(held, { threshold: 2, parties: [0, 1, 2], nonce: 8 })
      .start()
      .run();
    expectReshared(held, again);
    // The certificate still verifies after two reshares.
    expect(next(held, again).certified.keyInfo.epoch).toBe(2);
  });
});

describe.each([
  ['refresh', { threshold: 2, parties: [0, 1, 2] }],
  ['reshare', { threshold: 3, parties: [1, 2, 3, 4] }],
] as const)('a malicious participant in a %s', (_name, target) => {
  /** Sets up a session and picks one dealer as the malicious participant. */
  const session = (seed = 1) => {
    const net = reshareNetwork(two3, { ...target, seed });
    const { dealing } = net.node(1).deps;
    const liar = net.nodes.findLast(({ peerId }) =>
      dealing!.dealers.includes(dealing!.participants.indexOf(peerId) + 1),
    )!;
    return { net, liar };
  };
  const expectCulprit = (net: Network, liar: Node): void => {
    for (const { outcome, peerId } of net.nodes) {
      if (peerId === liar.peerId) continue;
      expect(outcome).toMatchObject({ state: 'failed', culprits: [liar.peerId] });
    }
    expectNothing(net);
  };

  it.each(SEEDS)('S5: is blamed if it sends a bad subshare (seed %i)', (seed) => {
    const { net, liar } = session(seed);
    alterMessages(net, liar, 'round2', (p, to) =>
      to === 2 ? { ...p, subshare: new Secret(flipLastBit(reveal(p.subshare))) } : p,
    );
    net.start().run();
    expectCulprit(net, liar);
  });

  it('S5: is blamed if it deals a secret other than its share, which would change the key', () => {
    const { net, liar } = session();
    alterMessages(net, liar, 'round1', (p) => ({
      ...p,
      commitments: [flipLastBit(p.commitments[0]!), ...p.commitments.slice(1)],
    }));
    net.start().run();
    expectCulprit(net, liar);
  });

  it('S5: is blamed if it raises the threshold', () => {
    const { net, liar } = session();
    alterMessages(net, liar, 'round1', (p) => ({
      ...p,
      commitments: [...p.commitments, p.commitments[1]!],
    }));
    net.start().run();
    expectCulprit(net, liar);
  });

  it('S5: is blamed if it sends different commitments to different parties', () => {
    const { net, liar } = session();
    alterMessages(net, liar, 'round1', (p, to) =>
      to % 2 === 1
        ? p
        : { ...p, commitments: p.commitments.with(1, flipLastBit(p.commitments[1]!)) },
    );
    net.start().run();
    expectCulprit(net, liar);
  });

  it('S5: can abort the session with a misaddressed subshare, and nobody is blamed', () => {
    const { net, liar } = session();
    alterMessages(net, liar, 'round2', (p, to) => (to === 2 ? { ...p, receiver: 5 } : p));
    net.start().run();
    for (const { outcome } of net.nodes) expect(outcome).toMatchObject({ culprits: [] });
    expectNothing(net);
  });

  it('K2: cannot strand parties in the old epoch by sending its statement to only one', () => {
    const { net, liar } = session();
    const [one] = net.nodes.filter(({ peerId }) => peerId !== liar.peerId);
    liar.tamper = (to, packet) => {
      const { kind } = unpack(packet);
      if (kind === 'certificate') return [];
      return kind === 'statement' && to !== one!.peerId ? [] : [packet];
    };
    net.start().run();
    expectReshared(two3, net);
  });

  it('K2, K4: leaves the old epoch in use while it withholds its statement', () => {
    const { net, liar } = session();
    const silent = new Set(['statement', 'certificate', 'refusal']);
    liar.tamper = (_to, packet) => (silent.has(unpack(packet).kind) ? [] : [packet]);
    net.start().run(3 * TTL_MS);
    for (const { peerId, disk, outcome, pending } of net.nodes) {
      if (peerId === liar.peerId) continue;
      expect(disk.certificate).toBeUndefined();
      expect(outcome).toMatchObject({ state: 'expired', culprits: [] });
      expect(pending).toBe(true);
    }
    // The liar finally sends its statement.
    liar.tamper = undefined;
    net.run(40 * TTL_MS);
    expectReshared(two3, net);
  });

  it('K2, K4: cannot destroy new shares by attesting to one party and refusing to the rest', () => {
    const { net, liar } = session();
    const friend = net.nodes.find(({ peerId }) => peerId !== liar.peerId)!;
    for (const { outcome } of attestToOneOnly(net, liar, friend)) {
      expect(outcome).toMatchObject({ state: 'failed', culprits: [] });
    }
    expect(friend.outcome?.state).toBe('completed');
    deliverCertificate(net, friend);
    expectReshared(two3, net);
  });

  it('cannot replay messages from another session', () => {
    const { net: before } = session();
    before.start().run();
    const net = reshareNetwork(two3, { ...target, nonce: 99, seed: 2 });
    net.start();
    for (const packet of before.frames) {
      for (const { peerId } of net.nodes) net.send(before.node(2).peerId, peerId, packet);
    }
    net.run();
    expectReshared(two3, net);
    const refused = net.node(2).events.filter(({ kind }) => kind === 'bad-message');
    expect(refused.length).toBeGreaterThan(0);
  });
});

describe('the certificate of the next epoch', () => {
  const net = reshareNetwork(two3, { threshold: 3, parties: [1, 2, 3, 4] })
    .start()
    .run();
  const link = net.node(2).disk.certificate!;
  const statements = net.signed.proposal.parties.length;
  const extend = (certificate: Uint8Array, bytes: Uint8Array) =>
    extendCertificate(certificate, bytes, CLUSTER, certificateDeps);

  it('S3: needs statements from all participants, including the witnesses', () => {
    const { dealing } = net.node(1).deps;
    expect(dealing!.participants).toHaveLength(statements + 1);
    const own = (participant: number) => {
      const node = net.nodes.find(
        ({ peerId }) => peerId === dealing!.participants[participant - 1],
      )!;
      return node.state!.statements.get(participant)!.envelope;
    };
    const all = dealing!.participants.map((_, i) => own(i + 1));
    expect(extend(two3.certificate, encodeCertificate(net.signed.envelope, all))).toBeDefined();
    for (const [i] of all.entries()) {
      const less = encodeCertificate(net.signed.envelope, all.toSpliced(i, 1));
      expect(() => extend(two3.certificate, less)).toThrow(/number of statements does not match/);
      const twice = encodeCertificate(net.signed.envelope, all.with(i, all[(i + 1) % all.length]!));
      expect(() => extend(two3.certificate, twice)).toThrow(/is not signed by participant/);
    }
  });

  it('can only extend the certificate that it links to', () => {
    const other = next(
      two3,
      reshareNetwork(two3, { threshold: 2, parties: [0, 1, 2] })
        .start()
        .run(),
    );
    expect(() => extend(other.certificate, link)).toThrow(
      /not a valid successor|hash of the previous link/,
    );
    expect(() => extend(makeKey(2, 2).certificate, link)).toThrow();
    expect(() => verify(link)).toThrow(/not a key generation/);
    const whole = extend(two3.certificate, link);
    expect(verify(whole).keyInfo.epoch).toBe(1);
    expect(() => extend(whole, link)).toThrow(/not a valid successor/);
  });

  it.each([
    ['omits a previous holder', (p: ReshareProposal) => ({ ...p, witnesses: [] })],
    [
      'number of dealers does not match',
      (p: ReshareProposal) => ({
        ...p,
        dealers: two3.certified.keyInfo.parties.map(({ peerId }) => peerId).sort(),
      }),
    ],
    ['hash of the previous link', (p: ReshareProposal) => ({ ...p, previous: new Uint8Array(32) })],
  ])('is rejected with the error "%s"', (why, change) => {
    const forged = reshareNetwork(two3, { threshold: 3, parties: [1, 2, 3, 4], change });
    const participants = forged.node(1).deps.dealing!.participants;
    const { payload } = openPacket(
      net.node(2),
      'statement',
      pack('statement', [...net.node(2).state!.statements.values()][0]!.envelope),
    );
    const words = participants.map((peer) => {
      const { signer } = forged.nodes.find(({ peerId }) => peerId === peer)!.deps;
      return signMessage(CLUSTER, signer, 'statement', { ...payload, sid: forged.signed.sid });
    });
    const bytes = encodeCertificate(forged.signed.envelope, words);
    expect(() => extend(two3.certificate, bytes)).toThrow(new RegExp(why));
  });
});
