/**
 * Tests the DKG state machine against a malicious participant, always party 3, that alters its
 * messages.
 */
import { describe, expect, it } from 'vitest';
import { encode } from '../../../../src/base/codec.ts';
import { keygenDomain } from '../../../../src/mpc/certificate/statement.ts';
import {
  type ComplaintKind,
  openMessage,
  type PacketKind,
  pack,
  type SignedKind,
  unpack,
} from '../../../../src/mpc/protocols/dkg/machine/messages.ts';
import { reveal, Secret } from '../../../../src/threshold/secret.ts';
import { suiteOf } from '../../../../src/threshold/suites/index.ts';
import type { Suite } from '../../../../src/threshold/types.ts';
import { toyDkg } from '../../../support/toy-dkg.ts';
import { testRandom } from '../../../support/world.ts';
import {
  alterMessages,
  attestToOneOnly,
  deliverCertificate,
  flipLastBit,
  openPacket,
  signPacket,
} from './alter-messages.ts';
import {
  CLUSTER,
  expectNoKey,
  keyInfoOf,
  Network,
  type Node,
  SIGNERS,
  TTL_MS,
  toySigner,
} from './network.ts';

const SEEDS = Array.from({ length: 8 }, (_, i) => i + 1);
const toy = toyDkg();

const network = (seed = 1, options: object = {}): Network =>
  new Network({ threshold: 2, parties: 4, suite: toy, seed, ...options });

/** Returns a captured packet of the given kind and author. */
function wire(net: Network, kind: SignedKind, author: number): Uint8Array {
  const { peerId, deps } = net.node(author);
  const found = net.frames.find((frame) => {
    const { kind: k, body } = unpack(frame);
    return k === kind && openMessage(CLUSTER, deps.open, kind, body).author === peerId;
  });
  if (found === undefined) throw new Error(`no ${kind} by ${author}`);
  return found;
}

const body = (packet: Uint8Array): Uint8Array => unpack(packet).body;

/** Asserts that all honest parties blame party 3 alone and that no key exists. */
function expectCulprit(net: Network, honest: readonly number[] = [1, 2, 4]): void {
  for (const index of honest) {
    const { outcome, disk } = net.node(index);
    expect(outcome, `party ${index}`).toMatchObject({
      state: 'failed',
      culprits: [net.node(3).peerId],
    });
    expect(disk.certificate).toBeUndefined();
  }
}

/** Asserts that all parties complete with the same key and blame nobody. */
function expectHarmless(net: Network): void {
  const ids = new Set(net.nodes.map((node) => keyInfoOf(node).keyId));
  expect(ids.size).toBe(1);
  for (const { state, events } of net.nodes) {
    expect(state?.culprits.size).toBe(0);
    expect(events.filter(({ kind }) => kind === 'culprit')).toEqual([]);
  }
}

