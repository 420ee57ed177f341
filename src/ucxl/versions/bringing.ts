/**
 * Backfill: fetches given versions and all their missing ancestors from one peer, ahead of regular
 * replication. A host that is still syncing 100,000 versions can then vote and write at one address
 * within a second or two.
 * @module
 */
import type { VersionId } from '../../base/brands.ts';
import type { Partner } from './partner.ts';
import type { ReceiveBuffer } from './receive-buffers.ts';
import type { VersionStore } from './store.ts';
import type { Version } from './version.ts';
import { WANTS } from './wire.ts';

export interface BringingDeps {
  readonly store: Pick<VersionStore, 'has'>;
  /** Holds the versions until all their ancestors have arrived. */
  readonly buffer: ReceiveBuffer;
  /** Verifies envelopes, and skips invalid ones. */
  readonly open: (envelopes: readonly Uint8Array[]) => Promise<readonly Version[]>;
  readonly add: (versions: readonly Version[]) => Promise<unknown>;
}

/** Longer histories are left to regular replication. */
const MOST = 16_384;

/**
 * Stores the versions and their ancestors, or nothing if they exceed the limits.
 * @throws the errors of `SyncClient.get`.
 */
export async function bring(
  partner: Partner,
  ids: readonly VersionId[],
  { store, buffer, open, add }: BringingDeps,
): Promise<void> {
  const asked = new Set<VersionId>();
  let wanted: VersionId[] = [];
  const want = async (some: readonly VersionId[]): Promise<void> => {
    for (const id of some) {
      if (asked.has(id) || (await store.has(id))) continue;
      asked.add(id);
      wanted.push(id);
    }
  };
  await want(ids);
  for (let round = 1; wanted.length > 0; round++) {
    const ids = wanted.slice(0, WANTS);
    // If a parent is missing too, older ancestors probably are, so request them in bulk.
    const past = round > 1 ? { past: true } : {};
    const { done, versions } = await partner.give({ ids, pins: [], ...past });
    const came = await open(versions);
    for (const { id } of came) asked.add(id);
    const isHere = new Set([...ids.slice(0, done), ...came.map(({ id }) => id)]);
    wanted = wanted.filter((id) => !isHere.has(id));
    if (!came.every((version) => buffer.add(version))) return;
    for (const { parents } of came) {
      await want(parents);
      if (asked.size > MOST) return;
    }
  }
  await add(buffer.versions());
}
