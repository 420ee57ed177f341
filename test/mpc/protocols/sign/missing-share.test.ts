/** Tests the signing state machine of a holder whose share is repaired during the session. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../../src/base/brands.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { SignedProposal, SignProposal } from '../../../../src/mpc/types.ts';
import { Net, peer } from './net.ts';

const message = utf8Bytes('ask first');
const ALL = [1, 2, 3, 4, 5].map(peer);

/** Starts a session proposed by peer 1. The holders in `waiting` start without their share. */
function session(waiting: readonly PeerId[], ttlMs = 60_000) {
  const net = new Net({ threshold: 3, n: 5 });
  const signed = net.proposal(peer(1), message, { ttlMs });
  const { startOf } = net;
  net.startOf = function withheld(
    peerId: PeerId,
    proposal: SignedProposal<SignProposal>,
    bytes: Uint8Array,
  ) {
    const { share, ...start } = startOf.call(net, peerId, proposal, bytes);
    return waiting.includes(peerId) || share === undefined ? start : { ...start, share };
  };
  net.beginAll(signed, message, 0);
  const repair = (who: PeerId, atMs: number) =>
    net.at(atMs, () => {
      const share = net.dealt.shares.get(who);
      if (share !== undefined) net.input(who, signed.sid, { type: 'shareRestored', share });
    });
  return { net, sid: signed.sid, repair };
}

describe('holders without a share', () => {
  it('never commit, sign or coordinate, whatever a coordinator requests', () => {
    const { net, sid } = session([2, 3, 4, 5].map(peer));
    net.run(20_000);
    for (const one of ALL) expect(net.outcomes(one, sid)).toEqual([]);
    for (const one of [2, 3, 4, 5].map(peer)) {
      const { state } = net.machine(one, sid);
      expect([state.counter, state.coordination]).toEqual([0, undefined]);
    }
    const senders = new Set(
      net.sent.filter(({ from }) => from !== peer(1)).map(({ from }) => from),
    );
    expect([...senders]).toEqual([]);
    expect(net.blamed()).toEqual([]);
  });

  it('sign as soon as the last required share is repaired', () => {
    const { net, sid, repair } = session([2, 3, 4, 5].map(peer));
    repair(peer(4), 5_000);
    repair(peer(2), 9_000);
    net.runUntil(() => net.outcomes(peer(1), sid).length > 0);
    expect(net.completion(peer(1), sid).result.signers).toEqual([1, 2, 4].map(peer));
    expect(net.now).toBeLessThan(9_050);
    net.run();
    // The remaining holders complete with the signature without ever getting a share.
    for (const one of ALL) expect(net.outcomes(one, sid).at(-1)?.state).toBe('completed');
    expect(net.toy.liveNonces()).toBe(0);
  });

  it('refuse with a reason, and enough refusals end the session at once (S4)', () => {
    const { net, sid } = session([2, 3, 4, 5].map(peer));
    for (const [i, who] of [2, 3, 4].map(peer).entries()) {
      const reason = `not today ${i}`;
      const refusal = { code: 'REFUSED_BY_POLICY', rule: 'program', reason } as const;
      net.at(1_000, () => net.input(who, sid, { type: 'withdraw', ...refusal }));
    }
    net.run(1_100);
    const [outcome] = net.outcomes(peer(1), sid);
    expect(outcome).toMatchObject({
      state: 'failed',
      culprits: [],
      error: {
        code: 'REFUSED_BY_POLICY',
        details: {
          rule: 'program',
          refused: [2, 3, 4].map((n, i) => ({
            peerId: peer(n),
            code: 'REFUSED_BY_POLICY',
            rule: 'program',
            reason: `not today ${i}`,
          })),
        },
      },
    });
    expect(outcome?.state === 'failed' && outcome.error.why).toContain('not today 1');
  });

  it('S1: expire at the deadline, after which a repair does nothing and leaves no nonce', () => {
    const { net, sid, repair } = session([2, 3, 4, 5].map(peer), 3_000);
    repair(peer(2), 4_000);
    repair(peer(3), 4_000);
    net.run(10_000);
    for (const one of ALL) {
      expect(net.outcomes(one, sid).at(-1)).toMatchObject({ state: 'expired' });
    }
    expect(net.machine(peer(2), sid).state.session.start.share).toBeUndefined();
    expect(net.toy.liveNonces()).toBe(0);
  });

  it('accept only their own share, and only once', () => {
    const { net, sid, repair } = session([peer(2)]);
    net.wire = () => [];
    net.run(0);
    repair(peer(2), 0);
    repair(peer(2), 0);
    net.run(1);
    expect(net.machine(peer(2), sid).state.counter).toBe(1);
    const other = session([peer(2)]);
    other.net.wire = () => [];
    other.net.run(0);
    const share = other.net.dealt.shares.get(peer(3));
    if (share === undefined) throw new Error('no share');
    expect(() => other.net.input(peer(2), other.sid, { type: 'shareRestored', share })).toThrow(
      'share must belong to this host',
    );
  });
});
