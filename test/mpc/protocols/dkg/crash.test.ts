/**
 * Crashes a participant at every step of the DKG. The outcome must be atomic: either one
 * certificate with no share lost, or no key at all.
 */
import { describe, expect, it } from 'vitest';
import { equalBytes } from '../../../../src/base/bytes.ts';
import {
  checkPending,
  resumeKeygen,
  stepKeygen,
} from '../../../../src/mpc/protocols/dkg/machine/index.ts';
import { openMessage, unpack } from '../../../../src/mpc/protocols/dkg/machine/messages.ts';
import { reveal, Secret } from '../../../../src/threshold/secret.ts';
import type { Suite } from '../../../../src/threshold/types.ts';
import { createRng } from '../../../sim/random.ts';
import { toyDkg } from '../../../support/toy-dkg.ts';
import { CLUSTER, expectNoKey, keyInfoOf, Network, type Node, TTL_MS } from './network.ts';

const suite = toyDkg();
const LONG = 40 * TTL_MS;

/** Checks the final state, once all parties have restarted and all messages have been delivered. */
function expectOneEnd(net: Network, what: string): 'completed' | 'none' {
  const known = net.nodes.filter(({ state }) => state !== undefined);
  for (const { outcome, pending, state } of known) {
    expect(outcome, what).toBeDefined();
    expect(pending, what).toBe(false);
    expect(state?.phase, what).toBe('over');
    // Crashes and message loss alone must never produce a culprit.
    expect(state?.culprits.size, what).toBe(0);
  }
  const certified = net.nodes.filter(({ disk }) => disk.certificate !== undefined);
  if (certified.length === 0) {
    for (const node of net.nodes) expectNoKey(node, what);
    return 'none';
  }
  const info = keyInfoOf(certified[0]!);
  for (const { disk, outcome } of net.nodes) {
    expect(outcome?.state, what).toBe('completed');
    expect(disk.refusal, what).toBeUndefined();
    expect(disk.share?.attestation.keyId, what).toBe(info.keyId);
    checkPending(suite, disk.share!.share, disk.share!.attestation);
    expect(equalBytes(disk.share!.attestation.public.groupKey, info.groupKey)).toBe(true);
  }
  return 'completed';
}

/** Crashes whichever party executes effect number `at`. */
function crashAt(net: Network, at: number, when: 'before' | 'after'): { victim?: Node } {
  const found: { victim?: Node } = {};
  net.onEffect = (node, _effect, now) => {
    if (found.victim !== undefined || net.executed !== at || now !== when) return;
    found.victim = node;
    net.down.add(node);
    net.crash(node);
  };
  return found;
}

const restart = (net: Network, node: Node): void => {
  net.down.delete(node);
  net.restart(node);
};

