/**
 * Format 6: the derived rows of purges.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import type { KeyValue } from '../../base/ports.ts';

export async function migrateVersions(root: KeyValue): Promise<void> {
  const versions = root.sub('versions');
  await eraseAgain(versions, await root.get('node!boot'));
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
