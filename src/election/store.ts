/**
 * The durable state of the election machine: its term, its vote and the entry that it signed last.
 * A voter must never forget them (E2, E3, E8), so they are one row that is replaced as a whole and
 * synced.
 * @module
 */
import { z } from 'zod';
import type { Term } from '../base/brands.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { RESTORE_OR_JOIN } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { KeyValue } from '../base/ports.ts';
import { isUnreached } from './machine/rules.ts';
import type { HardState } from './machine/types.ts';
import { acceptedSchema } from './wire.ts';

const KEY = 'hard';
/** A separate row, because earlier versions, which may run here again, refuse it in {@link KEY}. */
const AHEAD = 'ahead';
const VERSION = 1;

const versionSchema = z.looseObject({ v: z.int().min(1) });
const schema = z.strictObject({
  v: z.literal(VERSION),
  term: field.term,
  votedFor: field.peerId.nullable(),
  accepted: acceptedSchema.nullable(),
});
const aheadSchema = z.strictObject({ v: z.literal(VERSION), epoch: field.epoch });

/** The state of a node that never took part in an election. */
export const INITIAL_HARD_STATE: HardState = { term: 0 as Term, votedFor: null, accepted: null };

/**
 * Reads the stored state; {@link INITIAL_HARD_STATE} if there is none.
 * @throws DISK_FAILED: damaged; without the state this node could vote twice. SCHEMA_TOO_NEW.
 */
export async function loadHardState(store: KeyValue): Promise<HardState> {
  const bytes = await store.get(KEY);
  if (bytes === undefined) return INITIAL_HARD_STATE;
  try {
    const { v } = decode('election state', versionSchema, bytes, LIMITS.noteBytes);
    if (v > VERSION) {
      throw new BzzzError('SCHEMA_TOO_NEW', `the stored election state is of version ${v}`);
    }
    const { term, votedFor, accepted } = decode('election state', schema, bytes, LIMITS.noteBytes);
    const ahead = await store.get(AHEAD);
    if (ahead === undefined) return { term, votedFor, accepted };
    const { epoch } = decode('election state', aheadSchema, ahead, LIMITS.noteBytes);
    return { term, votedFor, accepted, ahead: epoch };
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (error.code === 'SCHEMA_TOO_NEW') throw error;
    throw new BzzzError('DISK_FAILED', 'the stored election state is damaged', {
      why: `without it a voter could vote twice (${error.message})`,
      hint: RESTORE_OR_JOIN,
      cause: thrown,
    });
  }
}

/** Terms of real elections that this host knows of, apart from its stored state. */
export interface KnownTerms {
  readonly rosterTerm: Term;
  /** Terms in which this host saw a leader; a few hundred at most. */
  readonly led: readonly Term[];
  /** Whether this host is a voter. */
  readonly votes: boolean;
}

/**
 * More terms than elections can fail in a row. In these, a voter may have voted without a leader.
 */
export const TERM_MARGIN = 32_768;

/**
 * Replaces a term that is too high for any election. Earlier versions accepted such terms from any
 * member, and then no node could become a candidate in a higher one. A voter continues after all
 * terms in which it can have voted. Another member continues in the last term in which it had a
 * leader, or it would refuse that leader. If the roster has entries of such a term, the whole
 * cluster is there, and the term is kept.
 */
export function withoutImpossibleTerm(
  hard: HardState,
  { rosterTerm, led, votes }: KnownTerms,
): HardState {
  const signed = Math.max(rosterTerm, hard.accepted?.ballot ?? 0) as Term;
  if (!isUnreached(hard.term, signed)) return hard;
  const last = Math.max(signed, ...led);
  const term = last + (votes ? TERM_MARGIN : 0);
  return { ...hard, term: term as Term, votedFor: null };
}

/** Resolves when the state is on disk. @throws DISK_FAILED. */
export async function saveHardState(store: KeyValue, hard: HardState): Promise<void> {
  const { term, votedFor, accepted, ahead } = hard;
  if (ahead !== undefined) {
    await store.put(AHEAD, encode({ v: VERSION, epoch: ahead }), { sync: true });
  }
  await store.put(KEY, encode({ v: VERSION, term, votedFor, accepted }), { sync: true });
}
