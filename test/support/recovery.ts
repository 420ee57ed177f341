/** Sets up recovery keys on real daemons. */
import { appendFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster, TestNode } from './cluster.ts';

/**
 * Creates a recovery key for each host that lacks one, and sets the list on the running hosts.
 * @returns the key files by host name.
 */
export async function protect(
  cluster: Cluster,
  nodes: readonly TestNode[] = cluster.nodes,
): Promise<ReadonlyMap<string, string>> {
  const list = join(cluster.home, 'hosts.txt');
  const files = new Map<string, string>();
  for (const node of nodes) {
    const file = join(cluster.home, `${node.name}.key`);
    files.set(node.name, file);
    if (existsSync(file)) continue;
    const keygen = ['recovery', 'keygen', node.name, '--out', file];
    const { recipient, passKey } = await node.json<{ recipient: string; passKey: string }>(keygen);
    appendFileSync(list, `${node.name} ${recipient} ${passKey}\n`);
  }
  for (const node of nodes) if (node.running) await node.json(['recovery', 'set', list]);
  return files;
}
