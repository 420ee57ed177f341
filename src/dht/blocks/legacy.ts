/**
 * Completes stored data that needs this host's signature, and that no migration can therefore write.
 * @module
 */
import type { StatementStore } from './statement-store.ts';
import type { BlockStore } from './store.ts';

/** Whether this host's journal shows that the content was stored through this host. */
export type WasStoredHere = (root: string) => Promise<boolean>;

/**
 * Release 0.1 signed no keep statements. Signs one for the content that this host stored while it
 * already held it for another host.
 * @throws DISK_FAILED.
 */
export async function signUnclaimedContent(
  store: BlockStore,
  statements: StatementStore,
  wasStoredHere: WasStoredHere,
): Promise<void> {
  for (const { root } of store.pins()) {
    if (statements.about(root).length === 0 && (await wasStoredHere(root)))
      await statements.addMissing(root);
  }
}
