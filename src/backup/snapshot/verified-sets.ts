/**
 * Memoizes the verification of seal sets. Each new key causes a snapshot of all keys, and verifying
 * their certificates and receipts again would take most of its time.
 * @module
 */
import { equalBytes, sha256 } from '../../base/bytes.ts';
import { encode } from '../../base/codec.ts';
import type { KeyEntry } from '../../mpc/keys/key-entry.ts';
import { type SetDeps, type VerifiedSet, verifySealSet } from '../../mpc/redundancy/seal-set.ts';
import type { CollectedKey } from '../../mpc/redundancy/seal-sets.ts';
import type { SnapshotKey } from './contents.ts';

export class VerifiedSets {
  readonly #known = new WeakMap<KeyEntry, { digest: Uint8Array; sets: readonly VerifiedSet[] }>();

  /** @throws BAD_MESSAGE. */
  verify({ entry, sets }: Pick<CollectedKey, 'entry' | 'sets'>, deps: SetDeps): SnapshotKey {
    const digest = sha256(encode(sets));
    const known = this.#known.get(entry);
    if (known !== undefined && equalBytes(known.digest, digest)) return { entry, sets: known.sets };
    const verified = sets.map((set) => {
      // Do not keep a second copy of the key's state in memory.
      const isCurrent = set.certificate === entry.certificate && set.config === entry.state.config;
      return { ...verifySealSet(set, deps), ...(isCurrent && { entry }) };
    });
    this.#known.set(entry, { digest, sets: verified });
    return { entry, sets: verified };
  }
}
