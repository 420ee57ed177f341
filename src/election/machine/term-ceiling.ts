/**
 * The term ceiling: the highest term that a node adopts from a peer, with or without proof. A leader
 * certificate cannot bound the term, because a founder can sign one for any term as the only voter of
 * epoch 0.
 *
 * The ceiling rises with the wall clock, faster than elections can use terms. A fixed ceiling would
 * only move the end of the range: a faulty voter could take one honest voter there, whose next term the
 * others would then ignore forever. A limit per message or per second fails too, because the others
 * would need as long to catch up as the attack had lasted.
 *
 * Real elections stay far below the ceiling of a clock that shows 1970. Clocks therefore matter only
 * after an attack, when a node whose clock is behind ignores the newest term for that long.
 * @module
 */
import type { Term } from '../../base/brands.ts';
import { LIMITS } from '../../base/limits.ts';

/** At this rate, the ceiling reaches `LIMITS.term` in the year 2248. */
const TERMS_PER_MS = 16;
/** Elections continue for this many terms after a roster entry that is itself above the ceiling. */
const ROSTER_HEADROOM = 65_536;
/** A term that the ceiling reaches within this time is not worth a rollback. */
const EXHAUSTED_MS = 60_000;

const ceilingAt = (wallMs: number): number => LIMITS.termCeiling + TERMS_PER_MS * wallMs;

/** @param wallMs Unix time in ms. */
export const isAboveCeiling = (term: Term, rosterTerm: Term, wallMs: number): boolean =>
  term > Math.max(ceilingAt(wallMs), rosterTerm + ROSTER_HEADROOM);

/**
 * Whether a node's own term is so high that it needs a rollback of the roster. A sole voter can put
 * such a term into an entry.
 */
export const isExhaustedTerm = (term: Term, wallMs: number): boolean =>
  term > ceilingAt(wallMs + EXHAUSTED_MS);
