/**
 * Lists the large content on this host that has too few replicas, with the files that use it.
 * @module
 */

import type { UnderReplicatedResponse } from '../../schemas/schemas.ts';
import { nextTurn } from '../../system/system.ts';
import type { VersionStore } from '../../ucxl/versions/store/store.ts';
import type { Records } from './records.ts';

/** Versions scanned before yielding to the event loop. */
const YIELD_EVERY = 256;

/** @throws DISK_FAILED. */
export async function listUnderReplicated({
  content,
  files,
  peerSpace,
}: Pick<Records, 'content' | 'files' | 'peerSpace'>): Promise<UnderReplicatedResponse> {
  const { blocks } = content;
  const found = blocks.ledger.underReplicated();
  const { unchecked } = blocks.status();
  const versions = await versionsByPin(
    files.store,
    found.map(({ root }) => root),
  );
  const contents = await Promise.all(
    found.map(async ({ root, isBelowQuorum, refusals, ...rest }) => ({
      pin: root,
      ...rest,
      belowQuorum: isBelowQuorum,
      refusals: await peerSpace.explain(refusals, { large: rest.size }),
      files: [...(versions.get(root) ?? [])].map(([address, version]) => ({ address, version })),
    })),
  );
  return { contents, unchecked };
}

/** Returns the addresses that refer to each pin, with the number of their last such version. */
async function versionsByPin(
  store: VersionStore,
  pins: readonly string[],
): Promise<ReadonlyMap<string, ReadonlyMap<string, number>>> {
  const found = new Map(pins.map((pin) => [pin, new Map<string, number>()]));
  if (found.size === 0) return found;
  await store.indexed();
  let scanned = 0;
  for (const [pin, addresses] of found) {
    for await (const n of store.references(pin)) {
      for await (const [{ at, seq }] of store.records(n, n + 1)) addresses.set(at, seq);
      if (++scanned % YIELD_EVERY === 0) await nextTurn();
    }
  }
  return found;
}
