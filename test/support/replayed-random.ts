/** A deterministic `Random`. Two generators with the same seed return the same bytes. */
import { createHash } from 'node:crypto';
import type { Random } from '../../src/base/ports.ts';

export function replayedRandom(seed: string): Random {
  let counter = 0;
  return {
    bytes: (outputLength) =>
      new Uint8Array(
        createHash('shake128', { outputLength }).update(`${seed} ${counter++}`).digest(),
      ),
  };
}
