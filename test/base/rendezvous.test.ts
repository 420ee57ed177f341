/**
 * Pins the expected order for every use of rendezvous hashing, because hosts of different versions
 * must agree on it.
 */
import { describe, expect, it } from 'vitest';
import type { PeerId, RequestId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { holderOrder } from '../../src/dht/blocks/holder-order.ts';
import { repairOrder } from '../../src/dht/replica-set.ts';
import { nextByRank } from '../../src/election/jobs/plan.ts';
import { checkComposition } from '../../src/mpc/composition.ts';
import { rankHolders } from '../../src/mpc/protocols/sign/machine/rank.ts';
import { selectParties } from '../../src/mpc/selection.ts';
import { staticPool } from '../support/static-pool.ts';

const peers = ['a', 'b', 'c', 'd', 'e', 'f', 'g'] as PeerId[];
const reversed = peers.toReversed();

describe('rendezvous hashing gives every host the same order', () => {
  it('for the replicas of a block', () => {
    expect(holderOrder('content', peers).join('')).toBe('acdgefb');
    expect(holderOrder('content', reversed)).toEqual(holderOrder('content', peers));
  });

  it('for the nodes that repair a record', () => {
    expect(repairOrder(utf8Bytes('record'), peers).join('')).toBe('fbgeacd');
    expect(repairOrder(utf8Bytes('record'), reversed)).toEqual(
      repairOrder(utf8Bytes('record'), peers),
    );
  });

  it('for the owners of a job', () => {
    const owners: PeerId[] = [];
    for (let i = 0; i < 8; i++) owners.push(nextByRank('job', peers, owners.at(-1)) as PeerId);
    expect(owners.join('')).toBe('gbcfdeag');
    // An owner that has left still counts in the order, so its successor is the same.
    const after = peers.map((gone) =>
      nextByRank(
        'job',
        reversed.filter((peer) => peer !== gone),
        gone,
      ),
    );
    expect(after.join('')).toBe('gcfeadb');
  });

  it('for the coordinators of a signature', () => {
    const order = (all: readonly PeerId[]) =>
      rankHolders('request' as RequestId, 'd' as PeerId, all);
    expect(order(peers).join('')).toBe('fabcge');
    expect(order(reversed)).toEqual(order(peers));
  });

  it('for the participants in a new key', () => {
    const pool = staticPool(
      peers.map((peerId) => ({
        peerId,
        role: 'persistent',
        ready: true,
        draining: false,
        fresh: true,
        suites: ['ed25519'],
      })),
    );
    const chosen = ['seed', 'another', 'third'].map((seed) =>
      selectParties(
        checkComposition({ threshold: 2, parties: 3 }),
        'ed25519',
        pool,
        utf8Bytes(seed),
      )
        .map(({ peerId }) => peerId)
        .join(''),
    );
    expect(chosen).toEqual(['def', 'ceg', 'bdf']);
  });
});
