/**
 * Tests a faulty holder that keeps starting attempts to collect leases but never finishes one. It
 * must delay the honest holders only briefly (S3, S4).
 */
import { expect, it } from 'vitest';
import type { PeerId, SessionId } from '../../../../src/base/brands.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { SIGNING_TIMING } from '../../../../src/mpc/protocols/sign/machine/timing.ts';
import { Net, peer } from './net.ts';
import { Pools } from './pools.ts';

/** A coordinator that requests commitments and shares but never aggregates. */
class StallingCoordinator {
  readonly #net: Net;
  readonly #self: PeerId;
  readonly #sid: SessionId;
  readonly #own = new Map<number, Uint8Array>();
  readonly #got = new Map<PeerId, { readonly counter: number; readonly envelope: Uint8Array }>();
  #counter = 0;

  constructor(net: Net, self: PeerId, sid: SessionId) {
    this.#net = net;
    this.#self = self;
    this.#sid = sid;
  }

  ask(victims: readonly PeerId[]): void {
    const [net, counter, boot] = [this.#net, ++this.#counter, 1];
    const share = net.dealt.shares.get(this.#self);
    if (share === undefined) throw new Error('no holder');
    const { hiding, binding } = net.suite.commit(share, net.node(this.#self).random).commitment;
    const slot = { driver: this.#self, boot, counter };
    const commitment = { kind: 'commitment', ...slot, holderBoot: boot, hiding, binding } as const;
    this.#own.set(counter, net.seal(this.#self, this.#sid, commitment));
    const request = net.seal(this.#self, this.#sid, { kind: 'commitRequest', boot, counter });
    for (const one of victims) net.at(1, () => net.inject(this.#self, one, this.#sid, request));
  }

  receive(from: PeerId, envelope: Uint8Array): string {
    const received = this.#net.decode(this.#sid, envelope);
    if (received.kind === 'commitment' && received.driver === this.#self) {
      this.#got.set(from, { counter: received.counter, envelope });
    }
    return received.kind;
  }

  /** Sends a holder a package built from its latest commitment. */
  pack(to: PeerId): void {
    const net = this.#net;
    const last = this.#got.get(to);
    const own = this.#own.get(last?.counter ?? 0);
    if (last === undefined || own === undefined) return;
    this.#got.delete(to);
    const indexOf = (one: PeerId): number => net.dealt.shares.get(one)?.index ?? 0;
    const isFirst = indexOf(this.#self) < indexOf(to);
    const commitments = isFirst ? [own, last.envelope] : [last.envelope, own];
    const { counter } = last;
    const body = { kind: 'package', boot: 1, counter, commitments } as const;
    const envelope = net.seal(this.#self, this.#sid, body);
    net.at(1, () => net.inject(this.#self, to, this.#sid, envelope));
  }
}

it.each([0, 1, 2, 3, 4, 5])(
  'S3, S4: two of four sign despite a dead proposer and a stalling coordinator (salt %i)',
  (salt) => {
    const net = new Net({ threshold: 2, n: 4 });
    const message = utf8Bytes(`request ${salt}`);
    const dead = peer(1);
    const signed = net.proposal(dead, message, { salt, ttlMs: 20_000 });
    net.begin(peer(2), signed, message);
    net.runUntil(() => net.node(peer(2)).sessions.has(signed.sid));
    const [faulty, ...honest] = net.machine(peer(2), signed.sid).state.session.ranked;
    if (faulty === undefined) throw new Error('nobody is ranked');
    for (const one of honest) net.begin(one, signed, message);
    const staller = new StallingCoordinator(net, faulty, signed.sid);
    net.wire = ({ from, to, envelope }) => {
      if (from === dead || to === dead) return [];
      if (to !== faulty) return [{ envelope, delayMs: 1 }];
      const kind = staller.receive(from, envelope);
      // Send an honest holder a package just as it starts to coordinate.
      if (kind === 'commitRequest') net.at(1, () => staller.pack(from));
      if (kind === 'share') net.at(2, () => staller.ask(honest));
      return [];
    };
    net.at(5, () => staller.ask(honest));
    net.runUntil(() => honest.every((one) => net.outcomes(one, signed.sid).length > 0));
    for (const one of honest) net.completion(one, signed.sid);
    expect(net.now).toBeLessThan(3_000);
  },
);

it("S3: a faulty holder's requests keep the third holder from the proposer only briefly", () => {
  const pools = new Pools();
  const net = new Net({ threshold: 2, n: 3, nonces: pools.portOf });
  const [proposer, faulty, third] = [peer(1), peer(2), peer(3)];
  pools.issue(net, proposer, 16);
  const message = utf8Bytes('request');
  const signed = net.proposal(proposer, message, { ttlMs: 20_000 });
  const staller = new StallingCoordinator(net, faulty, signed.sid);
  net.wire = ({ from, to, envelope }) => {
    if (to !== faulty) return [{ envelope, delayMs: 1 }];
    staller.receive(from, envelope);
    return [];
  };
  net.begin(proposer, signed, message);
  net.begin(third, signed, message);
  // Strike just after the proposal, and again shortly before each lease expires.
  for (const at of [1, 380, 760]) {
    net.at(at, () => staller.ask([third]));
    net.at(at + 6, () => staller.pack(third));
  }
  net.runUntil(() => net.outcomes(proposer, signed.sid).length > 0);
  net.completion(proposer, signed.sid);
  expect(net.now).toBeLessThan(1_000);
});

it('S3: a signer that declines all items but one, just in time, is soon replaced', () => {
  const net = new Net({ threshold: 2, n: 3 });
  const messages = Array.from({ length: 64 }, (_, i) => utf8Bytes(`message ${i}`));
  const signed = net.proposal(peer(1), messages);
  const faulty = peer(2);
  const passive = { ...SIGNING_TIMING, leaseMs: 1, takeoverMs: 1e6, aggregateMs: 1e6 };
  net.timing = (host) => (host === faulty ? passive : SIGNING_TIMING);
  const delayMs = 0.9 * SIGNING_TIMING.sharesMs;
  net.wire = ({ from, sid, envelope, message }) => {
    if (from !== faulty) return [{ envelope, delayMs: 5 }];
    if (message.kind !== 'share') return [{ envelope, delayMs: 1 }];
    const [first = 0, ...items] = message.items ?? messages.keys();
    if (items.length === 0) return [{ envelope, delayMs }];
    const share = message.share.slice(0, message.share.length / (items.length + 1));
    const by = 'f'.repeat(64) as SessionId;
    return [
      net.seal(faulty, sid, { kind: 'superseded', by, items }),
      net.seal(faulty, sid, { kind: 'share', attempt: message.attempt, items: [first], share }),
    ].map((lie) => ({ envelope: lie, delayMs }));
  };
  net.beginAll(signed, messages);
  net.runUntil(() => net.outcomes(peer(1), signed.sid).length > 0);
  const { state } = net.machine(peer(1), signed.sid);
  expect(state.items.every(({ result }) => result !== undefined)).toBe(true);
  expect(state.counter).toBeLessThanOrEqual(5);
});
