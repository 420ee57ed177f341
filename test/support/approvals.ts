/** Plays the operators who approve key changes on their daemons. */
import type { TestNode } from './cluster.ts';
import { until } from './cluster.ts';

/** A key change that is waiting for approval. */
export interface PendingChange {
  readonly sessionId: string;
  readonly state: string;
  readonly retires: boolean;
  readonly waitingFor: readonly string[];
}

/** Returns the changes of a key that a node knows about. */
export const changesOf = async (node: TestNode, key: string): Promise<readonly PendingChange[]> =>
  (await node.get<{ changes?: PendingChange[] }>(`/v1/keys/${key}`)).changes ?? [];

/** Waits until a change of the key needs the approval of this node's operator. */
export const awaitPendingChange = (node: TestNode, key: string): Promise<PendingChange> =>
  until(`${node.name} asks about key ${key}`, async () => {
    const changes = await changesOf(node, key);
    return changes.find(
      ({ state, waitingFor }) => state === 'open' && waitingFor.includes(node.peerId),
    );
  });

/** Runs a request that changes a key, and approves the change on each of `nodes`. */
export async function withApprovals<T>(
  nodes: readonly TestNode[],
  key: string,
  request: Promise<T>,
): Promise<T> {
  let over = false;
  const decide = async (node: TestNode): Promise<void> => {
    while (!over) {
      // A node that is down or does not know the key yet has nothing to approve.
      const changes = node.running ? await changesOf(node, key).catch(() => []) : [];
      for (const { sessionId, state, waitingFor } of changes) {
        if (over || state !== 'open' || !waitingFor.includes(node.peerId)) continue;
        // Other approvals may already have been enough.
        await node.post(`/v1/sessions/${sessionId}/approve`).catch(() => undefined);
      }
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  };
  for (const node of nodes) void decide(node);
  // A frozen node never responds, so the request completes without it.
  return request.finally(() => {
    over = true;
  });
}
