/**
 * Plans the resolution of a fork in a key's history (`key resolve`). A fork arises when operators
 * agree to two different changes to the same key configuration, and some hosts apply the first
 * while others apply the second. The plan consists of ordinary changes that bring every branch to
 * the same configuration and the same number of changes, and therefore to the same configuration
 * hash. `advance` (history.ts) applies them like any other change.
 * @module
 */
import { sameHolders, sameKeyConfig, withKeyConfig } from '../key-config.ts';
import type { KeyConfig } from '../types.ts';
import { createChange, type DecodedChange } from './consents.ts';
import { currentLink, type KeyHistory, keyOf } from './history.ts';
import { epochOf } from './link.ts';

/**
 * A change, with the configuration that it replaces. The share holders of that configuration must
 * approve the change.
 */
export interface PlannedChange {
  readonly change: DecodedChange;
  readonly before: KeyConfig;
}

/** Returns why a branch cannot be brought to the target, or undefined if it can. */
export function resolutionObstacle(
  branch: KeyHistory,
  target: KeyHistory,
): 'retired' | 'managed' | 'newer' | undefined {
  if (target.retired !== undefined) return undefined;
  if (branch.retired !== undefined) return 'retired';
  if (branch.config.ca && !target.config.ca) return 'managed';
  const isNewer = epochOf(currentLink(branch)) > epochOf(currentLink(target));
  return isNewer && !sameHolders(branch.config, target.config) ? 'newer' : undefined;
}

/**
 * Returns the changes that each branch needs, in the order of `branches`. Shorter branches are
 * padded with no-op changes.
 * @param target the branch whose configuration all will adopt. It must be one of `branches`.
 * @param branches the caller has checked each with {@link resolutionObstacle}.
 */
export function planResolution(
  target: KeyHistory,
  branches: readonly KeyHistory[],
): readonly (readonly PlannedChange[])[] {
  if (target.retired !== undefined) {
    return branches.map((branch) =>
      branch.retired ? [] : [planChange(branch, branch.config, 0, null)],
    );
  }
  // Do not add a change to a branch that already has the target configuration. Otherwise every
  // branch would grow each time that a partly applied plan is recomputed.
  const lengths = branches.map(
    ({ changes, config }) => changes.length + (sameKeyConfig(config, target.config) ? 0 : 1),
  );
  const length = Math.max(...lengths);
  return branches.map((branch) =>
    Array.from({ length: length - branch.changes.length }, (_, i) =>
      planChange(branch, i === 0 ? branch.config : target.config, i, target.config),
    ),
  );
}

const planChange = (
  branch: KeyHistory,
  before: KeyConfig,
  offset: number,
  after: KeyConfig | null,
): PlannedChange => ({
  change: createChange(withKeyConfig(keyOf(branch), before), branch.changes.length + offset, after),
  before,
});
