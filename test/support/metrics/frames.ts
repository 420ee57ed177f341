/** Reads from a daemon's metrics how many frames it has received. */
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import type { TestNode } from '../cluster.ts';

/** The counts are NaN for a release without the metric. */
export async function framesReceived(node: TestNode): Promise<Record<'direct' | 'gossip', number>> {
  const metrics = await new Promise<string>((resolve, reject) => {
    const options = { socketPath: node.socketPath, path: '/metrics', agent: false };
    request(options, (response) => resolve(text(response)))
      .on('error', reject)
      .end();
  });
  const count = (stream: string): number =>
    Number(metrics.match(`bzzz_frames_received_total\\{stream="${stream}"\\} (\\d+)`)?.[1]);
  return { direct: count('direct'), gossip: count('gossip') };
}
