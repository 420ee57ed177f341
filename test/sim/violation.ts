/**
 * The invariant violations that the simulators report. src/INVARIANTS.md defines the numbered ids.
 */

export const INVARIANTS = [
  'E1',
  'E2',
  'E3',
  'E4',
  'E5',
  'E6',
  'E7',
  'E8',
  'M1',
  'M2',
  /** The rules for a resting election, which rest-checker.ts lists. */
  'REST',
  'S1',
  'S2',
  'S3',
  'S4',
  'S5',
  'S6',
  'S7',
  'S8',
  'N1',
  'N2',
  'N4',
  /** The rules for the OT setups of ECDSA, which sessions/ecdsa/observer.ts lists. */
  'OT',
  'K1',
  'K2',
  'K4',
  'A1',
  'A2',
  'A5',
  'A8',
  'A9',
  'A10',
  'A11',
  'A12',
  'A13',
  'A14',
  /** Properties of a key's history, which the simulator in keys/ defines. */
  'ROLLBACK',
  'EPOCH',
  'FORGED',
  'EXPIRY',
  'GROWTH',
  'DURABLE',
  'ERASURE',
  'SPLIT',
  'DEALING',
  'LIVENESS',
  /** The outcomes that the simulator in lifecycle/ checks. */
  'RECOVERABLE',
  'SECRET',
  'AUTHORIZED',
  'TRUTHFUL',
  /** The outcomes that the simulator in ca/ checks. */
  'REVOKED',
  'LISTED',
  /** Every request gets exactly one response, and nothing throws. */
  'ANSWER',
  'LOOP',
] as const;

export type Invariant = (typeof INVARIANTS)[number];

/** Thrown at the first violation, because the rest of the run would be meaningless. */
export class Violation extends Error {
  readonly invariant: Invariant;
  constructor(invariant: Invariant, message: string) {
    super(`${invariant}: ${message}`);
    this.invariant = invariant;
  }
}
