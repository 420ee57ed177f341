/**
 * Persists the election machine's hard state: its term, its vote, and the last proposed entry of
 * the roster (the cluster's membership log) that it accepted. A voter must never forget these
 * (invariants E2, E3 and E8 in src/INVARIANTS.md), so they form one record that is replaced
 * atomically and synced to disk.
 * @module
 */
import { z } from 'zod';
import type { Term } from '../base/brands.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { RESTORE_OR_SALVAGE } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { KeyValue, KeyValueOp } from '../base/ports.ts';
import { isImpossibleTerm } from './machine/rules.ts';
import type { HardState } from './machine/types.ts';
import { acceptedSchema } from './wire.ts';

const KEY = 'hard';
/**
 * The key of `HardState.ahead`, the newest roster version under which this node has voted. The
 * field is stored separately, because after a downgrade an older release would reject an extra
 * field in the main record.
 */
const AHEAD = 'ahead';
/** The key of `HardState.branch`, which is separate for the same reason. */
const BRANCH = 'branch';
/** A key that never has a value. */
const UNUSED = 'unused';
const VERSION = 1;

const versionSchema = z.looseObject({ v: z.int().min(1) });
const schema = z.strictObject({
  v: z.literal(VERSION),
  term: field.term,
  votedFor: field.peerId.nullable(),
  accepted: acceptedSchema.nullable(),
});
const aheadSchema = z.strictObject({ v: z.literal(VERSION), epoch: field.epoch });

/** The state of a node that has never taken part in an election. */
export const INITIAL_HARD_STATE: HardState = { term: 0 as Term, votedFor: null, accepted: null };

/**
 * Loads the persisted state, or returns {@link INITIAL_HARD_STATE} if there is none.
 * @throws DISK_FAILED if it is corrupted, since this node could then vote twice; SCHEMA_TOO_NEW.
 */
export async function loadHardState(store: KeyValue): Promise<HardState> {
  const bytes = await store.get(KEY);
  if (bytes === undefined) return INITIAL_HARD_STATE;
  try {
    const { v } = decode('election state', versionSchema, bytes, LIMITS.noteBytes);
    if (v > VERSION) {
      throw new BzzzError(
        'SCHEMA_TOO_NEW',
        `the stored election state has unsupported version ${v}`,
      );
    }
    const { term, votedFor, accepted } = decode('election state', schema, bytes, LIMITS.noteBytes);
    const row = await store.get(BRANCH);
    const branch = row && { branch: decode('election state', field.uint, row, LIMITS.noteBytes) };
    const ahead = await store.get(AHEAD);
    if (ahead === undefined) return { term, votedFor, accepted, ...branch };
    const { epoch } = decode('election state', aheadSchema, ahead, LIMITS.noteBytes);
    return { term, votedFor, accepted, ahead: epoch, ...branch };
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (error.code === 'SCHEMA_TOO_NEW') throw error;
    throw new BzzzError('DISK_FAILED', 'the stored election state is corrupt', {
      why: `this host could vote twice if it started without that state (${error.message})`,
      hint: RESTORE_OR_SALVAGE,
      cause: thrown,
    });
  }
}

/**
 * The inputs for repairing an impossibly high term in the hard state. These terms can be trusted,
 * because they come from the roster and the history of leaders.
 */
export interface KnownTerms {
  readonly rosterTerm: Term;
  /** Terms in which this host saw a leader. There are a few hundred at most. */
  readonly leaderTerms: readonly Term[];
  /** Whether this host is a voter. */
  readonly isVoter: boolean;
}

/** An upper bound on the number of consecutive failed elections. A voter may have voted in each. */
export const TERM_MARGIN = 32_768;

/**
 * Repairs an impossibly high term. Older releases accepted such a term from any member, after which
 * no node could campaign. The repair starts from the last real term that this host knows. A
 * non-voter returns to that term, so that it accepts that term's leader. A voter adds
 * {@link TERM_MARGIN}, to skip all terms in which it may have voted. If the roster itself has
 * reached an impossibly high term, the whole cluster uses such terms, and nothing is changed.
 */
export function withoutImpossibleTerm(
  hard: HardState,
  { rosterTerm, leaderTerms, isVoter }: KnownTerms,
): HardState {
  const signed = Math.max(rosterTerm, hard.accepted?.ballot ?? 0) as Term;
  if (!isImpossibleTerm(hard.term, signed)) return hard;
  const last = Math.max(signed, ...leaderTerms);
  const term = last + (isVoter ? TERM_MARGIN : 0);
  return { ...hard, term: term as Term, votedFor: null };
}

/**
 * A write barrier. A failed write may still appear when the database is reopened, which the next
 * successful write does. Reads after the barrier return what a restart would find.
 * @throws DISK_FAILED while writes fail.
 */
export const settleWrites = (store: KeyValue): Promise<void> => store.del(UNUSED, { sync: true });

/**
 * Resolves once the state is durable.
 * @throws DISK_FAILED.
 */
export async function saveHardState(store: KeyValue, hard: HardState): Promise<void> {
  const { term, votedFor, accepted, ahead, branch } = hard;
  // The election is blocked until this write completes, so do not wait for other writes.
  const options = { sync: true, immediate: true };
  if (ahead !== undefined) await store.put(AHEAD, encode({ v: VERSION, epoch: ahead }), options);
  const value = encode({ v: VERSION, term, votedFor, accepted });
  if (branch === undefined) return store.put(KEY, value, options);
  const ops: KeyValueOp[] = [
    { type: 'put', key: KEY, value },
    { type: 'put', key: BRANCH, value: encode(branch) },
  ];
  // The stored epoch may belong to an undone branch.
  if (ahead === undefined) ops.push({ type: 'del', key: AHEAD });
  await store.batch(ops, options);
}
