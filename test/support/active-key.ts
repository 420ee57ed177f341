/** `key create` returns when its own host has the key. The other holders store theirs a little later. */
import { type TestNode, until } from './cluster.ts';

/** Waits until each of `holders` can use its share of a key. */
export async function untilActive(holders: readonly TestNode[], name: string): Promise<void> {
  for (const node of holders) {
    await until(`key ${name} is active on ${node.name}`, async () => {
      const { status } = await node.get<{ status: string }>(`/v1/keys/${name}`);
      return status === 'active';
    });
  }
}
