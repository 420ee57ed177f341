/**
 * The key generation, refresh and reshare cases of the Byzantine attack matrix. One participant
 * misbehaves in each case. The state machines run in memory with real ciphersuites and signatures.
 */
import { expect } from 'vitest';
import { encode } from '../../../src/base/codec.ts';
import { verifyCertificate } from '../../../src/mpc/certificate/certificate.ts';
import { encodeCertificate } from '../../../src/mpc/certificate/link.ts';
import { keygenDomain } from '../../../src/mpc/certificate/statement.ts';
import {
  type Payloads,
  pack,
  type SignedKind,
  unpack,
} from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { checkReshare } from '../../../src/mpc/protocols/dkg/machine/reshare-rules.ts';
import type { ReshareProposal } from '../../../src/mpc/types.ts';
import { reveal, Secret } from '../../../src/threshold/secret.ts';
import { suiteOf } from '../../../src/threshold/suites/index.ts';
import { extendCertificate } from '../../support/certificates.ts';
import {
  alterMessages,
  attestToOneOnly,
  deliverCertificate,
  flipLastBit,
  openPacket,
} from '../protocols/dkg/alter-messages.ts';
import {
  CLUSTER,
  expectNoKey,
  keyInfoOf,
  Network,
  type Node,
  TTL_MS,
} from '../protocols/dkg/network.ts';
import { makeKey, reshareNetwork, type TestKey } from '../protocols/dkg/reshare/support.ts';
import { attack, type Protocol, type Size } from './matrix.ts';

const DKG_PROTOCOLS = ['keygen', 'refresh', 'reshare'] as const satisfies readonly Protocol[];
const RESHARE_PROTOCOLS = ['refresh', 'reshare'] as const satisfies readonly Protocol[];

const real = { suite: suiteOf('ed25519'), real: true } as const;
const thresholdOf = (size: Size): number => (size + 1) / 2;
const keys = new Map<Size, TestKey>();
function keyOf(size: Size): TestKey {
  const held = keys.get(size) ?? makeKey(thresholdOf(size), size, real);
  keys.set(size, held);
  return held;
}

interface Scenario {
  readonly net: Network;
  readonly liar: Node;
  readonly honest: readonly Node[];
  readonly held: TestKey | undefined;
}

/**
 * Sets up a session with `size` parties. In a reshare, one old holder leaves and a new one joins.
 */
function scenario(
  protocol: Protocol,
  size: Size,
  more: { nonce?: number; change?: (p: ReshareProposal) => ReshareProposal } = {},
): Scenario {
  const threshold = thresholdOf(size);
  if (protocol === 'keygen') {
    const net = new Network({ threshold, parties: size, ...real, ...more });
    const liar = net.node(size);
    return { net, liar, honest: net.nodes.filter((node) => node !== liar), held: undefined };
  }
  const held = keyOf(size);
  const from = protocol === 'refresh' ? 0 : 1;
  const parties = Array.from({ length: size }, (_, i) => i + from);
  const net = reshareNetwork(held, { threshold, parties, ...more }, real);
  const { dealers, participants } = net.node(1).deps.dealing!;
  const liar = net.nodes.findLast(({ peerId }) =>
    dealers.includes(participants.indexOf(peerId) + 1),
  )!;
  return { net, liar, honest: net.nodes.filter((node) => node !== liar), held };
}

/**
 * Asserts that all honest parties fail and blame the liar, and that no key or epoch was created.
 */
function expectCulprit({ net, liar, honest }: Scenario): void {
  for (const node of honest) {
    expect(node.outcome).toMatchObject({ state: 'failed', culprits: [liar.peerId] });
  }
  for (const node of net.nodes) expectNoKey(node);
}

/** Asserts that all honest parties complete with the same key and blame nobody. */
function expectHarmless({ honest, held }: Scenario): void {
  const infos = honest.map(keyInfoOf);
  expect(new Set(infos.map(({ keyId }) => keyId)).size).toBe(1);
  for (const [i, { state, outcome }] of honest.entries()) {
    expect(outcome?.state).toBe('completed');
    expect(state?.culprits.size).toBe(0);
    if (held !== undefined) expect(infos[i]!.groupKey).toEqual(held.certified.keyInfo.groupKey);
    const { name, purpose } = held?.certified.keyInfo ?? infos[0]!;
    expect([infos[i]!.name, infos[i]!.purpose]).toEqual([name, purpose]);
  }
}

/** Runs a session in which the liar alters its messages of one kind. */
function runAltered<K extends SignedKind>(
  one: Scenario,
  kind: K,
  change: (payload: Payloads[K], to: number) => Payloads[K] | undefined,
): Scenario {
  alterMessages(one.net, one.liar, kind, change);
  one.net.start().run(TTL_MS);
  return one;
}

