/**
 * The signing cases of the Byzantine attack matrix: faulty coordinators and signers, in two-round
 * and one-round FROST. The state machines run in memory with real ciphersuites and signatures.
 */
import { expect } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { keygenDomain } from '../../../src/mpc/certificate/statement.ts';
import {
  type MessageBody,
  type MessageOf,
  type PackageMessage,
  packResults,
  type SigningMessage,
  signingDomain,
} from '../../../src/mpc/protocols/sign/machine/messages.ts';
import { packageId } from '../../../src/mpc/protocols/sign/machine/package.ts';
import { signResult } from '../../../src/mpc/protocols/sign/machine/result.ts';
import type { SignedProposal, SignProposal } from '../../../src/mpc/types.ts';
import { CLUSTER, type Decoded, type Net, peer, type Wire } from '../protocols/sign/net.ts';
import { Pools } from '../protocols/sign/pools.ts';
import { realNet, signerOf } from '../protocols/sign/real-net.ts';
import { BAD_POINTS, BAD_SCALARS } from './dkg.ts';
import { attack, type Protocol, type Size } from './matrix.ts';

const SIGNING = ['signing', 'pooled'] as const satisfies readonly Protocol[];
const message = utf8Bytes('what the honest ones want to sign');
const COORDINATOR = peer(1);

interface Scenario {
  readonly net: Net;
  readonly pools: Pools;
  readonly all: readonly PeerId[];
  readonly signed: SignedProposal<SignProposal>;
}

/** Sets up a session of `size` holders that peer 1 coordinates. No message has been sent yet. */
function scenario(protocol: Protocol, size: Size): Scenario {
  const pools = new Pools();
  const nonces = protocol === 'pooled' ? { nonces: pools.portOf } : {};
  const net = realNet('ed25519', (size + 1) / 2, size, nonces);
  if (protocol === 'pooled') pools.issue(net, COORDINATOR, 3);
  const all = Array.from({ length: size }, (_, i) => peer(i + 1));
  return { net, pools, all, signed: net.proposal(COORDINATOR, message) };
}

function run({ net, signed }: Scenario): void {
  net.beginAll(signed, message, 0);
  net.run();
}

/** Asserts that every honest party has the signature, and that only `liar`, if given, is blamed. */
function expectSound({ net, all, signed }: Scenario, liar?: PeerId): void {
  for (const one of all) if (one !== liar) net.completion(one, signed.sid);
  const named = all
    .filter((one) => one !== liar)
    .flatMap((one) => [...net.machine(one, signed.sid).state.culprits.keys()]);
  expect([...new Set(named)]).toEqual(liar === undefined ? [] : [liar]);
}

const isPackage = (m: Decoded): m is PackageMessage => m.kind === 'package' || m.kind === 'pooled';

/** Strips the version and session id from a message. */
const bare = <M extends SigningMessage>({ v: _v, sid: _sid, ...body }: M) => body;

/** Returns the package with a modified list of commitments. */
function repack(m: PackageMessage, change: <T>(list: readonly T[]) => readonly T[]): MessageBody {
  return m.kind === 'pooled'
    ? { ...bare(m), pairs: change(m.pairs) }
    : { ...bare(m), commitments: change(m.commitments) };
}

/** Rewrites one party's messages. Returning `undefined` leaves a message unchanged. */
const lies =
  (
    net: Net,
    liar: PeerId,
    change: (m: Decoded, to: PeerId) => readonly MessageBody[] | undefined,
  ): Wire =>
  ({ from, to, sid, envelope, message: m }) => {
    const bodies = from === liar ? change(m, to) : undefined;
    return bodies === undefined
      ? [{ envelope, delayMs: 1 }]
      : bodies.map((body, i) => ({ envelope: net.seal(from, sid, body), delayMs: 1 + i }));
  };

