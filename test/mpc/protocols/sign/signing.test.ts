/**
 * Tests the signing state machine without faults. Every node must complete with the same valid
 * signature.
 */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { hashRequest } from '../../../../src/mpc/policy/request.ts';
import { rankHolders } from '../../../../src/mpc/protocols/sign/machine/rank.ts';
import { openResult, verifyResult } from '../../../../src/mpc/protocols/sign/machine/result.ts';
import { requestIdsOf } from '../../../../src/mpc/request-id.ts';
import { CLUSTER, Net, peer, toyOpen } from './net.ts';

const message = utf8Bytes('a message');

describe('a signing session', () => {
  it.each([
    [2, 2],
    [2, 3],
    [3, 5],
    [4, 7],
    [7, 10],
    [16, 16],
  ])('completes on every holder with the same signature, %d of %d (S1)', (t, n) => {
    const net = new Net({ threshold: t, n });
    const signed = net.proposal(peer(1), message);
    net.beginAll(signed, message);
    net.run();
    const signatures = new Set<string>();
    for (let i = 1; i <= n; i++) {
      const { outcomes, state } = net.machine(peer(i), signed.sid);
      expect(outcomes.map((o) => o.state)).toEqual(['completed']);
      expect(state.timers.size).toBe(0);
      const outcome = net.completion(peer(i), signed.sid);
      expect(outcome.attempts).toBe(1);
      expect(outcome.culprits).toEqual([]);
      expect(outcome.result.signers).toHaveLength(t);
      expect(net.suite.verify(net.dealt.key.groupKey, message, outcome.result.signature)).toBe(
        true,
      );
      signatures.add(Buffer.from(outcome.result.signature).toString('hex'));
      const opened = openResult(outcome.record, CLUSTER, toyOpen);
      const { key } = net.dealt;
      expect(
        verifyResult(opened, { ...hashRequest(key, { message }, CLUSTER), suite: net.suite })
          .verified,
      ).toBe(true);
    }
    expect(signatures.size).toBe(1);
    expect(net.toy.violations).toEqual([]);
    expect(net.toy.liveNonces()).toBe(0);
  });

  it('completes with signers 1, 3 and 5 of a 3-of-5 key, using their DKG identifiers', () => {
    const net = new Net({ threshold: 3, n: 5 });
    net.kill(peer(2));
    net.kill(peer(4));
    const signed = net.proposal(peer(1), message);
    net.beginAll(signed, message);
    net.run();
    const outcome = net.completion(peer(5), signed.sid);
    expect(outcome.result.signers).toEqual([peer(1), peer(3), peer(5)]);
  });

  it('completes with every set of t holders', () => {
    for (let mask = 0; mask < 32; mask++) {
      const alive = [1, 2, 3, 4, 5].filter((i) => mask & (1 << (i - 1)));
      if (alive.length !== 3) continue;
      const net = new Net({ threshold: 3, n: 5 });
      for (const i of [1, 2, 3, 4, 5]) if (!alive.includes(i)) net.kill(peer(i));
      const proposer = peer(alive[0] ?? 0);
      const signed = net.proposal(proposer, message);
      net.beginAll(signed, message);
      net.run();
      const outcome = net.completion(proposer, signed.sid);
      expect(outcome.result.signers).toEqual(alive.map(peer));
    }
  });

  it('can be coordinated by a proposer without a share, and a holder signs the result', () => {
    const net = new Net({ threshold: 2, n: 3 });
    const proposer = peer(9);
    const signed = net.proposal(proposer, message);
    net.beginAll(signed, message);
    net.run();
    const outcome = net.completion(proposer, signed.sid);
    const opened = openResult(outcome.record, CLUSTER, toyOpen);
    expect([peer(1), peer(2), peer(3)]).toContain(opened.author);
    expect(net.sent.some(({ from }) => from === proposer)).toBe(true);
  });

  it('takes two round trips and a broadcast, without any timeout', () => {
    const net = new Net({ threshold: 3, n: 5 });
    const signed = net.proposal(peer(1), message);
    net.beginAll(signed, message, 0);
    net.runUntil(() => net.outcomes(peer(1), signed.sid).length > 0);
    // The request, commitment, package and share take 1 ms each.
    expect(net.now).toBe(4);
  });

  it('waits for slow commitments without wasting an attempt', () => {
    const net = new Net({ threshold: 3, n: 3 });
    net.wire = ({ envelope, message: { kind } }) => [
      { envelope, delayMs: kind === 'commitment' ? 250 : 1 },
    ];
    const signed = net.proposal(peer(2), message);
    net.beginAll(signed, message);
    net.run();
    expect(net.completion(peer(2), signed.sid).attempts).toBe(1);
  });

  it('does not mutate the state that is passed to a step', () => {
    const net = new Net({ threshold: 2, n: 3 });
    const signed = net.proposal(peer(1), message);
    net.beginAll(signed, message);
    const seen: { before: unknown; text: string }[] = [];
    const show = (state: unknown): string =>
      JSON.stringify(state, (_, value) =>
        value instanceof Map || value instanceof Set
          ? [...value]
          : typeof value === 'bigint'
            ? String(value)
            : value,
      );
    net.beforeStep = (n, peerId) => {
      const before = n.node(peerId).sessions.get(signed.sid)?.state;
      if (before !== undefined) seen.push({ before, text: show(before) });
    };
    net.run();
    expect(seen.length).toBeGreaterThan(10);
    for (const { before, text } of seen) expect(show(before)).toBe(text);
  });

  it('ranks all holders except the proposer, in an order that depends on the request', () => {
    const holders = [1, 2, 3, 4, 5].map(peer);
    const net = new Net({ threshold: 3, n: 5 });
    const orders = new Set<string>();
    for (let i = 0; i < 20; i++) {
      const requestId = requestIdsOf(net.proposal(peer(1), utf8Bytes(`message ${i}`)).proposal)[0]!;
      const order = rankHolders(requestId, peer(1), holders);
      expect([...order].sort()).toEqual(holders.slice(1).sort());
      expect(rankHolders(requestId, peer(1), [...holders].reverse())).toEqual(order);
      orders.add(order.join());
    }
    expect(orders.size).toBeGreaterThan(5);
  });
});