const bytes = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'));
/** Invalid edwards25519 points: the identity, order 8, off the curve, and y above the modulus. */
export const BAD_POINTS = [
  bytes(`01${'00'.repeat(31)}`),
  bytes('26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05'),
  bytes(`02${'00'.repeat(31)}`),
  bytes(`eeffff${'ff'.repeat(28)}7f`),
  new Uint8Array(31),
];
/** Invalid scalars: the group order, the order plus one, all ones, and too short. */
export const BAD_SCALARS = [
  bytes('edd3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010'),
  bytes('eed3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010'),
  new Uint8Array(32).fill(255),
  new Uint8Array(31),
];

attack('rogue', DKG_PROTOCOLS, (protocol, size) => {
  const one = scenario(protocol, size);
  const { net, liar } = one;
  // The liar waits for another dealer's round 1 message and sends a copy as its own.
  net.start(liar).settle();
  const stolen = net.frames.flatMap((frame) => {
    if (unpack(frame).kind !== 'round1') return [];
    return [openPacket(liar, 'round1', frame).payload];
  })[0]!;
  alterMessages(net, liar, 'round1', () => stolen);
  net.enqueue(liar, { type: 'start' });
  net.run(TTL_MS);
  expectCulprit(one);
});

attack('threshold', DKG_PROTOCOLS, (protocol, size) => {
  for (const change of [
    (list: readonly Uint8Array[]) => [...list, list[1]!],
    (list: readonly Uint8Array[]) => list.slice(0, -1),
  ]) {
    expectCulprit(
      runAltered(scenario(protocol, size), 'round1', (p) => ({
        ...p,
        commitments: change(p.commitments),
      })),
    );
  }
});

attack('identifiers', DKG_PROTOCOLS, (protocol, size) => {
  const one = scenario(protocol, size);
  const { net, liar, honest } = one;
  net.start();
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
    forge('round1', { v: 1, sid, identifier: 1, proof: subshare }),
    forge('round1', { v: 1, sid, ...evil }),
  );
  for (const packet of packets) {
    for (const { peerId } of honest) net.send(liar.peerId, peerId, packet);
  }
  net.run(TTL_MS);
  expectHarmless(one);
  expect(Object.hasOwn(Object.prototype, 'polluted')).toBe(false);
});

attack('badShare', DKG_PROTOCOLS, (protocol, size) => {
  expectCulprit(
    runAltered(scenario(protocol, size), 'round2', (p, to) =>
      to === 2
        ? { ...p, subshare: new Secret(reveal(p.subshare).with(0, reveal(p.subshare)[0]! ^ 1)) }
        : p,
    ),
  );
});

attack('twoTales', DKG_PROTOCOLS, (protocol, size) => {
  const one = scenario(protocol, size);
  // Every second party gets commitments to a different, equally valid polynomial.
  const { dealing } = one.net.node(1).deps;
  const { random, suite } = one.liar.deps;
  const share = one.held?.shares.get(one.net.nodes.indexOf(one.liar));
  const second =
    share === undefined
      ? suite.dkgRound1(size, thresholdOf(size), size, random).round1
      : {
          commitments: suite.deal(
            { ...share, signingShare: share.signingShare.copy() },
            dealing!.dealers
              .map((participant) => oldIndexOf(one, participant))
              .sort((a, b) => a - b),
            thresholdOf(size),
            size,
            random,
          ).commitments,
          proof: new Uint8Array(),
        };
  expectCulprit(runAltered(one, 'round1', (p, to) => (to % 2 === 0 ? { ...p, ...second } : p)));
});

/** Returns a participant's index in the old epoch. */
const oldIndexOf = ({ net, held }: Scenario, participant: number): number => {
  const peer = net.node(1).deps.dealing!.participants[participant - 1];
  return held!.certified.keyInfo.parties.find(({ peerId }) => peerId === peer)!.index;
};

attack('split', RESHARE_PROTOCOLS, (protocol, size) => {
  const one = scenario(protocol, size);
  const friend = one.honest[0]!;
  for (const { outcome } of attestToOneOnly(one.net, one.liar, friend)) {
    expect(outcome).toMatchObject({ state: 'failed', culprits: [] });
  }
  deliverCertificate(one.net, friend);
  expectHarmless(one);
  for (const { disk, deps } of one.honest) {
    const participant = deps.dealing!.participants.indexOf(deps.self) + 1;
    if (participant <= size) expect(disk.share).toBeDefined();
  }
});

attack('partOfRoster', DKG_PROTOCOLS, (protocol, size) => {
  const one = scenario(protocol, size);
  one.net.start().run(TTL_MS);
  expectHarmless(one);
  const { signed } = one.net;
  const participants = one.honest[0]!.state!.dealing.participants;
  const words = participants.map((peer, i) => {
    const { state } = one.net.nodes.find(({ peerId }) => peerId === peer)!;
    return state!.statements.get(i + 1)!.envelope;
  });
  const read = (statements: readonly Uint8Array[]) => {
    const certificate = encodeCertificate(signed.envelope, statements);
    return one.held === undefined
      ? verifyCertificate(certificate, CLUSTER, {})
      : extendCertificate(one.held.certificate, certificate, CLUSTER, {});
  };
  expect(read(words)).toBeDefined();
  for (const i of words.keys()) {
    expect(() => read(words.toSpliced(i, 1))).toThrow(/number of statements does not match/);
    expect(() => read(words.with(i, words[(i + 1) % words.length]!))).toThrow(
      /is not signed by participant/,
    );
  }
  if (one.held === undefined || protocol !== 'reshare') return;
  // The proposal omits an old holder without listing it as a witness or as removed.
  const { keyInfo: key, hash } = one.held.certified;
  const proposal = signed.proposal as ReshareProposal;
  const members = new Map(participants.map((peerId) => [peerId, { peerId, role: 'persistent' }]));
  const quiet = { ...proposal, witnesses: [] };
  expect(() =>
    checkReshare(quiet, { key, linkHash: hash, reshareEpoch: null }, { members } as never, true),
  ).toThrow();
});

