/**
 * Hedged randomness, as for FROST's nonces (RFC 9591 §4.1). Even if the random generator is
 * predictable or repeats, nonces differ between attempts and cannot be computed from public data.
 * Published signatures therefore do not reveal the private key.
 *
 * It does not protect the share from another signer in these cases:
 * - The generator was predictable when the OT setup was created. Setups are not hedged, and a peer
 *   that knows Δ can compute both inputs of a multiplication.
 * - The same attempt runs twice with the same random bytes, which can happen after a memory
 *   snapshot is resumed.
 * @module
 */
import { createHash } from 'node:crypto';
import type { Random } from '../../base/ports.ts';
import type { Scalar } from '../groups/scalar-field.ts';
import { digest } from './hash.ts';

/**
 * Hashes every draw from `random` together with the share, the context and a counter.
 * @param share must not be erased before the last draw.
 * @param context must cover all parameters of the attempt.
 */
export function hedge(random: Random, share: Scalar, context: Uint8Array): Random {
  let counter = 0;
  return {
    bytes(outputLength) {
      const fresh = random.bytes(outputLength);
      // The secrets bypass `digest`, whose result passes through a string that cannot be erased.
      const output = createHash('shake128', { outputLength })
        .update(digest('hedge', context, counter++))
        .update(share)
        .update(fresh)
        .digest();
      fresh.fill(0);
      return new Uint8Array(output.buffer, output.byteOffset, outputLength);
    },
  };
}
