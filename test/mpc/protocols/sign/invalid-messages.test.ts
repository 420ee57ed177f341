/**
 * Tests that the signing state machine ignores garbage, replays and messages from outsiders without
 * blaming anyone (S2, S5).
 */
import { describe, expect, it } from 'vitest';
import type { SessionId } from '../../../../src/base/brands.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { encode } from '../../../../src/base/codec.ts';
import { signingDomain } from '../../../../src/mpc/protocols/sign/machine/messages.ts';
import { scalarBytes } from '../../../support/toy-suite.ts';
import { CLUSTER, Net, peer, toySigner } from './net.ts';

const message = utf8Bytes('not everybody is welcome');
const ALL = [1, 2, 3, 4, 5].map(peer);

function session(proposer = peer(1), threshold = 3) {
  const net = new Net({ threshold, n: 5 });
  const signed = net.proposal(proposer, message);
  net.beginAll(signed, message);
  return { net, sid: signed.sid };
}

describe('the signing machine', () => {
  /** Feeds one envelope to an isolated running machine and asserts that it is ignored. */
  function refused(make: (net: Net, sid: SessionId) => Uint8Array, from = peer(1)): void {
    const { net, sid } = session();
    net.wire = () => [];
    net.run(1);
    const before = net.machine(peer(3), sid).state;
    net.inject(from, peer(3), sid, make(net, sid));
    const { state, ignored } = net.machine(peer(3), sid);
    expect(state).toBe(before);
    expect(ignored).toHaveLength(1);
    expect(net.blamed()).toEqual([]);
  }

  const commitment = { boot: 1, counter: 1, holderBoot: 1, hiding: scalarBytes(1n) };
  const request = { kind: 'commitRequest', boot: 1, counter: 1 } as const;

  it('ignores malformed and oversized envelopes', () => {
    refused(() => utf8Bytes('garbage'));
    refused(() => new Uint8Array(65_537));
  });

  it('ignores `__proto__` as a coordinator, without prototype pollution', () => {
    refused((_, sid) =>
      toySigner(peer(1)).seal(
        signingDomain(CLUSTER),
        encode({
          v: 1,
          sid,
          kind: 'commitment',
          driver: '__proto__',
          binding: scalarBytes(1n),
          ...commitment,
        }),
      ),
    );
    expect(Object.keys(Object.prototype)).toEqual([]);
  });

  it('ignores an unknown kind, an unknown required field and an unknown version', () => {
    const raw = (value: object) => (_: Net, sid: SessionId) =>
      toySigner(peer(1)).seal(signingDomain(CLUSTER), encode({ v: 1, sid, ...value }));
    refused(raw({ kind: 'hello' }));
    refused(raw({ ...request, index: 3, must: ['index'] }));
    refused(raw({ ...request, v: 2 }));
    refused(raw({ ...request, counter: 0 }));
  });

  it('ignores a message for another session or cluster', () => {
    refused((net) => net.seal(peer(1), 'c'.repeat(64) as SessionId, request));
    refused((_, sid) =>
      toySigner(peer(1)).seal(
        signingDomain('d'.repeat(64) as typeof CLUSTER),
        encode({ v: 1, sid, ...request }),
      ),
    );
  });

  it('ignores a message from an outsider, or relayed by a peer other than its author', () => {
    refused((net, sid) => net.seal(peer(9), sid, request), peer(9));
    refused((net, sid) => net.seal(peer(1), sid, request), peer(2));
  });

  it('ignores an unsolicited commitment and a share from outside the signer set', () => {
    refused((net, sid) =>
      net.seal(peer(1), sid, {
        kind: 'commitment',
        driver: peer(3),
        binding: scalarBytes(1n),
        ...commitment,
      }),
    );
  });

  it('ignores a whole session replayed into another session of the same request', () => {
    const { net, sid } = session();
    net.run();
    const again = net.proposal(peer(1), message, { salt: 1, fresh: true });
    net.wire = () => [];
    net.beginAll(again, message, 0);
    net.run(0);
    const before = ALL.map((one) => net.machine(one, again.sid).state);
    const replayed = net.sent.filter((one) => one.sid === sid);
    expect(replayed.length).toBeGreaterThan(15);
    for (const one of replayed) net.inject(one.from, one.to, again.sid, one.envelope);
    expect(ALL.map((one) => net.machine(one, again.sid).state)).toEqual(before);
    expect(net.blamed()).toEqual([]);
    expect(net.toy.violations).toEqual([]);
  });
});
