/**
 * Decides the floor (store/floor.ts) that a new version or compaction record states. Pure.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { ACK_QUORUM_OPTION, KEEP_ONE_OPTION } from '../../../base/hints.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Acknowledgement } from '../../../dht/store.ts';
import {
  below,
  type Floor,
  firstKept,
  KEEP_ALL,
  keptCount,
  mergeVectors,
  NO_FLOOR,
  type Vector,
} from '../store/floor.ts';
import type { Version } from '../store/version.ts';

export interface Keeping {
  /** The number of versions that the address keeps from now on. */
  readonly keep?: number | 'all';
  /** The value's time to live. It keeps no history. */
  readonly ttlMs?: number;
  /** Whether the caller may lower `keep` at an address that has a history. */
  readonly mayDrop?: boolean;
  readonly require?: Acknowledgement;
}

export interface AddressState {
  readonly at: string;
  readonly floor: Floor | undefined;
  /** It must be read before the heads, so that they descend from every version that it covers. */
  readonly seen: Vector;
  readonly heads: readonly Version[];
}

/** With more parents, a floor could exceed the size of a version, or cover a head that was left out. */
const MAX_PARENTS = LIMITS.versionParents / 2;

/**
 * Returns the floor of the version that follows `heads`.
 * @throws UNAUTHORISED or BAD_REQUEST if the write would drop versions without being asked to.
 */
export function floorOfWrite(state: AddressState, options: Keeping): Floor | undefined {
  const { at, seen, heads } = state;
  const floor = withKeep(state, options);
  const seq = 1 + (heads[0]?.seq ?? 0);
  const onlyExpire = heads.every(
    (head) => head.ttlMs !== undefined || isOnlyDeletion(head, head.floor),
  );
  const followsExpiring = onlyExpire && heads[0]?.ttlMs !== undefined;
  if (options.ttlMs !== undefined && floor?.keep !== 1 && !followsExpiring && hasHistory(state)) {
    throw new BzzzError('BAD_REQUEST', `${at} has versions that do not expire`, {
      why: 'a value that expires keeps no history, so the write would drop them',
      hint: `use another path, or add ${KEEP_ONE_OPTION} to drop them`,
    });
  }
  const kept = options.ttlMs !== undefined || followsExpiring ? 1 : floor?.keep;
  if (kept === undefined || heads.length > MAX_PARENTS) return undefined;
  return raise(floor ?? NO_FLOOR, seen, seq - keptCount(kept) + 1, seq);
}

/**
 * Returns the floor of a compaction record. It supersedes nothing, so it spares every head.
 * @param first the oldest number to keep. @default by `keep`
 */
export function floorOfCompaction(state: AddressState, options: Keeping, first?: number): Floor {
  const { seen, heads } = state;
  const floor = withKeep(state, options) ?? NO_FLOOR;
  const seq = heads[0]?.seq ?? 0;
  const wanted = heads.length > MAX_PARENTS ? 0 : (first ?? seq - keptCount(floor.keep) + 1);
  return raise(floor, below(seen, seq, heads), wanted, seq);
}

const raise = (floor: Floor, seen: Vector, first: number, seq: number): Floor => ({
  ...floor,
  marks: below(mergeVectors(floor.marks, below(seen, first)), seq),
});

const isOnlyDeletion = ({ pin, seq }: Version, floor: Floor | undefined): boolean =>
  pin === null && firstKept(floor) >= seq;

/** Whether the address has anything but the deletion that ended its last value. */
function hasHistory({ floor, heads }: AddressState): boolean {
  return !heads.every((head) => isOnlyDeletion(head, heads.length === 1 ? floor : head.floor));
}

function withKeep(
  state: AddressState,
  { keep: given, mayDrop, require: required }: Keeping,
): Floor | undefined {
  const { at, floor } = state;
  if (given === undefined) return floor;
  const keep = given === 'all' ? KEEP_ALL : given;
  const { keep: before, revision, marks } = floor ?? NO_FLOOR;
  if (revision > 0 && keep === before) return floor;
  if (keep !== KEEP_ALL && mayDrop !== true && required !== 'quorum') {
    throw new BzzzError(
      'UNAUTHORISED',
      `cannot set the number of versions that ${at} keeps without a quorum`,
      {
        why: 'other hosts may have a history that this would drop, which needs the permission operate',
        hint: `use ${ACK_QUORUM_OPTION}`,
      },
    );
  }
  if (keptCount(keep) < keptCount(before) && mayDrop !== true && hasHistory(state)) {
    const now = before === KEEP_ALL ? 'all versions' : `${before} versions`;
    throw new BzzzError('UNAUTHORISED', `cannot lower the number of versions that ${at} keeps`, {
      why: `it keeps ${now}, and dropping history needs the permission operate`,
      hint: `ask an operator to run \`bzzz compact '${at}' --keep ${given}\``,
    });
  }
  return { marks, keep, revision: Math.min(revision + 1, Number.MAX_SAFE_INTEGER) };
}
