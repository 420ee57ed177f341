/**
 * Brings the newest versions of one address here, and all that they were built on. So a host that
 * is still getting 100,000 versions can vote and write at that address within a second or two.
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
  /** Holds the versions until their history is complete. */
  readonly buffer: ReceiveBuffer;
  /** Verifies versions. Leaves out what cannot be read. */
  readonly open: (envelopes: readonly Uint8Array[]) => Promise<readonly Version[]>;
  readonly add: (versions: readonly Version[]) => Promise<unknown>;
}

/** Longer histories come with the feed. */
const MOST = 16_384;

/** Adds all of it, or nothing. @throws as `Partner.give`. */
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
    // Where the parent is missing too, more are.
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
