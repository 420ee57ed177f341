/**
 * Crashes a participant at every step of a refresh and a reshare. All parties must end up in the
 * same epoch.
 */
import { describe, expect, it } from 'vitest';
import { equalBytes } from '../../../../../src/base/bytes.ts';
import { checkPending } from '../../../../../src/mpc/protocols/dkg/machine/index.ts';
import { expectNoKey, keyInfoOf, type Network, type Node, TTL_MS } from '../network.ts';
import { makeKey, type ReshareOptions, reshareNetwork, suite } from './support.ts';

const held = makeKey(2, 3);
const LONG = 40 * TTL_MS;

/** Checks the final state, once all parties have restarted and all messages have been delivered. */
function expectOneEpoch(net: Network, what: string): 'old' | 'new' {
  const participating = net.nodes.filter(({ deps }) =>
    deps.dealing!.participants.includes(deps.self),
  );
  for (const { state, outcome, pending } of participating) {
    if (state === undefined) continue;
    expect(outcome, what).toBeDefined();
    expect(pending, what).toBe(false);
    expect(state.culprits.size, what).toBe(0);
  }
  const certified = participating.filter(({ disk }) => disk.certificate !== undefined);
  if (certified.length === 0) {
    for (const node of participating) expectNoKey(node, what);
    return 'old';
  }
  expect(certified, what).toHaveLength(participating.length);
  const info = keyInfoOf(certified[0]!);
  for (const [i, node] of participating.entries()) {
    expect(equalBytes(keyInfoOf(node).groupKey, info.groupKey), what).toBe(true);
    expect(node.disk.refusal, what).toBeUndefined();
    if (i >= info.parties.length) continue;
    const peer = info.parties[i]!.peerId;
    const { share } = net.nodes.find(({ peerId }) => peerId === peer)!.disk;
    checkPending(suite, share!.share, share!.attestation);
  }
  return 'new';
}

const restart = (net: Network, node: Node): void => {
  net.down.delete(node);
  net.restart(node);
};

describe.each([
  ['refresh', { threshold: 2, parties: [0, 1, 2] }],
  ['reshare to others', { threshold: 2, parties: [2, 3, 4] }],
] as const satisfies readonly (readonly [string, ReshareOptions])[])(
  'a crash during a %s',
  (_name, target) => {
    const steps: number[] = [];
    const clean = reshareNetwork(held, target);
    clean.onEffect = (_node, { type }, when) => {
      if (when === 'before' && type !== 'event') steps.push(clean.executed);
    };
    clean.start().run(TTL_MS);

    it.each([
      ['before', 0],
      ['before', 3 * TTL_MS],
      ['after', 0],
      ['after', 3 * TTL_MS],
    ] as const)(
      'K2, K4: %s any effect, with a restart after %i ms, leaves all parties in one epoch',
      (when, later) => {
        const ends = new Map<string, number>();
        for (const step of steps) {
          const net = reshareNetwork(held, target);
          let victim: Node | undefined;
          net.onEffect = (node, _effect, now) => {
            if (victim !== undefined || net.executed !== step || now !== when) return;
            victim = node;
            net.down.add(node);
            net.crash(node);
          };
          net.start().settle();
          if (later > 0) net.run(later);
          expect(victim, `effect ${step}`).toBeDefined();
          restart(net, victim!);
          net.run(LONG);
          const end = expectOneEpoch(net, `effect ${step} ${when}, restart after ${later}`);
          ends.set(end, (ends.get(end) ?? 0) + 1);
        }
        // Both outcomes must occur, which shows that the loop crossed the commit point.
        expect(ends.get('new')).toBeGreaterThan(0);
        expect(ends.get('old')).toBeGreaterThan(0);
      },
    );
  },
);
