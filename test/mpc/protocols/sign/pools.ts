/**
 * Gives each node of a {@link Net} a nonce store and a commitment pool, for tests of FROST
 * preprocessing.
 */
import type { PeerId } from '../../../../src/base/brands.ts';
import { CommitmentPool } from '../../../../src/mpc/protocols/sign/nonces/pool.ts';
import { NonceStore } from '../../../../src/mpc/protocols/sign/nonces/store.ts';
import {
  NONCE_LIMITS,
  type NoncePort,
  type PooledCommitment,
  type TakenPair,
} from '../../../../src/mpc/protocols/sign/nonces/types.ts';
import type { Net } from './net.ts';

interface Tables {
  readonly boot: number;
  readonly store: NonceStore;
  readonly pool: CommitmentPool;
}

/** The tables of all nodes. `issue` fills them directly, without any messages. */
export class Pools {
  readonly #tables = new Map<PeerId, Tables>();
  /** The holders that the machines reported as lost or slow. */
  readonly lost: PeerId[] = [];
  readonly slow: PeerId[] = [];

  readonly portOf = (net: Net, peerId: PeerId): NoncePort => {
    const keyEpoch = { keyId: net.dealt.key.keyId, epoch: net.dealt.key.epoch };
    const { store, pool } = this.of(net, peerId);
    return {
      draw: (usable, count) => {
        const up = new Map(usable.flatMap((one) => (net.node(one).alive ? [[one, 0]] : [])));
        return pool.draw(keyEpoch, peerId, up, net.dealt.key.threshold, count);
      },
      take: (coordinator, seq) => store.take(keyEpoch, coordinator, seq),
      lost: (holder) => {
        this.lost.push(holder);
        pool.drop(keyEpoch, holder);
      },
      slow: (holder) => void this.slow.push(holder),
    };
  };

  /** Returns a node's tables, which are empty after a restart. */
  of(net: Net, peerId: PeerId): Tables {
    const { boot } = net.node(peerId);
    const known = this.#tables.get(peerId);
    if (known?.boot === boot) return known;
    // A restart loses all nonces.
    known?.store.clear();
    const wipe = ({ nonces }: TakenPair): void => net.suite.wipeNonces(nonces);
    const fresh = {
      boot,
      store: new NonceStore({ limits: NONCE_LIMITS, wipe }),
      pool: new CommitmentPool(NONCE_LIMITS),
    };
    this.#tables.set(peerId, fresh);
    return fresh;
  }

  /** Issues `count` pairs from every holder to one coordinator. */
  issue(net: Net, coordinator: PeerId, count: number): readonly PooledCommitment[] {
    const { key, shares } = net.dealt;
    const keyEpoch = { keyId: key.keyId, epoch: key.epoch };
    const all: PooledCommitment[] = [];
    for (const [holder, share] of shares) {
      const node = net.node(holder);
      if (!node.alive) continue;
      const { store } = this.of(net, holder);
      const pairs = Array.from({ length: count }, () => {
        const pair = net.suite.commit(share, node.random);
        const seq = store.add(keyEpoch, coordinator, net.node(coordinator).boot, [pair]);
        return { ...pair.commitment, author: holder, holderBoot: node.boot, seq };
      });
      this.of(net, coordinator).pool.add(keyEpoch, holder, pairs);
      all.push(...pairs);
    }
    return all;
  }

  /** Wipes all unused pairs. */
  clear(): void {
    for (const { store } of this.#tables.values()) store.clear();
  }
}
