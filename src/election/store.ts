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
import type { KeyValue } from '../base/ports.ts';
import type { HardState } from './machine/types.ts';
import { acceptedSchema } from './wire.ts';

const KEY = 'hard';
/** A key that never has a value. */
const UNUSED = 'unused';
const VERSION = 2;

const versionSchema = z.looseObject({ v: z.int().min(1) });
const schema = z.strictObject({
  v: z.literal(VERSION),
  term: field.term,
  votedFor: field.peerId.nullable(),
  accepted: acceptedSchema.nullable(),
  ahead: field.epoch.exactOptional(),
  branch: field.uint.exactOptional(),
});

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
    const { v: _, ...hard } = decode('election state', schema, bytes, LIMITS.noteBytes);
    return hard;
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
  const optional = {
    ...(ahead !== undefined && { ahead }),
    ...(branch !== undefined && { branch }),
  };
  const value = encode({ v: VERSION, term, votedFor, accepted, ...optional });
  // The election is blocked until this write completes, so do not wait for other writes.
  await store.put(KEY, value, { sync: true, immediate: true });
}