describe('a malicious participant', () => {
  it.each(SEEDS)(
    'is blamed by every party if it sends one of them a bad subshare (seed %i)',
    (s) => {
      const net = network(s);
      alterMessages(net, net.node(3), 'round2', (payload, to) =>
        to === 1
          ? { ...payload, subshare: new Secret(flipLastBit(reveal(payload.subshare))) }
          : payload,
      );
      net.start().run();
      expectCulprit(net);
      for (const node of net.nodes) expectNoKey(node);
    },
  );

  it('is blamed by parties that receive the complaint only inside a refusal', () => {
    const net = network();
    alterMessages(net, net.node(3), 'round2', (payload, to) =>
      to === 1
        ? { ...payload, subshare: new Secret(flipLastBit(reveal(payload.subshare))) }
        : payload,
    );
    net.node(1).tamper = (_to, packet) => (unpack(packet).kind === 'complaint' ? [] : [packet]);
    net.start().run();
    expectCulprit(net);
  });

  it('is blamed even if the complaint arrives after the session has ended', () => {
    const lying = network();
    alterMessages(lying, lying.node(3), 'round2', (payload, to) =>
      to === 1
        ? { ...payload, subshare: new Secret(flipLastBit(reveal(payload.subshare))) }
        : payload,
    );
    lying.start().run();
    const net = network().start();
    net.enqueue(net.node(3), { type: 'cancel', by: net.node(3).peerId, reason: 'withdrawn' });
    net.run();
    const two = net.node(2);
    expect(two.outcome).toMatchObject({ state: 'failed', culprits: [] });
    net.send(net.node(1).peerId, two.peerId, wire(lying, 'complaint', 1));
    net.run();
    expect(two.outcome).toMatchObject({ state: 'failed', culprits: [net.node(3).peerId] });
    expect(two.ends).toHaveLength(2);
  });

  it.each([
    ['empty', new Uint8Array()],
    ['too long', new Uint8Array(33)],
    ['out of range', new Uint8Array(32).fill(255)],
  ])('is blamed if it sends a subshare that is %s', (_what, subshare) => {
    const net = network();
    alterMessages(net, net.node(3), 'round2', (payload) => ({
      ...payload,
      subshare: new Secret(subshare),
    }));
    net.start().run();
    expectCulprit(net);
  });

  it.each(SEEDS)('is blamed if it sends different commitments to two parties (seed %i)', (seed) => {
    const net = network(seed);
    const other = toy.dkgRound1(3, 2, 4, testRandom('second face')).round1;
    alterMessages(net, net.node(3), 'round1', (payload, to) =>
      to === 2 ? { ...payload, ...other } : payload,
    );
    net.start().run();
    expectCulprit(net);
  });

  it.each(SEEDS)(
    'can abort a session with a false echo, and nobody is blamed (seed %i)',
    (seed) => {
      const net = network(seed);
      alterMessages(net, net.node(3), 'echo', (payload, to) =>
        to === 1 ? { ...payload, hashes: payload.hashes.with(1, new Uint8Array(32)) } : payload,
      );
      net.start().run();
      for (const index of [1, 2, 4]) {
        // A party that learns of the expiry from a second-hand refusal reports `failed`.
        const state = expect.stringMatching(/^(expired|failed)$/);
        expect(net.node(index).outcome).toMatchObject({ state, culprits: [] });
      }
      const first = net.node(1).outcome;
      expect(first).toMatchObject({ state: 'expired', silent: [net.node(3).peerId] });
    },
  );

  it('is blamed if it signs two different echoes', () => {
    const net = network();
    alterMessages(net, net.node(3), 'echo', (payload, to) =>
      to === 1 ? { ...payload, hashes: payload.hashes.with(1, new Uint8Array(32)) } : payload,
    );
    const tamper = net.node(3).tamper!;
    net.node(3).tamper = (to, packet, node) =>
      to === net.node(1).peerId ? [packet, ...tamper(to, packet, node)] : [packet];
    net.start().run();
    expectCulprit(net);
  });

  it("is blamed if it copies another party's commitments and proof", () => {
    const net = network();
    net.start(net.node(3)).settle();
    const stolen = openPacket(net.node(1), 'round1', wire(net, 'round1', 1)).payload;
    alterMessages(net, net.node(3), 'round1', () => stolen);
    net.enqueue(net.node(3), { type: 'start' });
    net.run();
    expectCulprit(net);
  });

  it.each([
    ['raises', 3],
    ['lowers', 1],
    ['greatly raises', 17],
  ])('is blamed if it %s the threshold', (_what, degree) => {
    const net = network();
    const random = testRandom('another degree');
    alterMessages(net, net.node(3), 'round1', (payload) => {
      const { commitments } = toy.dkgRound1(3, degree, 4, random).round1;
      return { ...payload, commitments };
    });
    net.start().run();
    expectCulprit(net);
  });

  it.each(SEEDS)(
    'is blamed if it attests a different key, and no certified share is lost (seed %i)',
    (seed) => {
      const net = network(seed);
      alterMessages(net, net.node(3), 'statement', (payload) => ({
        ...payload,
        groupKey: flipLastBit(payload.groupKey),
      }));
      // The liar has all the correct statements, including its own, and withholds the certificate.
      const tamper = net.node(3).tamper!;
      net.node(3).tamper = (to, packet, node) =>
        unpack(packet).kind === 'certificate' ? [] : tamper(to, packet, node);
      net.start().run(TTL_MS);
      expectCulprit(net);
      const certificate = net.node(3).disk.certificate;
      const honest = [1, 2, 4].map((index) => net.node(index));
      if (certificate === undefined) {
        for (const { pending } of honest) expect(pending).toBe(false);
        return;
      }
      // The certificate could still appear, so parties that attested keep their shares (K4).
      for (const { disk } of honest) expect(disk.share).toBeDefined();
      for (const node of honest) net.input(node, { type: 'certificate', certificate });
      for (const { outcome } of honest) expect(outcome?.state).toBe('completed');
    },
  );

  it('cannot prevent the key by sending a false statement to one party that has attested', () => {
    const net = network(2);
    alterMessages(net, net.node(3), 'statement', (payload, to) =>
      to === 1 ? { ...payload, transcript: new Uint8Array(32) } : payload,
    );
    net.start().run(TTL_MS);
    // All n correct statements exist, so the certificate exists and overrides the complaint.
    for (const index of [1, 2, 4]) expect(net.node(index).outcome?.state).toBe('completed');
    const named = [1, 2, 4].flatMap((i) => [...(net.node(i).state?.culprits ?? [])]);
    expect(new Set(named)).toEqual(new Set([3]));
  });

  it('cannot make anyone drop a share by refusing after it attested (K4)', () => {
    const net = network();
    const [one, liar] = [net.node(1), net.node(3)];
    liar.tamper = (to, packet) => {
      const { kind } = unpack(packet);
      return kind === 'certificate' || (kind === 'statement' && to !== one.peerId) ? [] : [packet];
    };
    // Party 4 also withholds its statement, or party 1 would have them all and complete.
    net.node(4).tamper = (_to, packet) =>
      ['statement', 'certificate'].includes(unpack(packet).kind) ? [] : [packet];
    net.start().settle();
    expect(one.state?.statements.has(3)).toBe(true);
    const { sid } = net.signed;
    const refusal = signPacket(liar, 'refusal', {
      v: 1,
      sid,
      reason: 'restarted',
      complaint: null,
    });
    net.send(liar.peerId, one.peerId, refusal);
    net.settle();
    expect(one.events.filter(({ kind }) => kind === 'contradiction')).toHaveLength(1);
    expect(one.disk.share).toBeDefined();
    expect(one.disk.refusal).toBeUndefined();
    expect(one.state?.culprits.size).toBe(0);
  });
});

