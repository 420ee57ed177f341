/**
 * Backfill: fetches given versions and all their missing ancestors from one peer, ahead of regular
 * replication. A host that is still syncing 100,000 versions can then vote and write at one address
 * within a second or two.
 * @module
 */
import type { VersionId } from '../../base/brands.ts';
import type { ReceiveBuffer } from './receive-buffers.ts';
import type { VersionStore } from './store.ts';
import type { SyncClient } from './sync-client.ts';
import type { Version } from './version.ts';
import { MAX_WANTS } from './wire.ts';

export interface BackfillDeps {
  readonly store: Pick<VersionStore, 'has'>;
  /** Holds the versions until all their ancestors have arrived. */
  readonly buffer: ReceiveBuffer;
  /** Verifies envelopes, and skips invalid ones. */
  readonly verify: (envelopes: readonly Uint8Array[]) => Promise<readonly Version[]>;
  readonly add: (versions: readonly Version[]) => Promise<unknown>;
}

/** Longer histories are left to regular replication. */
const MAX_VERSIONS = 16_384;

/**
 * Stores the versions and their ancestors, or nothing if they exceed the limits.
 * @throws the errors of `SyncClient.get`.
 */
export async function backfill(
  client: SyncClient,
  ids: readonly VersionId[],
  { store, buffer, verify: open, add }: BackfillDeps,
): Promise<void> {
  const seen = new Set<VersionId>();
  let wanted: VersionId[] = [];
  const want = async (some: readonly VersionId[]): Promise<void> => {
    for (const id of some) {
      if (seen.has(id) || (await store.has(id))) continue;
      seen.add(id);
      wanted.push(id);
    }
  };
  await want(ids);
  for (let request = 1; wanted.length > 0; request++) {
    const ids = wanted.slice(0, MAX_WANTS);
    // If a parent is missing too, older ancestors probably are, so request them in bulk.
    const past = request > 1 ? { past: true } : {};
    const { done, versions } = await client.get({ ids, pins: [], ...past });
    const received = await open(versions);
    for (const { id } of received) seen.add(id);
    const covered = new Set([...ids.slice(0, done), ...received.map(({ id }) => id)]);
    wanted = wanted.filter((id) => !covered.has(id));
    if (!received.every((version) => buffer.add(version))) return;
    for (const { parents } of received) {
      await want(parents);
      if (seen.size > MAX_VERSIONS) return;
    }
  }
  await add(buffer.versions());
}
