/**
 * The hashes that a large message gets in its first pass, while it arrives.
 * @module
 */
import { createHash } from 'node:crypto';
import { HEAD_BYTES } from '../../formats/sniffing.ts';
import type { HashedMessage, IncrementalHash, StreamingHashes } from '../../suites/types.ts';

/** Gets the parts of one message in order. */
export class SpoolHashes {
  readonly #sha256 = createHash('sha256');
  readonly #h4: IncrementalHash;
  #head = new Uint8Array();
  #length = 0;

  constructor(hashing: StreamingHashes) {
    this.#h4 = hashing.h4();
  }

  get length(): number {
    return this.#length;
  }

  update(part: Uint8Array): void {
    this.#sha256.update(part);
    this.#h4.update(part);
    this.#length += part.length;
    const missing = HEAD_BYTES - this.#head.length;
    if (missing > 0) {
      this.#head = new Uint8Array(Buffer.concat([this.#head, part.subarray(0, missing)]));
    }
  }

  /** To be called once. */
  digest(): Omit<HashedMessage, 'challenges'> {
    return {
      length: this.#length,
      sha256: new Uint8Array(this.#sha256.digest()),
      head: this.#head,
      h4: new Uint8Array(this.#h4.digest()),
    };
  }
}