describe('K4: a party that sends its statement to some and a refusal to others', () => {
  it.each([
    [3, 2],
    [5, 3],
  ])('does not make any of %i parties lose its share', (parties, threshold) => {
    const net = new Network({ threshold, parties, suite: toy, seed: 4 });
    const friend = net.node(1);
    const refused = attestToOneOnly(net, net.node(3), friend);
    expect(friend.outcome?.state).toBe('completed');
    for (const node of refused) {
      expect(node.outcome).toMatchObject({ state: 'failed', culprits: [] });
      expect(node.disk.refusal).toBeDefined();
      expect(node.disk.share).toBeDefined();
      // A restart must not change the outcome.
      net.crash(node);
      net.restart(node);
    }
    deliverCertificate(net, friend);
    for (const node of [friend, ...refused]) {
      expect(keyInfoOf(node).keyId).toBe(keyInfoOf(friend).keyId);
      expect(node.disk.share).toBeDefined();
      expect(node.state?.culprits.size).toBe(0);
    }
  });
});

describe('a false complaint', () => {
  /** Sends a complaint from the liar, which withholds its statement so that nobody completes. */
  const accuse = (
    net: Network,
    kind: ComplaintKind,
    accused: number,
    evidence: (net: Network) => readonly Uint8Array[],
  ): void => {
    const liar = net.node(3);
    liar.tamper = (_to, packet) =>
      ['statement', 'certificate'].includes(unpack(packet).kind) ? [] : [packet];
    net.start().settle();
    const { sid } = net.signed;
    const complaint = { v: 1 as const, sid, accused, kind, evidence: evidence(net) };
    for (const i of [1, 2, 4]) {
      net.send(liar.peerId, net.node(i).peerId, signPacket(liar, 'complaint', complaint));
    }
    net.run(TTL_MS);
  };

  const cases: readonly (readonly [
    string,
    ComplaintKind,
    number,
    (net: Network) => Uint8Array[],
  ])[] = [
    ['a valid round 1 message', 'round1', 1, (net) => [body(wire(net, 'round1', 1))]],
    [
      'a valid subshare',
      'subshare',
      1,
      (net) => [body(wire(net, 'round1', 1)), body(subshareFor(net, 1, 3))],
    ],
    [
      "another receiver's subshare",
      'subshare',
      1,
      (net) => [body(wire(net, 'round1', 1)), body(subshareFor(net, 1, 2))],
    ],
    [
      'the same round 1 message twice',
      'two-round1',
      1,
      (net) => [body(wire(net, 'round1', 1)), body(wire(net, 'round1', 1))],
    ],
    ['a correct statement', 'statement', 2, (net) => [body(wire(net, 'statement', 2))]],
    ["a third party's round 1 message", 'round1', 1, (net) => [body(wire(net, 'round1', 2))]],
    ['its own round 1 message', 'round1', 1, (net) => [body(wire(net, 'round1', 3))]],
    ['garbage', 'round1', 1, () => [new Uint8Array([1, 2, 3])]],
    ['a missing second envelope', 'two-echo', 1, (net) => [body(wire(net, 'echo', 1))]],
    ['a party that does not exist', 'round1', 16, (net) => [body(wire(net, 'round1', 1))]],
  ];

  it.each(cases)(
    'with %s as evidence makes the accuser the culprit',
    (_what, kind, accused, evidence) => {
      const net = network(3);
      accuse(net, kind, accused, evidence);
      for (const index of [1, 2, 4]) {
        const { outcome, state } = net.node(index);
        expect([...(state?.culprits ?? [])]).toEqual([3]);
        expect(outcome).toMatchObject({ culprits: [net.node(3).peerId] });
      }
    },
  );

  it('with round 1 messages from two sessions makes the accuser the culprit', () => {
    const before = network(1, { nonce: 7 }).start().settle();
    const net = network(3);
    accuse(net, 'two-round1', 1, () => [
      body(wire(net, 'round1', 1)),
      body(wire(before, 'round1', 1)),
    ]);
    for (const index of [1, 2, 4]) {
      expect([...(net.node(index).state?.culprits ?? [])]).toEqual([3]);
    }
  });

  it('with evidence from another session makes the accuser the culprit', () => {
    const before = network(1, { nonce: 7 }).start().settle();
    const net = network(3);
    accuse(net, 'round1', 1, () => [body(wire(before, 'round1', 1))]);
    for (const index of [1, 2, 4]) {
      expect([...(net.node(index).state?.culprits ?? [])]).toEqual([3]);
    }
  });
});

