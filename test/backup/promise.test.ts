/**
 * A holder that agrees to a key change promises not to agree to a competing one. The promise must
 * be in its backup. Otherwise a restored holder could agree to a second change, and the key would
 * fork.
 */
import { afterEach, expect, it } from 'vitest';
import { forever, restoreDisk, TestCluster, type TestNode, until } from '../mpc/service/cluster.ts';
import { backupItems } from '../support/backups.ts';
import { memoryKeyValue } from '../support/world.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

/** Builds the disk of a restored node. The shares keep their existing encryption. */
async function restored({ disk, deps }: TestNode): Promise<Map<string, Uint8Array>> {
  const next = new Map([...disk].filter(([key]) => key.startsWith('shares!')));
  const items = await backupItems(memoryKeyValue(disk), deps.keystore);
  const store = memoryKeyValue(next);
  for (const item of items) if ('row' in item) await store.sub(item.table).put(...item.row);
  return next;
}

it('a restored holder keeps its promise to a key change, and the change completes', async () => {
  cluster = await TestCluster.start(3);
  // The dealers are the holders with the lowest ids, so silencing the last one does not block
  // dealing.
  const inOrder = cluster.nodes.toSorted((x, y) => (x.peerId < y.peerId ? -1 : 1));
  const [a, b, c] = inOrder as [TestNode, TestNode, TestNode];
  const participants = cluster.nodes.map(({ peerId }) => peerId);
  const request = { name: 'release', suite: 'ed25519', threshold: 2, participants } as const;
  await a.party.createKey(request, forever());
  const epochs = () => [a, b].map(({ party }) => party.key('release').epoch);
  await until('all hold it', () =>
    cluster.nodes.every(({ party }) => party.key('release').status === 'active'),
  );
  // Drop its promise, so that the others keep waiting for it. Also drop theirs, or it could
  // assemble the whole certificate and send it to them.
  cluster.net.tamper = ({ from, to, body }) =>
    [from, to].includes(c.peerId) && Buffer.from(body).includes('statement') ? 'drop' : 'pass';
  const change = a.party.changeKey(
    { key: 'release', participants: [a.peerId, b.peerId] },
    forever(),
  );
  const has = ({ disk }: TestNode, prefix: string) =>
    [...disk.keys()].some((key) => key.startsWith(prefix));
  await until(
    'all have promised',
    () => has(c, 'sessions!k/') && has(a, 'shares!p/') && has(b, 'shares!p/'),
    10_000,
  );
  const disk = await restored(c);
  await cluster.kill(c);
  restoreDisk(c, disk);
  cluster.net.tamper = () => 'pass';
  await cluster.boot(c);
  expect((await change).epoch).toBe(1);
  await until('both have it', () => epochs().every((epoch) => epoch === 1));
});
