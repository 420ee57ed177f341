/**
 * Validates the composition of a new key: its threshold and the number of parties (hosts with a
 * share) in each role. This runs before the key generation starts, also for a key that first waits
 * for its parties to enroll.
 *
 * By default all parties have the role `persistent`, the only role that stores its share on disk. A
 * missing party is never replaced by one of another role, because that would silently make the key
 * less durable.
 * @module
 */
import { counted } from '../base/counted.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { isRole, ROLES, type Role } from '../roster/types.ts';

/** By default, every persistent host holds a share, within these bounds. */
export const MIN_HOLDERS = 3;
export const MAX_HOLDERS = 5;

/** Unvalidated operator input. */
export interface CompositionRequest {
  readonly threshold: number;
  /** Number of parties; optional when `composition` or `participants` is given. */
  readonly parties?: number | undefined;
  /** Number of parties in each role. */
  readonly composition?: Readonly<Record<string, number>> | undefined;
  readonly participants?: readonly string[] | undefined;
  /** Allow fewer persistent parties than the threshold. */
  readonly ephemeral?: boolean | undefined;
}

/** A validated composition for a `threshold`-of-`parties` key. */
export interface Composition {
  readonly threshold: number;
  readonly parties: number;
  readonly byRole: ReadonlyMap<Role, number>;
  /**
   * True if there are fewer persistent parties than the threshold, so restarts can destroy the key.
   */
  readonly ephemeral: boolean;
}

const invalid = (message: string, why?: string): never => {
  throw new BzzzError('INVALID_COMPOSITION', message, why === undefined ? {} : { why });
};

/**
 * Checks that the threshold, the number of parties and the roles are consistent.
 * @throws INVALID_COMPOSITION or INVALID_THRESHOLD, with the offending number.
 */
export function checkComposition(request: CompositionRequest): Composition {
  const requested = readCounts(request.composition);
  const parties = countParties(request, requested);
  checkThreshold(request.threshold, parties);
  const byRole: ReadonlyMap<Role, number> =
    requested ?? new Map<Role, number>([['persistent', parties]]);
  const durable = byRole.get('persistent') ?? 0;
  const ephemeral = durable < request.threshold;
  if (ephemeral && request.ephemeral !== true) {
    throw new BzzzError(
      'INVALID_COMPOSITION',
      `a threshold of ${request.threshold} requires ${request.threshold} persistent holders, but the key would have ${durable}`,
      {
        why: 'holders with other roles keep their shares only in memory, so a restart could destroy the key',
        hint: 'add persistent holders, or use --ephemeral if losing the key is acceptable',
      },
    );
  }
  return { threshold: request.threshold, parties, byRole, ephemeral };
}

/**
 * Returns the count for each role, or undefined if no composition was given.
 * @throws INVALID_COMPOSITION if it is empty or invalid.
 */
function readCounts(
  composition: Readonly<Record<string, number>> | undefined,
): ReadonlyMap<Role, number> | undefined {
  if (composition === undefined) return undefined;
  const counts = new Map<Role, number>();
  for (const [role, count] of Object.entries(composition)) {
    if (!isRole(role))
      return invalid(`unknown role "${role}"`, `valid roles are ${ROLES.join(', ')}`);
    if (role === 'observer') return invalid('an observer cannot hold a share');
    if (!Number.isInteger(count) || count < 1) {
      return invalid(`invalid count ${count} for role ${role}: it must be a positive integer`);
    }
    counts.set(role, count);
  }
  if (counts.size === 0) return invalid('no roles specified');
  return counts;
}

function countParties(
  request: CompositionRequest,
  counts: ReadonlyMap<Role, number> | undefined,
): number {
  const sum = counts === undefined ? undefined : [...counts.values()].reduce((a, b) => a + b, 0);
  const named = request.participants?.length;
  const parties = request.parties ?? sum ?? named;
  if (parties === undefined)
    return invalid('the number of holders is required', 'each holder stores one share of the key');
  if (!Number.isInteger(parties) || parties < 2 || parties > LIMITS.parties) {
    return invalid(
      `invalid number of holders: ${parties}`,
      `a key must have between 2 and ${LIMITS.parties} holders`,
    );
  }
  if (sum !== undefined && sum !== parties) {
    return invalid(`the role counts add up to ${sum}, but ${parties} holders were requested`);
  }
  if (named !== undefined && named !== parties) {
    return invalid(`${counted(named, 'host')} specified, but ${parties} holders were requested`);
  }
  return parties;
}

function checkThreshold(threshold: number, parties: number): void {
  if (Number.isInteger(threshold) && threshold >= 2 && threshold <= parties) return;
  throw new BzzzError(
    'INVALID_THRESHOLD',
    `invalid threshold ${threshold} for a key with ${parties} holders`,
    {
      why: 'the threshold must be an integer between 2 and the number of holders',
    },
  );
}