function subshareFor(net: Network, dealer: number, receiver: number): Uint8Array {
  const { peerId, deps } = net.node(dealer);
  const found = net.frames.find((frame) => {
    const { kind, body: envelope } = unpack(frame);
    if (kind !== 'round2') return false;
    const { author, payload } = openMessage(CLUSTER, deps.open, 'round2', envelope);
    return author === peerId && payload.receiver === receiver;
  });
  if (found === undefined) throw new Error('no such subshare');
  return found;
}

describe('DKG messages', () => {
  it.each(SEEDS)('from another session are ignored without blame (seed %i)', (seed) => {
    const before = network(seed, { nonce: 7 }).start().run(TTL_MS);
    const net = network(seed).start();
    for (const frame of before.frames) {
      for (const { peerId } of net.nodes) net.send(net.node(3).peerId, peerId, frame);
    }
    net.run(TTL_MS);
    expectHarmless(net);
  });

  it('from non-participants are ignored', () => {
    const net = network().start();
    const nonParticipant = toySigner(SIGNERS[6]!);
    const answered = new Set<string>();
    for (const node of net.nodes) {
      node.tamper = (to, packet) => {
        answered.add(to);
        return [packet];
      };
    }
    const { sid, envelope } = net.signed;
    const head = { v: 1 as const, sid };
    const outsider = { deps: { signer: nonParticipant } } as unknown as Node;
    const round1 = toy.dkgRound1(3, 2, 4, testRandom('stranger')).round1;
    const packets = [
      signPacket(outsider, 'round1', { ...head, ...round1 }),
      signPacket(outsider, 'echo', { ...head, hashes: [] }),
      signPacket(outsider, 'round2', {
        ...head,
        receiver: 1,
        subshare: new Secret(new Uint8Array(32)),
      }),
      signPacket(outsider, 'refusal', { ...head, reason: 'culprit', complaint: null }),
      signPacket(outsider, 'inquiry', { ...head, proposal: envelope }),
      signPacket(outsider, 'complaint', {
        ...head,
        accused: 1,
        kind: 'round1',
        evidence: [new Uint8Array()],
      }),
    ];
    for (const packet of packets) {
      for (const { peerId } of net.nodes) net.send(nonParticipant.peerId, peerId, packet);
    }
    net.run(TTL_MS);
    expectHarmless(net);
    expect(answered).not.toContain(nonParticipant.peerId);
  });

  it('with invalid indices are rejected and cause no prototype pollution', () => {
    const net = network().start();
    const liar = net.node(3);
    const { sid } = net.signed;
    const forge = (kind: SignedKind, payload: object): Uint8Array =>
      pack(kind, liar.deps.signer.seal(keygenDomain(CLUSTER, kind), encode(payload)));
    const subshare = new Uint8Array(32);
    const evil = JSON.parse('{"__proto__":{"polluted":true}}');
    const packets = [0, -1, 33, 2 ** 40, 1.5, '__proto__', 'constructor', null].flatMap((index) => [
      forge('round2', { v: 1, sid, receiver: index, subshare }),
      forge('complaint', { v: 1, sid, accused: index, kind: 'round1', evidence: [subshare] }),
    ]);
    packets.push(
      forge('round1', { v: 1, sid, identifier: '__proto__', proof: subshare }),
      forge('round1', { v: 1, sid, ...evil }),
      forge('complaint', { v: 1, sid, accused: 1, kind: '__proto__', evidence: [subshare] }),
      encode({ kind: '__proto__', body: subshare }),
      encode({ kind: 'round1', body: subshare, ...evil }),
    );
    for (const packet of packets) {
      for (const i of [1, 2, 4]) net.send(liar.peerId, net.node(i).peerId, packet);
    }
    net.run(TTL_MS);
    expectHarmless(net);
    expect(Object.hasOwn(Object.prototype, 'polluted')).toBe(false);
    for (const i of [1, 2, 4]) {
      const bad = net.node(i).events.filter(({ kind }) => kind === 'bad-message');
      expect(bad, 'one report per sender, however many bad messages').toHaveLength(1);
    }
  });

  it('that are empty, garbage, truncated or oversized are rejected', () => {
    const net = network().start();
    net.settle();
    const good = wire(net, 'echo', 1);
    const kinds: PacketKind[] = ['round1', 'statement', 'certificate', 'complaint'];
    const packets = [
      new Uint8Array(),
      new Uint8Array(200_000),
      good.subarray(0, good.length - 1),
      ...kinds.map((kind) => pack(kind, new Uint8Array(60_000))),
    ];
    const again = network().start();
    for (const packet of packets) {
      again.send(again.node(3).peerId, again.node(1).peerId, packet);
    }
    again.run(TTL_MS);
    expectHarmless(again);
  });

  it('forwarded by another party make neither the author nor the forwarder a culprit', () => {
    const net = network();
    net.start(net.node(3)).settle();
    // Party 3 forwards party 1's signed message, as it would after an echo mismatch.
    for (const i of [2, 4]) {
      net.send(net.node(3).peerId, net.node(i).peerId, wire(net, 'round1', 1));
    }
    net.enqueue(net.node(3), { type: 'start' });
    net.run(TTL_MS);
    expectHarmless(net);
  });
});

