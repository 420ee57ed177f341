/** Makes sessions wait, by stopping holders whose connections stay open. */
import type { TestNode } from './cluster.ts';

export async function whileFrozen<T>(
  nodes: readonly TestNode[],
  action: () => Promise<T>,
): Promise<T> {
  for (const node of nodes) await node.kill('SIGSTOP');
  try {
    return await action();
  } finally {
    for (const node of nodes) await node.kill('SIGCONT');
  }
}