const tryPackage = (one: Scenario, change: (m: PackageMessage) => readonly MessageBody[]): void => {
  one.net.wire = lies(one.net, COORDINATOR, (m) => (isPackage(m) ? change(m) : undefined));
  run(one);
  expectSound(one, COORDINATOR);
};

attack('threshold', SIGNING, (protocol, size) => {
  tryPackage(scenario(protocol, size), (m) => [repack(m, (list) => list.slice(1))]);
  tryPackage(scenario(protocol, size), (m) => [
    repack(m, (list) => [...list, ...list.slice(0, 1)]),
  ]);
});

attack('identifiers', SIGNING, (protocol, size) => {
  tryPackage(scenario(protocol, size), (m) => [
    repack(m, (list) => [...list.slice(0, -1), ...list.slice(0, 1)]),
  ]);
  tryPackage(scenario(protocol, size), (m) => [repack(m, (list) => [...list].reverse())]);
  const one = scenario(protocol, size);
  const { net, signed, all } = one;
  net.beginAll(signed, message, 0);
  net.at(0, () => {
    const base = { v: 1, sid: signed.sid, boot: 1 };
    for (const evil of ['__proto__', 'constructor', 0, -1, 2 ** 60, null]) {
      const share = { ...base, kind: 'share', attempt: evil, share: new Uint8Array(32) };
      const pair = { holder: evil, boot: 1, seq: 1, hiding: evil, binding: evil };
      for (const body of [share, { ...base, kind: 'pooled', counter: evil, pairs: [pair] }]) {
        const envelope = signerOf(peer(2)).seal(signingDomain(CLUSTER), encode(body));
        for (const to of all) if (to !== peer(2)) net.inject(peer(2), to, signed.sid, envelope);
      }
    }
  });
  net.run();
  expectSound(one);
  expect(Object.hasOwn(Object.prototype, 'polluted')).toBe(false);
});

attack('twoTales', SIGNING, (protocol, size) => {
  const one = scenario(protocol, size);
  const { net } = one;
  // Send two packages for one attempt. Drop the result, which would end the session too early.
  net.wire = lies(net, COORDINATOR, (m) => {
    if (m.kind === 'result') return [];
    return isPackage(m)
      ? [repack(m, (list) => list), repack(m, (list) => list.slice(1))]
      : undefined;
  });
  run(one);
  expectSound(one, COORDINATOR);
});

attack('malformed', SIGNING, (protocol, size) => {
  for (const hiding of BAD_POINTS) {
    const one = scenario(protocol, size);
    if (protocol === 'pooled') {
      tryPackage(one, (m) => [
        repack(m, (list) => list.map((pair, i) => (i === 0 ? { ...pair, hiding } : pair))),
      ]);
      continue;
    }
    one.net.wire = lies(one.net, peer(2), (m) =>
      m.kind === 'commitment' ? [{ ...bare(m), hiding }] : undefined,
    );
    run(one);
    expectSound(one, peer(2));
  }
  for (const share of BAD_SCALARS) tryShare(scenario(protocol, size), () => share);
});

/** Makes the first signer other than the coordinator send a modified share. */
function tryShare(one: Scenario, change: (share: Uint8Array) => Uint8Array): void {
  const { net } = one;
  let liar: PeerId | undefined;
  net.wire = ({ from, sid, envelope, message: m }) => {
    if (m.kind !== 'share' || from === COORDINATOR) return [{ envelope, delayMs: 1 }];
    liar ??= from;
    if (from !== liar) return [{ envelope, delayMs: 1 }];
    return [{ envelope: net.seal(from, sid, { ...bare(m), share: change(m.share) }), delayMs: 1 }];
  };
  run(one);
  if (liar === undefined) throw new Error('nobody signed');
  expectSound(one, liar);
  for (const peerId of one.all) {
    if (peerId === liar) continue;
    expect(net.completion(peerId, one.signed.sid).result.signers).not.toContain(liar);
  }
}

