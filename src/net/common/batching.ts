/**
 * Batching for work that every member does in response to one event, such as a join or an election.
 * If each of n hosts contacts all others, that event costs n² messages. In a large cluster, a burst
 * of joins then delays heartbeats, which causes elections and so more of the same work.
 * @module
 */

/** Clusters up to this size need no batching. */
const SMALL_CLUSTER = 5;
const MS_PER_MEMBER = 200;
const MAX_MS = 10_000;

export const isLargeCluster = (members: number): boolean => members > SMALL_CLUSTER;

/**
 * Whether a host of a large cluster is connected to a majority. Such a host need not look for the
 * other members: when one of them reaches any host, announcements spread its address.
 */
export const isWellConnected = (members: number, missing: number): boolean =>
  isLargeCluster(members) && 2 * missing < members;

/**
 * How long to collect events before reacting to them: 0 in a small cluster, 1 s with 10 members,
 * and 9 s with 50. The messages that a host receives per second then do not grow with the cluster.
 */
export const batchingMs = (members: number): number =>
  Math.min(MAX_MS, Math.max(0, members - SMALL_CLUSTER) * MS_PER_MEMBER);
