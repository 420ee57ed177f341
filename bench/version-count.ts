import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import type { TestNode } from '../test/support/cluster.ts';

/** Returns the number of versions that a daemon stores, without those that it has dropped. */
export async function versionsOn({ socketPath }: TestNode): Promise<number> {
  const [response] = (await once(get({ socketPath, path: '/metrics' }), 'response')) as [
    IncomingMessage,
  ];
  return Number(/^bzzz_versions (\S+)$/m.exec(await text(response))?.[1]);
}
