/** Reads from a daemon's metrics how many frames it has received. */
import type { TestNode } from '../cluster.ts';

/** The counts are NaN for a release without the metric. */
export async function framesReceived(node: TestNode): Promise<Record<'direct' | 'gossip', number>> {
  const metrics = await node.control(30_000).text('GET', '/metrics');
  const count = (stream: string): number =>
    Number(metrics.match(`bzzz_frames_received_total\\{stream="${stream}"\\} (\\d+)`)?.[1]);
  return { direct: count('direct'), gossip: count('gossip') };
}