describe.each<[string, Suite]>([
  ['without', suite],
  ['with', { ...suite, use: 'ecdsa', name: 'ecdsa-p256' }],
])('a crash during key generation %s a commitment round (K2, K4)', (_round, suite) => {
  const clean = new Network({ threshold: 2, parties: 3, suite });
  const all: number[] = [];
  // Events change no state, so skip them. Only writes need a crash after the effect, which loses
  // the acknowledgement. For other effects, that is the same as a crash before the next one.
  const writes: number[] = [];
  clean.onEffect = (_node, { type }, when) => {
    if (when === 'before' && type !== 'event') all.push(clean.executed);
    if (when === 'before' && type === 'store') writes.push(clean.executed);
  };
  clean.start().run(TTL_MS);
  const steps = clean.executed;

  it.each([
    ['before', 'effect', 0, all],
    ['before', 'effect', 3 * TTL_MS, all],
    ['after', 'write', 0, writes],
    ['after', 'write', 3 * TTL_MS, writes],
  ] as const)(
    '%s any %s, with a restart after %i ms, leaves one certificate or none',
    (when, _, later, at) => {
      const ends = new Map<string, number>();
      for (const step of at) {
        const net = new Network({ threshold: 2, parties: 3, suite }).start();
        const crashed = crashAt(net, step, when);
        net.settle();
        if (later > 0) net.run(later);
        expect(crashed.victim, `effect ${step}`).toBeDefined();
        restart(net, crashed.victim!);
        net.run(LONG);
        const end = expectOneEnd(net, `effect ${step} ${when}, restart after ${later}`);
        ends.set(end, (ends.get(end) ?? 0) + 1);
      }
      // Both outcomes must occur, which shows that the loop crossed the commit point.
      expect(ends.get('completed')).toBeGreaterThan(0);
      expect(ends.get('none')).toBeGreaterThan(0);
    },
  );

  it('of several parties, with lost and duplicated messages, leaves one certificate or none', () => {
    const ends = new Map<string, number>();
    for (let seed = 1; seed <= 40; seed++) {
      const rng = createRng(seed * 7919);
      const lossy = { loss: seed % 3 === 0 ? 0.1 : 0, duplicates: 0.1 };
      const net = new Network({ threshold: 2, parties: 3, suite, seed, ...lossy }).start();
      const late = seed % 2 === 0 ? 0.6 : 0;
      for (let round = 0; round < 2; round++) {
        const at = net.executed + 1 + Math.floor((late + rng.next() * (1 - late)) * steps * 0.6);
        const crashed = crashAt(net, at, rng.chance(0.5) ? 'before' : 'after');
        net.settle();
        if (crashed.victim === undefined) continue;
        const second = rng.pick(net.nodes);
        net.down.add(second);
        net.crash(second);
        if (rng.chance(0.3)) net.run(2 * TTL_MS);
        restart(net, crashed.victim);
        restart(net, second);
      }
      net.onEffect = undefined;
      net.run(LONG);
      const end = expectOneEnd(net, `seed ${seed}`);
      ends.set(end, (ends.get(end) ?? 0) + 1);
    }
    expect(ends.get('completed')).toBeGreaterThan(0);
    expect(ends.get('none')).toBeGreaterThan(0);
  });

  it('of all parties after they attested still completes the key', () => {
    const net = new Network({ threshold: 2, parties: 3, suite });
    for (const node of net.nodes) {
      node.tamper = (_to, packet) => (unpack(packet).kind === 'statement' ? [] : [packet]);
    }
    net.start().settle();
    for (const node of net.nodes) {
      expect(node.disk.share).toBeDefined();
      node.tamper = undefined;
      net.crash(node);
    }
    for (const node of net.nodes) net.restart(node);
    net.run(TTL_MS);
    expect(expectOneEnd(net, 'cold start')).toBe('completed');
  });

  it('that loses the session record makes the party refuse at the next inquiry', () => {
    const net = new Network({ threshold: 2, parties: 3, suite });
    const amnesiac = net.node(3);
    net.onEffect = (node, effect) => {
      if (node !== amnesiac || effect.type !== 'store' || effect.name !== 'share') return;
      net.crash(node);
      delete node.disk.signed;
    };
    net.start();
    net.run(LONG);
    expect(amnesiac.disk.refusal).toBeDefined();
    expect(expectOneEnd(net, 'amnesia')).toBe('none');
  });
});

