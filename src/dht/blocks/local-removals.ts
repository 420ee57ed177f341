/**
 * Tombstones for orphaned content (content whose authors have all left the cluster) that the
 * operator deleted from this host. A tombstone stops the host from accepting the content again.
 *
 * Tombstones are never sent to other hosts, because each operator decides only for their own disk.
 * The usual way to delete content, a signed statement to all members, would also delete the
 * replicas that others hold at this host's request. Below, `<root>` is the content's CID.
 *
 * ```
 * n/<root>   wall clock of the removal in ms, 64-bit big-endian
 * ```
 * @module
 */
import { LIMITS } from '../../base/limits.ts';
import type { Clock, KeyValue } from '../../base/ports.ts';

export interface LocalRemovalsDeps {
  /** Shared with the block store, which uses other keys. */
  readonly disk: KeyValue;
  readonly clock: Clock;
}

/** Call `open` first. */
export class LocalRemovals {
  readonly #deps: LocalRemovalsDeps;
  /** Oldest first. */
  readonly #roots = new Set<string>();

  constructor(deps: LocalRemovalsDeps) {
    this.#deps = deps;
  }

  /**
   * Loads the stored tombstones.
   * @throws DISK_FAILED.
   */
  async open(): Promise<void> {
    const found: [string, Uint8Array][] = [];
    for await (const [key, at] of this.#deps.disk.entries('n/')) found.push([key.slice(2), at]);
    found.sort(([, a], [, b]) => Buffer.compare(a, b));
    for (const [root] of found) this.#roots.add(root);
  }

  has(root: string): boolean {
    return this.#roots.has(root);
  }

  /** @throws DISK_FAILED. */
  async add(root: string): Promise<void> {
    const at = new Uint8Array(8);
    new DataView(at.buffer).setBigUint64(0, BigInt(this.#deps.clock.wallMs()));
    await this.#deps.disk.put(`n/${root}`, at, { sync: true });
    this.#roots.add(root);
    const [oldest] = this.#roots;
    if (oldest !== undefined && this.#roots.size > LIMITS.blockPins) await this.delete(oldest);
  }

  /** @throws DISK_FAILED. */
  async delete(root: string): Promise<void> {
    if (!this.#roots.delete(root)) return;
    await this.#deps.disk.del(`n/${root}`).catch((thrown: unknown) => {
      // Its row may remain, so a retry must find it.
      this.#roots.add(root);
      throw thrown;
    });
  }
}
