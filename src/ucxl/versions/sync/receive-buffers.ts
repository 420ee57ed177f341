/**
 * Bounded memory for received versions that cannot be stored until their ancestors arrive. All
 * buffers of one peer share one budget, so parallel transfers do not multiply it.
 * @module
 */
import type { PeerId, VersionId } from '../../../base/brands.ts';
import type { Version } from '../store/version.ts';

/** The budget per peer, in bytes of signed records: about 40,000 typical versions. */
const PEER_BYTES = 16 * 1_048_576;

/** A set of verified versions. */
export interface ReceiveBuffer {
  /** @returns false, and drops the version, if the peer's budget is used up. */
  add(version: Version): boolean;
  versions(): readonly Version[];
}

/** The buffers of all transfers on one host. */
export class ReceiveBuffers {
  readonly #used = new Map<PeerId, number>();
  readonly #peerBytes: number;

  constructor(peerBytes = PEER_BYTES) {
    this.#peerBytes = peerBytes;
  }

  /** Runs a transfer from `peer` with a new buffer, and releases the buffer afterwards. */
  async use<T>(peer: PeerId, transfer: (buffer: ReceiveBuffer) => Promise<T>): Promise<T> {
    const buffered = new Map<VersionId, Version>();
    let bytes = 0;
    const add = (version: Version): boolean => {
      if (buffered.has(version.id)) return true;
      const used = (this.#used.get(peer) ?? 0) + version.envelope.length;
      if (used > this.#peerBytes) return false;
      this.#used.set(peer, used);
      bytes += version.envelope.length;
      buffered.set(version.id, version);
      return true;
    };
    try {
      return await transfer({ add, versions: () => [...buffered.values()] });
    } finally {
      const used = (this.#used.get(peer) ?? 0) - bytes;
      if (used > 0) this.#used.set(peer, used);
      else this.#used.delete(peer);
    }
  }
}