describe('key generation with real ciphersuites', () => {
  const run = (suite: Suite, change: (net: Network) => void): Network => {
    const net = new Network({ threshold: 2, parties: 4, suite, seed: 5, real: true });
    change(net);
    return net.start().run();
  };

  it.each(['ed25519', 'secp256k1-tr'] as const)(
    '%s: blames the dealer of a bad subshare',
    (name) => {
      const net = run(suiteOf(name), (n) =>
        alterMessages(n, n.node(3), 'round2', (payload, to) =>
          to === 2
            ? { ...payload, subshare: new Secret(flipLastBit(reveal(payload.subshare))) }
            : payload,
        ),
      );
      expectCulprit(net);
    },
  );

  it('blames the dealer of a commitment outside the prime-order group', () => {
    const torsion = '26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05';
    const net = run(suiteOf('ed25519'), (n) =>
      alterMessages(n, n.node(3), 'round1', (payload) => ({
        ...payload,
        commitments: payload.commitments.with(1, new Uint8Array(Buffer.from(torsion, 'hex'))),
      })),
    );
    expectCulprit(net);
  });

  it('ignores messages that impersonate another party', () => {
    const suite = suiteOf('ed25519');
    const net = new Network({ threshold: 2, parties: 3, suite, real: true }).start();
    const { signer } = net.node(3).deps;
    const forged = suite.dkgRound1(1, 2, 3, testRandom('forged')).round1;
    const genuine = signer.seal(
      keygenDomain(CLUSTER, 'round1'),
      encode({ v: 1, sid: net.signed.sid, ...forged }),
    );
    // Combine party 3's signature with party 1's public key.
    const own = net.node(1).deps.signer.seal('x', new Uint8Array());
    const keyOf = (bytes: Uint8Array): Uint8Array => bytes.subarray(0, 38);
    const spliced = new Uint8Array([...keyOf(own), ...genuine.subarray(38)]);
    for (const i of [1, 2]) {
      net.send(net.node(3).peerId, net.node(i).peerId, pack('round1', spliced));
    }
    net.run(TTL_MS);
    expectHarmless(net);
  });
});
