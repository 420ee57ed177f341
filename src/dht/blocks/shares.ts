/**
 * Running totals of the large content that this node holds for each member, so that a quota check
 * does not scan all pins.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';

/** The space that one member uses on this node. */
export interface Share {
  readonly bytes: number;
  readonly contents: number;
}

/** One content's effect on the totals. Its full size counts against each of `peers`. */
interface Charge {
  readonly size: number;
  readonly peers: readonly PeerId[];
  /** Whether it also counts against the quota of unknown authors. */
  readonly isRelayed: boolean;
}

const NONE: Share = { bytes: 0, contents: 0 };

const plus = ({ bytes, contents }: Share, size: number, count: number): Share => ({
  bytes: bytes + count * size,
  contents: contents + count,
});

export class Shares {
  readonly #charges = new Map<string, Charge>();
  readonly #byPeer = new Map<PeerId, Share>();
  #relayed = NONE;

  get byPeer(): ReadonlyMap<PeerId, Share> {
    return this.#byPeer;
  }

  get relayed(): Share {
    return this.#relayed;
  }

  /** Replaces the charge for a content, so that it never counts twice. Undefined removes it. */
  set(root: string, charge: Charge | undefined): void {
    const old = this.#charges.get(root);
    if (old !== undefined) this.#apply(old, -1);
    if (charge === undefined) this.#charges.delete(root);
    else {
      this.#charges.set(root, charge);
      this.#apply(charge, 1);
    }
  }

  #apply({ size, peers, isRelayed }: Charge, count: 1 | -1): void {
    if (isRelayed) this.#relayed = plus(this.#relayed, size, count);
    for (const peer of peers) {
      const share = plus(this.#byPeer.get(peer) ?? NONE, size, count);
      if (share.contents === 0) this.#byPeer.delete(peer);
      else this.#byPeer.set(peer, share);
    }
  }
}
