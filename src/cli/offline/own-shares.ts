/**
 * Reads this host's shares from backups and snapshots, for `key recover --from`. The command
 * decrypts the files itself, because the daemon's sandbox may not be able to read them, and the
 * daemon must never see a recovery key.
 * @module
 */
import type { KeyId } from '../../base/brands.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import { encodeSuppliedShare } from '../../mpc/keys/supplied-share.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { readSources, type SourceOptions } from './sources.ts';

/**
 * Returns the encoded shares of each key, by key id.
 * @throws BAD_USAGE for another host's backup or recovery key; the errors of `readSources`.
 */
export async function readOwnShares(
  context: Context,
  client: ControlClient,
  options: SourceOptions,
  keys: readonly KeyView[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const self = await client.invoke('GET /v1/status');
  const [first, second] = keys;
  const filter = first !== undefined && second === undefined ? { only: first.keyId } : {};
  using set = await readSources(context, options, { self, ...filter });
  const found = new Map(keys.map(({ keyId }) => [keyId, new Set<string>()]));
  const unused = new Set(options.from);
  for (const { file, saved } of set.sources) {
    for (const [keyId, shares] of found) {
      for (const { entry, share } of saved.keys.get(keyId as KeyId)?.states ?? []) {
        if (share === undefined) continue;
        const { certificate, state } = entry;
        shares.add(encodeSuppliedShare({ certificate, config: state.config, share }));
        unused.delete(file);
      }
    }
  }
  for (const file of context.json ? [] : unused) {
    context.warnAlways([`${file} has no share of the keys to recover`]);
  }
  return new Map([...found].map(([keyId, shares]) => [keyId, [...shares]]));
}
