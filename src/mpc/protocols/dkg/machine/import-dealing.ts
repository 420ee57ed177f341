/**
 * Imports an existing threshold key by running the DKG state machine with no dealers. Rounds 1 and
 * 2 are empty, and each participant uses the share that its operator imported. The remaining phases
 * are unchanged, so the key becomes usable only after every participant has signed its public
 * values (invariant K4 in src/INVARIANTS.md).
 * @module
 */
import { assert, BzzzError } from '../../../../base/errors.ts';
import { matchesImport } from '../../../certificate/link.ts';
import type { ImportedShare } from '../../../keys/import-config.ts';
import type { KeygenProposal, SignedProposal } from '../../../types.ts';
import { type Dealing, type DealingDeps, keygenDealing } from './dealing.ts';

/**
 * Creates the {@link Dealing} (the state machine's strategy) for a key import.
 * @param take returns this participant's imported share, or undefined if it was never imported or
 * has been discarded. Called after the echo broadcast has shown that all participants have the same
 * proposal.
 */
export function importDealing(
  signed: SignedProposal<KeygenProposal>,
  deps: DealingDeps,
  take: () => ImportedShare | undefined = () => undefined,
): Dealing {
  const { imported, threshold } = signed.proposal;
  assert(imported !== undefined, 'proposal must be a key import');
  const { suite } = deps;
  const noDealer = (): never => {
    throw new BzzzError('INTERNAL', 'an imported key has no dealers');
  };
  return {
    ...keygenDealing(signed, deps),
    dealers: [],
    begin: noDealer,
    check: noDealer,
    subshares: () => new Map(),
    finish(participant) {
      const taken = take();
      const matches = taken?.share.index === participant && matchesImport(imported, taken.public);
      if (taken !== undefined && matches) return taken.share;
      taken?.share.signingShare.wipe();
      throw new BzzzError('NOT_FOUND', 'the share to import is no longer available', {
        why: 'a pending import is discarded after one hour or when the daemon restarts',
        hint: 'run the same `bzzz key import` command on this host again',
      });
    },
    outcome() {
      const found = suite.publicOfShares(threshold, imported.verifyingShares);
      if (matchesImport(imported, found)) return found;
      throw new BzzzError('BAD_MESSAGE', 'the imported shares do not match the public key', {
        why: 'the files belong to different keys',
        hint: 'run `bzzz key import` on each holder with files from the same key',
      });
    },
  };
}
