/**
 * The weights of the score that decides which voter campaigns for leader first. They are kept out
 * of score.ts so that the CLI can read their defaults without loading the scoring code.
 * @module
 */

/** Weight of each component of the score. No weight is negative, and their sum is 1. */
export interface Weights {
  readonly uptime: number;
  readonly capabilities: number;
  readonly resources: number;
  readonly network: number;
  readonly experience: number;
}

/** Used unless `BZZZ_ELECTION_WEIGHTS` is set. */
export const DEFAULT_WEIGHTS: Weights = {
  uptime: 0.3,
  capabilities: 0.2,
  resources: 0.2,
  network: 0.15,
  experience: 0.15,
};