attack('wrongShare', SIGNING, (protocol, size) => {
  tryShare(scenario(protocol, size), (share) => share.with(0, share[0]! ^ 1));
});

/** Groups the shares on the wire by the nonce commitment that they were requested for. */
function sharesByPoint(net: Net, packages: ReadonlyMap<string, PackageMessage>) {
  const found = new Map<string, Set<string>>();
  for (const { from, sid, envelope } of net.sent) {
    const m = net.decode(sid, envelope);
    const signingPackage = m.kind === 'share' ? packages.get(toHex(m.attempt)) : undefined;
    if (m.kind !== 'share' || signingPackage === undefined) continue;
    const own =
      signingPackage.kind === 'pooled'
        ? signingPackage.pairs.find(({ holder }) => holder === from)
        : signingPackage.commitments
            .map((inner) => net.open(sid, inner))
            .find(({ author }) => author === from)?.message;
    if (own === undefined || !('hiding' in own)) throw new Error('a share without commitment');
    const at = toHex(own.hiding);
    found.set(at, (found.get(at) ?? new Set()).add(toHex(m.share)));
  }
  return found;
}

attack('ros', SIGNING, (protocol, size) => {
  // Run many concurrent sessions that all reuse the first session's commitments.
  const one = scenario(protocol, size);
  const { net, all } = one;
  const sessions = Array.from({ length: 6 }, (_, i) =>
    net.proposal(COORDINATOR, message, { salt: i + 1, fresh: true }),
  );
  let first: PackageMessage | undefined;
  const lying = lies(net, COORDINATOR, (m) => {
    if (!isPackage(m)) return undefined;
    first ??= m;
    if (m.sid === first.sid) return undefined;
    if (m.kind === 'pooled' && first.kind === 'pooled') return [{ ...bare(m), pairs: first.pairs }];
    if (m.kind === 'package' && first.kind === 'package') {
      return [{ ...bare(m), commitments: first.commitments }];
    }
    return undefined;
  });
  const packages = new Map<string, PackageMessage>();
  net.wire = (sent) => {
    const copies = lying(sent);
    for (const { envelope } of copies) {
      const m = net.decode(sent.sid, envelope);
      if (!isPackage(m)) continue;
      packages.set(packageId({ ...net.open(sent.sid, envelope), message: m }), m);
    }
    return copies;
  };
  for (const signed of sessions) net.beginAll(signed, message, 0);
  net.run();
  const uses = sharesByPoint(net, packages);
  expect(uses.size).toBeGreaterThan(0);
  for (const shares of uses.values()) expect(shares.size).toBe(1);
  for (const { sid } of sessions) {
    for (const peerId of all) {
      if (peerId === COORDINATOR) continue;
      net.completion(peerId, sid);
      for (const named of net.machine(peerId, sid).state.culprits.keys()) {
        expect(named).toBe(COORDINATOR);
      }
    }
  }
});

attack('swapped', SIGNING, (protocol, size) => {
  const outsider = peer(9);
  const one = scenario(protocol, size);
  const { net, signed, all } = one;
  const foreign = (m: PackageMessage): MessageBody => {
    if (m.kind === 'pooled') {
      const pairs = m.pairs.map((pair, i) => (i > 0 ? { ...pair, holder: outsider } : pair));
      return { ...bare(m), pairs };
    }
    const list = m.commitments.map((envelope, i) => {
      const inner = net.open(signed.sid, envelope).message as MessageOf<'commitment'>;
      return i > 0 ? net.seal(outsider, signed.sid, bare(inner)) : envelope;
    });
    return { ...bare(m), commitments: list };
  };
  tryPackage(one, (m) => [foreign(m)]);
  for (const peerId of all.slice(1)) {
    expect(net.completion(peerId, signed.sid).result.signers).not.toContain(outsider);
  }
  const other = scenario(protocol, size);
  other.net.begin(peer(2), other.signed, utf8Bytes('another message'));
  expect(() => other.net.run()).toThrow(expect.objectContaining({ code: 'BAD_MESSAGE' }));
});

