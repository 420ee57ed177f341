/** Topics for transport tests. Each has a rate-limit budget, but no handler in a bare `Network`. */
import type { Topic } from '../../src/base/budgets.ts';

/** Allows the largest requests and responses. */
export const ECHO = 'mpc/certs' satisfies Topic;
export const DATA = 'mpc/propose' satisfies Topic;
export const OTHER = 'versions/get' satisfies Topic;
export const NOTE = 'election' satisfies Topic;
export const GOSSIP = 'mpc/session' satisfies Topic;
/** Has no budget, like a topic from a newer release. */
export const UNKNOWN = 'nobody' as Topic;
