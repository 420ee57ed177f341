/**
 * Loads the values that listings and watches deliver with their versions.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import { LIMITS } from '../../../base/limits.ts';
import { pathOfAddress } from '../../file-paths.ts';
import type { ContentStore } from '../store/content-store.ts';
import type { Version } from '../store/version.ts';

/** The parts of `Purges` and `SmallContentFetcher` that a read of a value needs. */
interface ValuesDeps {
  readonly contents: Pick<ContentStore, 'get'>;
  readonly purges: {
    markerOf(version: ValueRef): Promise<unknown>;
    purgedContent(pin: string): Promise<unknown>;
  };
  readonly fetcher: {
    findAll(
      pins: ReadonlySet<string>,
      failed: Set<PeerId>,
      signal: AbortSignal,
    ): Promise<ReadonlyMap<string, Uint8Array>>;
  };
}

export interface Value {
  /** The plain path of the address, if it has one. */
  readonly path?: string;
  readonly size?: number;
  readonly type?: string;
  /** In hex. Absent for a deletion, and for content that is large, purged or unavailable. */
  readonly bytes?: string;
}

export type ValueRef = Pick<Version, 'at' | 'id' | 'pin' | 'size' | 'type'>;

/** The most contents in one request to a peer. */
const FETCH_BATCH = 64;

/** Returns the value of each version. @throws DISK_FAILED. */
export async function loadValues(
  deps: ValuesDeps,
  versions: readonly ValueRef[],
): Promise<readonly Value[]> {
  const pins: (string | undefined)[] = [];
  const contents = new Map<string, Uint8Array | undefined>();
  for (const version of versions) {
    const { pin, size } = version;
    const isReadable =
      pin !== null &&
      size <= LIMITS.contentBytes &&
      (await deps.purges.markerOf(version)) === undefined &&
      (await deps.purges.purgedContent(pin)) === undefined;
    pins.push(isReadable ? pin : undefined);
    if (isReadable && !contents.has(pin)) contents.set(pin, await deps.contents.get(pin));
  }
  // A quorum read and anti-entropy both deliver a version before its content.
  const missing = [...contents].flatMap(([pin, bytes]) => (bytes === undefined ? [pin] : []));
  const failed = new Set<PeerId>();
  const { signal } = new AbortController();
  for (let i = 0; i < missing.length; i += FETCH_BATCH) {
    const batch = new Set(missing.slice(i, i + FETCH_BATCH));
    for (const [pin, bytes] of await deps.fetcher.findAll(batch, failed, signal))
      contents.set(pin, bytes);
  }
  return versions.map(({ at, pin, size, type }, i) => {
    const path = pathOfAddress(at);
    const bytes = contents.get(pins[i] ?? '');
    return {
      ...(path !== undefined && { path }),
      ...(pin !== null && { size, type }),
      // The stated sizes bound a page, and a faulty author could understate one.
      ...(bytes?.length === size && { bytes: toHex(bytes) }),
    };
  });
}
