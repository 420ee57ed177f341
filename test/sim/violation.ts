/** What a run may find, by names of the project's invariants. */

export type Invariant =
  | 'E1'
  | 'E2'
  | 'E3'
  | 'E4'
  | 'E5'
  | 'E6'
  | 'E7'
  | 'E8'
  | 'S1'
  | 'S2'
  | 'S3'
  | 'S4'
  | 'S5'
  | 'S6'
  | 'N1'
  | 'N2'
  | 'K1'
  | 'K2'
  | 'K4'
  | 'A1'
  | 'A2'
  | 'A5'
  | 'A8'
  | 'A9'
  /** The history of a key; keys/judge.ts explains these. */
  | 'ROLLBACK'
  | 'ROLLBACK_IN_RESHARE'
  | 'ROLLBACK_WHEN_FULL'
  | 'ROLLBACK_BY_REWRITE'
  | 'EPOCH'
  | 'FORGED'
  | 'EXPIRY'
  | 'GROWTH'
  | 'DURABLE'
  | 'ERASURE'
  | 'SPLIT'
  | 'DEALING'
  | 'LIVENESS'
  /** Every wish is answered once; nothing is thrown. */
  | 'ANSWER'
  | 'LOOP';

/** Thrown at the first fault: what comes after it means nothing. */
export class Violation extends Error {
  readonly invariant: Invariant;
  constructor(invariant: Invariant, message: string) {
    super(`${invariant}: ${message}`);
    this.invariant = invariant;
  }
}
