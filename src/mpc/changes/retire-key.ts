/**
 * Operator commands that disable a key. `key stop` and `key start` affect only this host and take
 * effect immediately. `key retire` disables the key everywhere, once the operators of enough
 * holders have consented (manager.ts).
 * @module
 */

import type { ChangeId } from '../../base/brands.ts';
import type { RetireKeyRequest } from '../api/requests.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import type { StopReason } from '../keys/stopped-keys.ts';
import { checkInUse, usabilityOf } from '../keys/usability.ts';
import type { SessionKind } from '../runtime/kind.ts';
import { waitForEnd } from './change-rules.ts';
import type { KeyServices } from './services.ts';

/** How long `key retire` waits for an agreed retirement to be written to disk. */
const APPLY_MS = 5_000;

/**
 * Disables a key on this host. The other holders can still sign.
 * @throws DISK_FAILED.
 */
export async function stopKey(
  entry: KeyEntry,
  reason: StopReason,
  { deps, shares }: Pick<KeyServices, 'deps' | 'shares'>,
  kinds: readonly SessionKind[],
): Promise<void> {
  const { keyId, name } = entry.key;
  try {
    await shares.stop(entry, reason);
  } finally {
    // The key is stopped even if the write fails.
    for (const kind of kinds) kind.onKeyStopped?.(keyId);
    deps.log.warn({ keyId, name }, 'key stopped on this host');
    deps.emit('key.stopped', { keyId, name });
  }
}

/**
 * Throws unless the client is this node's owner.
 * @param why the reason that the owner is required.
 */
export type RequireOwner = (why: string) => void;

/**
 * Re-enables a key that was stopped on this host, and withdraws this host's consent to retire it.
 * Clients other than the owner can undo only a `key stop`.
 * @throws REFUSED_BY_POLICY if the key is retired, or protected and unconfirmed after a restore;
 * the error of `requireOwner`.
 */
export async function startKey(
  entry: KeyEntry,
  requireOwner: RequireOwner,
  services: Pick<KeyServices, 'deps' | 'shares' | 'changes'>,
): Promise<void> {
  const { deps, shares, changes } = services;
  const { keyId, name } = entry.key;
  checkInUse(entry, deps, ['stopped', 'needs-start']);
  if (usabilityOf(entry, deps) === 'needs-start')
    requireOwner('the key was restored from a backup');
  const retirements = changes
    .of(keyId)
    .filter(({ change }) => change.after === null && change.answer === 'approved');
  if (retirements.length > 0)
    requireOwner("starting the key would withdraw this host's consent to retire it");
  if (!(await deps.keyring.confirm(keyId, entry)))
    return startKey(deps.keyring.get(keyId), requireOwner, services);
  await shares.start(entry, (reason) => {
    if (reason === undefined || reason === 'stopped') return;
    requireOwner('the key was not stopped with `bzzz key stop`');
  });
  for (const { sessionId } of retirements) {
    await changes.deny(sessionId as ChangeId, 'the key was started again');
  }
  deps.log.info({ keyId, name }, 'key started on this host');
  deps.emit('key.started', { keyId, name });
}

/**
 * Stops a key on this host, and proposes its retirement to the other holders' operators.
 * @throws NOT_FOUND or CONFLICT for the key name; REFUSED_BY_POLICY if this host may not propose
 * it.
 */
export async function retireKey(
  { key: name, wipe = false }: RetireKeyRequest,
  services: Pick<KeyServices, 'deps' | 'shares' | 'changes' | 'states' | 'redundancy'>,
  kinds: readonly SessionKind[],
): Promise<void> {
  const entry = services.deps.keyring.get(name);
  if (entry.retirement === undefined) {
    const id = await services.changes.propose(entry, null);
    await stopKey(entry, 'retired', services, kinds);
    if (services.changes.find(id)?.change.state === 'agreed')
      await waitForEnd(id, APPLY_MS, new AbortController().signal, services);
  }
  const { keyId } = entry.key;
  if (wipe) {
    for (const kind of kinds) kind.onErasingShares?.(keyId);
    if (services.states.proofs.isRequired(entry.key))
      await services.states.proofs.beforeWipe(keyId);
    await services.shares.wipe(entry);
    await services.redundancy.sealSets.store.wipe(keyId);
  }
  if (services.deps.keyring.get(keyId).retirement !== undefined)
    await services.states.collectConfirmations(keyId);
  else if (wipe) await services.states.pushProofs(keyId);
}