describe('proposal binding (S2)', () => {
  const net = new Net({ threshold: 2, n: 3 });
  const open = (extra: object, text = message) => {
    const signed = net.proposal(peer(1), message, extra);
    return () => net.begin(peer(2), signed, text);
  };

  it.each([
    ['another message', {}, utf8Bytes('another message')],
    ['another purpose', { purpose: 'payments' }, message],
    ['another threshold', { threshold: 3 }, message],
    ['another suite', { suite: 'secp256k1-tr' }, message],
    ['another key', { keyId: 'a'.repeat(64) }, message],
    ['another epoch of the key', { keyEpoch: 1 }, message],
  ])('rejects %s', (_, extra, text) => {
    open(extra, text)();
    expect(() => net.run()).toThrowError(expect.objectContaining({ code: 'BAD_MESSAGE' }));
  });

  it('rejects an oversized message and suggests signing a digest', () => {
    const big = new Uint8Array(1_048_577);
    const signed = net.proposal(peer(1), big);
    net.begin(peer(2), signed, big);
    expect(() => net.run()).toThrowError(expect.objectContaining({ code: 'TOO_LARGE' }));
  });

  it("rejects another party's share, and a node that is neither holder nor proposer", () => {
    const signed = net.proposal(peer(1), message);
    const share = net.dealt.shares.get(peer(3));
    net.begin(peer(2), signed, message, 0, share === undefined ? {} : { share });
    expect(() => net.run()).toThrowError(expect.objectContaining({ code: 'BAD_MESSAGE' }));
    net.begin(peer(9), signed, message);
    expect(() => net.run()).toThrowError(expect.objectContaining({ code: 'BAD_MESSAGE' }));
  });
});