attack('purpose', SIGNING, (protocol, size) => {
  const { net } = scenario(protocol, size);
  net.begin(peer(2), net.proposal(COORDINATOR, message, { purpose: 'payments' }), message);
  expect(() => net.run()).toThrow(expect.objectContaining({ code: 'BAD_MESSAGE' }));
});

attack('replay', SIGNING, (protocol, size) => {
  const one = scenario(protocol, size);
  const { net, all } = one;
  run(one);
  expectSound(one);
  const before = net.sent.slice();
  const again: Scenario = {
    ...one,
    signed: net.proposal(COORDINATOR, message, { salt: 1, fresh: true }),
  };
  const replay = (): void => {
    for (const { from, envelope } of before) {
      for (const to of all) if (to !== from) net.inject(from, to, again.signed.sid, envelope);
    }
  };
  net.beginAll(again.signed, message, 0);
  net.at(0, replay);
  net.run();
  expectSound(again);
  for (const peerId of all) {
    const { ignored } = net.machine(peerId, again.signed.sid);
    expect(ignored.some(({ reason }) => reason.includes('belongs to a different session'))).toBe(
      true,
    );
  }
  // Replay the messages after the session has ended.
  const ends = all.map((peerId) => net.outcomes(peerId, one.signed.sid).length);
  for (const { from, to, sid, envelope } of before) net.inject(from, to, sid, envelope);
  net.run();
  expect(all.map((peerId) => net.outcomes(peerId, one.signed.sid).length)).toEqual(ends);
  expectSound(one);
});

attack('hashing', SIGNING, (protocol, size) => {
  const one = scenario(protocol, size);
  const { net, signed, all } = one;
  const elsewhere = [
    keygenDomain(CLUSTER, 'refusal'),
    signingDomain('ab'.repeat(32) as typeof CLUSTER),
    signingDomain(CLUSTER).slice(0, -1),
  ];
  const refuse = encode({ v: 1, sid: signed.sid, kind: 'refuse', code: 'REFUSED_BY_POLICY' });
  net.beginAll(signed, message, 0);
  net.at(0, () => {
    for (const domain of elsewhere) {
      // Make it look as if all other holders had refused.
      for (const from of all.slice(1)) {
        const envelope = signerOf(from).seal(domain, refuse);
        for (const to of all) if (to !== from) net.inject(from, to, signed.sid, envelope);
      }
    }
  });
  net.run();
  expectSound(one);
  expect(net.machine(COORDINATOR, signed.sid).ignored.length).toBeGreaterThan(0);
});

attack('output', SIGNING, (protocol, size) => {
  const one = scenario(protocol, size);
  const { net, signed, all } = one;
  const { key } = net.dealt;
  const { messageHash, requestId } = net.startOf(COORDINATOR, signed, message).items[0]!;
  const body = { v: 1 as const, requestId, clusterId: CLUSTER, keyId: key.keyId, messageHash };
  const rest = { suite: key.suite, purpose: key.purpose, groupKey: key.groupKey };
  const signers = all.slice(0, key.threshold);
  const signature = new Uint8Array(64).fill(7);
  const record = signResult(
    { ...body, ...rest, sid: signed.sid, signature, signers },
    signerOf(peer(2)),
  );
  net.beginAll(signed, message, 0);
  net.at(0, () => {
    const envelope = packResults([record])[0]!;
    for (const to of all) {
      if (to === peer(2)) continue;
      net.inject(peer(2), to, signed.sid, envelope);
      expect(net.outcomes(to, signed.sid)).toEqual([]);
      expect(net.machine(to, signed.sid).ignored.at(-1)?.reason).toContain('verification failed');
    }
  });
  net.run();
  expectSound(one);
});
