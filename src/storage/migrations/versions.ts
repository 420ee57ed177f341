/**
 * Format 6: the derived rows of purges and of the retention policy.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import type { KeyValue } from '../../base/ports.ts';

export async function migrateVersions(root: KeyValue): Promise<void> {
  const versions = root.sub('versions');
  await eraseAgain(versions, await root.get('node!boot'));
  await rescanForAuthors(versions);
}

/**
 * Release 0.3 accepted revoked contents. `z/b` has the last run that refused them. Unless that is
 * the last run of all, they are erased again.
 */
async function eraseAgain(kv: KeyValue, lastRun: Uint8Array | undefined): Promise<void> {
  const refusedIn = await kv.get('z/b');
  if (refusedIn) await kv.del('z/b');
  if (refusedIn && lastRun && equalBytes(refusedIn, lastRun)) return;
  for await (const [key] of kv.entries('z/p/'))
    await kv.put(`z/t/${key.slice('z/p/'.length)}`, new Uint8Array());
}

/** Candidates for pruning once had no author. Without its cursor, the scan writes them again. */
async function rescanForAuthors(kv: KeyValue): Promise<void> {
  for await (const [, author] of kv.entries('x/')) if (author.length === 0) return kv.del('x');
}