attack('changedKey', RESHARE_PROTOCOLS, (protocol, size) => {
  const other = makeKey(2, 3, { ...real, nonce: 99 }).certified.keyInfo;
  expectCulprit(
    runAltered(scenario(protocol, size), 'round1', (p) => ({
      ...p,
      commitments: p.commitments.with(0, other.groupKey),
    })),
  );
});

attack('malformed', DKG_PROTOCOLS, (protocol, size) => {
  for (const point of BAD_POINTS) {
    expectCulprit(
      runAltered(scenario(protocol, size), 'round1', (p) => ({
        ...p,
        commitments: p.commitments.with(1, point),
      })),
    );
  }
  for (const subshare of BAD_SCALARS) {
    expectCulprit(
      runAltered(scenario(protocol, size), 'round2', (p) => ({
        ...p,
        subshare: new Secret(subshare),
      })),
    );
  }
});

attack('replay', DKG_PROTOCOLS, (protocol, size) => {
  const before = scenario(protocol, size, { nonce: 41 });
  before.net.start().run(TTL_MS);
  expectHarmless(before);
  const one = scenario(protocol, size, { nonce: 42 });
  one.net.start();
  const replay = (frames: readonly Uint8Array[]): void => {
    for (const frame of frames) {
      for (const { peerId } of one.honest) one.net.send(one.liar.peerId, peerId, frame);
    }
  };
  replay(before.net.frames);
  one.net.run(TTL_MS);
  expectHarmless(one);
  // Replay the messages of this session and the previous one after the end.
  const own = one.net.frames.slice();
  replay([...before.net.frames, ...own]);
  one.net.run(2 * TTL_MS);
  expectHarmless(one);
  for (const { ends } of one.honest) expect(ends).toHaveLength(1);
});

attack('hashing', DKG_PROTOCOLS, (protocol, size) => {
  const one = scenario(protocol, size);
  const { net, liar, honest } = one;
  net.start().settle();
  const again = scenario(protocol, size);
  again.net.start();
  // Present messages that were signed as another kind, or for another cluster.
  for (const frame of net.frames) {
    const { kind, body } = unpack(frame);
    for (const other of ['round1', 'echo', 'round2', 'statement', 'refusal'] as const) {
      if (other === kind) continue;
      for (const { peerId } of honest) again.net.send(liar.peerId, peerId, pack(other, body));
    }
  }
  const elsewhere = keygenDomain('ab'.repeat(32) as typeof CLUSTER, 'refusal');
  const { sid } = again.net.signed;
  const refusal = encode({ v: 1, sid, reason: 'culprit', complaint: null });
  for (const { peerId } of honest) {
    again.net.send(liar.peerId, peerId, pack('refusal', liar.deps.signer.seal(elsewhere, refusal)));
  }
  again.net.run(TTL_MS);
  expectHarmless(again);
});

attack('twoSessions', RESHARE_PROTOCOLS, (protocol, size) => {
  const [one, two] = [
    scenario(protocol, size, { nonce: 51 }),
    scenario(protocol, size, { nonce: 52 }),
  ];
  for (const { net } of [one, two]) net.start().run(TTL_MS);
  const { certificate } = one.held!;
  const link = ({ honest }: Scenario): Uint8Array => honest[0]!.disk.certificate!;
  const next = extendCertificate(certificate, link(one), CLUSTER, {});
  // Both links replace the same epoch, so one cannot follow the other.
  expect(() => extendCertificate(next, link(two), CLUSTER, {})).toThrow();
});

attack('output', DKG_PROTOCOLS, (protocol, size) => {
  const one = scenario(protocol, size);
  alterMessages(one.net, one.liar, 'statement', (p) => ({
    ...p,
    groupKey: flipLastBit(p.groupKey),
  }));
  const tamper = one.liar.tamper!;
  one.liar.tamper = (to, packet, node) =>
    unpack(packet).kind === 'certificate' ? [] : tamper(to, packet, node);
  one.net.start().run(TTL_MS);
  const named = one.honest.flatMap(({ outcome, disk }) => {
    expect(outcome?.state).toBe('failed');
    expect(disk.certificate).toBeUndefined();
    return outcome?.state === 'failed' ? outcome.culprits : [];
  });
  // A party that is still waiting for its subshares cannot check a statement and blames nobody.
  expect(new Set(named)).toEqual(new Set([one.liar.peerId]));
});