describe('a party that restarts', () => {
  const kindsAfter = (net: Network, node: Node): readonly string[] => {
    net.frames.length = 0;
    net.crash(node);
    net.restart(node);
    return [...new Set(net.frames.map((frame) => unpack(frame).kind))].sort();
  };

  /** Sets up a session in which party 2 has attested but receives no statement or certificate. */
  const waiting = (): { readonly net: Network; readonly node: Node } => {
    const net = new Network({ threshold: 2, parties: 3, suite });
    for (const other of [1, 3]) {
      net.node(other).tamper = (_to, packet) =>
        ['statement', 'certificate'].includes(unpack(packet).kind) ? [] : [packet];
    }
    net.start().settle();
    return { net, node: net.node(2) };
  };

  it('before attesting stores and sends a refusal and never rejoins', () => {
    const net = new Network({ threshold: 2, parties: 3, suite }).start();
    const node = net.node(2);
    net.run(TTL_MS, () => node.state?.phase !== 'accepting');
    expect(node.disk.share).toBeUndefined();
    for (const other of [1, 3]) net.crash(net.node(other));
    expect(kindsAfter(net, node)).toEqual(['refusal']);
    expect(node.outcome).toMatchObject({ state: 'failed', culprits: [] });
    expect(kindsAfter(net, node), 'again after the next restart').toEqual(['refusal']);
  });

  it('after attesting resends the same statement with an inquiry and never refuses', () => {
    const { net, node } = waiting();
    const before = node.state!.statements.get(2)!.bytes;
    for (const other of [1, 3]) net.crash(net.node(other));
    expect(kindsAfter(net, node)).toEqual(['inquiry', 'statement']);
    expect(node.state!.statements.get(2)!.bytes).toEqual(before);
    net.input(node, { type: 'cancel', by: node.peerId, reason: 'withdrawn' });
    expect(node.disk.refusal).toBeUndefined();
    expect(node.disk.share).toBeDefined();
    expect(node.pending).toBe(true);
  });

  it('after attesting sends an inquiry only to the party that reconnects', () => {
    const { net, node } = waiting();
    const { peerId } = net.node(3);
    const { effects } = stepKeygen(node.state!, { type: 'connected', peer: peerId }, node.deps);
    const requested = effects.map((effect) =>
      effect.type === 'send' ? [unpack(effect.envelope).kind, effect.to] : effect,
    );
    expect(requested).toEqual([
      ['statement', [peerId]],
      ['inquiry', [peerId]],
    ]);
  });

  it("K4: after another party's refusal forwards it and keeps its own attested share", () => {
    const net = new Network({ threshold: 2, parties: 3, suite });
    net.node(3).broken.add('share');
    net.start().run(TTL_MS);
    const node = net.node(1);
    expect(kindsAfter(net, node)).toEqual(['refusal']);
    // A refusal of its own would contradict the statement that it may have sent.
    for (const frame of net.frames) {
      const { author } = openMessage(CLUSTER, node.deps.open, 'refusal', unpack(frame).body);
      expect(author).toBe(net.node(3).peerId);
    }
    expect(node.disk.share).toBeDefined();
    expect(node.outcome?.state).toBe('failed');
    expect(node.pending).toBe(false);
  });

  it('with a certificate completes and answers inquiries with the certificate', () => {
    const net = new Network({ threshold: 2, parties: 3, suite }).start().run(TTL_MS);
    const node = net.node(1);
    expect(kindsAfter(net, node)).toEqual([]);
    expect(keyInfoOf(node).keyId).toBe(keyInfoOf(net.node(2)).keyId);
    net.crash(net.node(2));
    delete net.node(2).disk.certificate;
    net.restart(net.node(2));
    net.run();
    expect(net.node(2).disk.certificate).toBeDefined();
  });

  it('rejects an invalid certificate on its own disk', () => {
    const net = new Network({ threshold: 2, parties: 3, suite }).start().run(TTL_MS);
    const { disk, deps } = net.node(1);
    const certificate = disk.certificate!.with(200, disk.certificate![200]! ^ 1);
    expect(() => resumeKeygen({ signed: net.signed, certificate }, deps)).toThrow();
  });

  it('reports its stored share as corrupt if it does not match the attestation (K1)', () => {
    const net = new Network({ threshold: 2, parties: 3, suite }).start().run(TTL_MS);
    const { share, attestation } = net.node(1).disk.share!;
    const bytes = reveal(share.signingShare);
    const signingShare = new Secret(bytes.with(31, bytes[31]! ^ 1));
    expect(() => checkPending(suite, { ...share, signingShare }, attestation)).toThrow(
      expect.objectContaining({ code: 'SHARE_CORRUPT' }),
    );
    expect(() => checkPending(suite, { ...share, index: 2 }, attestation)).toThrow();
  });
});
