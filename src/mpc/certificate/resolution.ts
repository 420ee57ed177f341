/**
 * Plans the repair of a fork (`key resolve`). Two changes of one configuration can both be agreed,
 * and then the hosts that applied each are on different branches. The plan consists of ordinary
 * changes that lead every branch to the same terms and the same number, and therefore to the same
 * configuration hash. `advance` needs no special case for them.
 * @module
 */
import { sameHolders, sameKeyConfig, withKeyConfig } from '../key-config.ts';
import type { KeyConfig } from '../types.ts';
import { type OpenChange, planChangeOf } from './consents.ts';
import { type KeyHistory, keyOf, linkInForce } from './history.ts';
import { epochOf } from './link.ts';

/** A change, and the terms whose holders must consent to it. */
export interface PlannedChange {
  readonly change: OpenChange;
  readonly before: KeyConfig;
}

/** Why no change can lead a branch to the target; undefined if one can. */
export function obstacle(branch: KeyHistory, target: KeyHistory): 'retired' | 'newer' | undefined {
  if (target.retired !== undefined) return undefined;
  if (branch.retired !== undefined) return 'retired';
  const isNewer = epochOf(linkInForce(branch)) > epochOf(linkInForce(target));
  return isNewer && !sameHolders(branch.terms, target.terms) ? 'newer' : undefined;
}

/**
 * The changes that each branch needs, in the order of `branches`. A shorter branch is padded with
 * changes that alter nothing.
 * @param target the branch whose terms all shall have. It must be among `branches`.
 * @param branches none of them has an {@link obstacle}.
 */
export function planResolution(
  target: KeyHistory,
  branches: readonly KeyHistory[],
): readonly (readonly PlannedChange[])[] {
  if (target.retired !== undefined) {
    return branches.map((branch) =>
      branch.retired ? [] : [planned(branch, branch.terms, 0, null)],
    );
  }
  // A branch that has the terms already needs no step, so a half-applied plan keeps its number.
  const lengths = branches.map(
    ({ changes, terms }) => changes.length + (sameKeyConfig(terms, target.terms) ? 0 : 1),
  );
  const length = Math.max(...lengths);
  return branches.map((branch) =>
    Array.from({ length: length - branch.changes.length }, (_, i) =>
      planned(branch, i === 0 ? branch.terms : target.terms, i, target.terms),
    ),
  );
}

const planned = (
  branch: KeyHistory,
  before: KeyConfig,
  offset: number,
  after: KeyConfig | null,
): PlannedChange => ({
  change: planChangeOf(withKeyConfig(keyOf(branch), before), branch.changes.length + offset, after),
  before,
});
