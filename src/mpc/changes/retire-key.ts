/**
 * An operator's requests to end the use of a key: on this host alone and at once, or everywhere,
 * once operators on threshold-many holders agree (changes/desk.ts).
 * @module
 */
import type { ChangeId } from '../../base/brands.ts';
import type { RetireKeyRequest } from '../api/requests.ts';
import { checkInUse } from '../certificate/retirement.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import type { StopReason } from '../keys/stopped-keys.ts';
import type { SessionKind } from '../runtime/kind.ts';
import type { KeyServices } from './services.ts';

/**
 * Ends the use of a key on this host. The other holders sign without it.
 * @throws DISK_FAILED.
 */
export async function stopKey(
  entry: KeyEntry,
  reason: StopReason,
  { deps, shares }: Pick<KeyServices, 'deps' | 'shares'>,
  kinds: readonly SessionKind[],
): Promise<void> {
  const { keyId, name } = entry.key;
  await shares.stop(entry, reason);
  for (const kind of kinds) kind.onKeyStopped?.(keyId);
  deps.logger.warn({ keyId, name }, 'a key was stopped on this host');
  deps.emit('key.stopped', { keyId, name });
}

/** Throws unless the client is the owner of this node. @param why explains the refusal. */
export type RequireOwner = (why: string) => void;

/**
 * Uses a key again that was stopped on this host, and withdraws this host's consent to its
 * retirement. Clients other than the owner can only lift a stop by `key stop`.
 * @throws REFUSED_BY_POLICY for a key that was retired everywhere; what `requireOwner` throws.
 */
export async function startKey(
  entry: KeyEntry,
  requireOwner: RequireOwner,
  { deps, shares, changes }: Pick<KeyServices, 'deps' | 'shares' | 'changes'>,
): Promise<void> {
  const { keyId, name } = entry.key;
  checkInUse({ ...entry, isRestored: false }, { isStopped: () => false });
  if (entry.isRestored) requireOwner('the key was restored from a backup');
  const retirements = changes
    .of(keyId)
    .filter(({ change }) => change.after === null && change.answer === 'approved');
  if (retirements.length > 0) requireOwner('it would withdraw the consent to retire the key');
  await deps.keyring.confirm(keyId);
  await shares.start(entry, (reason) => {
    if (reason === undefined || reason === 'stopped') return;
    requireOwner('the key was not stopped with `bzzz key stop`');
  });
  for (const { sessionId } of retirements) {
    await changes.deny(sessionId as ChangeId, 'the key was started again');
  }
  deps.logger.info({ keyId, name }, 'a key is in use on this host again');
  deps.emit('key.started', { keyId, name });
}

/**
 * Stops a key here, and asks the operators of its holders to end it for everybody.
 * @throws NOT_FOUND, CONFLICT for the key; REFUSED_BY_POLICY for a host that may not ask.
 */
export async function retireKey(
  { key: name, wipe = false }: RetireKeyRequest,
  services: Pick<KeyServices, 'deps' | 'shares' | 'changes'>,
  kinds: readonly SessionKind[],
): Promise<void> {
  const entry = services.deps.keyring.get(name);
  if (entry.retirement === undefined) {
    await services.changes.ask(entry, null);
    await stopKey(entry, 'retired', services, kinds);
  }
  if (!wipe) return;
  for (const kind of kinds) kind.onErasingShares?.(entry.key.keyId);
  await services.shares.wipe(entry);
}
