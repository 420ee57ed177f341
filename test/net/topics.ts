/** Topics for tests of the transport. They have a budget, and no handler in a bare network. */
import type { Topic } from '../../src/base/budgets.ts';

/** Takes the largest requests and responses. */
export const ECHO = 'mpc/certs' satisfies Topic;
export const DATA = 'mpc/propose' satisfies Topic;
export const OTHER = 'versions/get' satisfies Topic;
export const NOTE = 'election' satisfies Topic;
export const GOSSIP = 'mpc/session' satisfies Topic;
/** Has no budget, as a topic of a later release. */
export const UNKNOWN = 'nobody' as Topic;
