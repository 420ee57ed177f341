/** When a participant that has attested may stop waiting for a silent holder. */
import { expect, it } from 'vitest';
import { unpack } from '../../../../src/mpc/protocols/dkg/machine/messages.ts';
import { toyDkg } from '../../../support/toy-dkg.ts';
import { signPacket } from './alter-messages.ts';
import { keyInfoOf, Network, type Node, TTL_MS } from './network.ts';

const LONG = 20 * TTL_MS;

/** Holder 3 obtains the certificate and crashes. Only holder 2 may get its statement. */
function stuck({ reachesSecond = false } = {}) {
  const net = new Network({ threshold: 2, parties: 3, suite: toyDkg() });
  const [a, b, silent] = net.nodes as [Node, Node, Node];
  silent.tamper = (to, packet) => {
    const isLast = ['statement', 'certificate'].includes(unpack(packet).kind);
    return isLast && !(reachesSecond && to === b.peerId) ? [] : [packet];
  };
  b.tamper = (_to, packet) => (unpack(packet).kind === 'certificate' ? [] : [packet]);
  net.start().settle();
  net.crash(silent);
  b.tamper = undefined;
  const remove = (node: Node): void => net.input(node, { type: 'removed', peers: [silent.peerId] });
  return { net, a, b, silent, remove };
}

function expectAbandoned(...nodes: readonly Node[]): void {
  for (const { pending, state, disk } of nodes) {
    expect([pending, state?.phase]).toEqual([false, 'over']);
    expect(disk.refusal).toBeDefined();
    expect(disk.share).toBeDefined();
  }
}

it('waits for a silent member, which may have the certificate', () => {
  const { net, a, b, silent } = stuck();
  net.run(LONG);
  expect([a.pending, b.pending]).toEqual([true, true]);
  silent.tamper = undefined;
  net.restart(silent);
  net.run(LONG);
  for (const node of [a, b]) expect(node.disk.refusal).toBeUndefined();
  expect(keyInfoOf(a)).toEqual(keyInfoOf(silent));
});

it('K4: abandons after the removal, keeps the share across a restart, and accepts a late certificate', () => {
  const { net, a, b, silent, remove } = stuck();
  net.run(LONG);
  remove(a);
  net.run(5_000);
  expectAbandoned(a, b);
  net.crash(a);
  net.restart(a);
  expectAbandoned(a);
  net.input(a, { type: 'certificate', certificate: silent.disk.certificate! });
  expect(keyInfoOf(a).keyId).toBe(a.disk.share?.attestation.keyId);
});

it('waits after the removal for a remaining holder, which may have the certificate', () => {
  const { net, a, b, remove } = stuck({ reachesSecond: true });
  net.crash(b);
  remove(a);
  net.run(LONG);
  expect(a.pending).toBe(true);
  net.restart(b);
  net.run(LONG);
  expect(a.disk.refusal).toBeUndefined();
  expect(keyInfoOf(a)).toEqual(keyInfoOf(b));
});

it('keeps waiting if the removal is undone', () => {
  const { net, a, remove } = stuck();
  remove(a);
  net.input(a, { type: 'removed', peers: [] });
  net.run(LONG);
  expect(a.pending).toBe(true);
});

it("abandons on all holders at one operator's request, once the refusal is on disk", () => {
  const { net, a, b } = stuck();
  net.run(LONG);
  a.broken.add('refusal');
  net.input(a, { type: 'abandon', reason: 'canceled' });
  net.run(LONG);
  expect([a.pending, b.pending]).toEqual([true, true]);
  a.broken.clear();
  net.input(a, { type: 'abandon', reason: 'canceled' });
  net.settle();
  expectAbandoned(a, b);
});

it('abandons on a holder that cannot store the refusal of another', () => {
  const { net, a, b, remove } = stuck();
  net.run(LONG);
  // As with an exhausted quota, which applies to every refusal except a holder's own abandonment.
  net.onEffect = (node, effect) => {
    if (node !== b || effect.type !== 'store' || effect.name !== 'refusal') return;
    if (effect.abandons) b.broken.clear();
    else b.broken.add('refusal');
  };
  remove(a);
  net.run(LONG);
  remove(b);
  net.run(LONG);
  expectAbandoned(a, b);
});

it("does not let a member's refusal evade the quota of refusals", () => {
  const { net, a, silent } = stuck();
  const writes: boolean[] = [];
  net.onEffect = (_node, effect) => {
    if (effect.type === 'store' && effect.name === 'refusal') writes.push(effect.abandons);
  };
  a.broken.add('refusal');
  const payload = { v: 1, sid: net.signed.sid, reason: 'restarted', complaint: null } as const;
  net.run(LONG);
  net.send(silent.peerId, a.peerId, signPacket(silent, 'refusal', payload));
  net.run(LONG);
  expect(new Set(writes)).toEqual(new Set([false]));
});
