/**
 * Writes a snapshot's keys to an empty store: their states and seal sets, this host's shares, a pass,
 * and the work that remains for the daemon (mpc/restoration). It uses no files, so the simulator
 * runs it too.
 * @module
 */
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import type { Clock, KeyValue, Logger } from '../../base/ports.ts';
import { persistentHolders } from '../../mpc/certificate/consents.ts';
import { configHash, type HistoryDeps } from '../../mpc/certificate/history.ts';
import { planRecovery, type RecoveryPlan } from '../../mpc/certificate/recovery.ts';
import { sameHolders } from '../../mpc/key-config.ts';
import { createEntry, isHolder, type KeyEntry } from '../../mpc/keys/key-entry.ts';
import { markKeysRestored, putEntry, putFormer } from '../../mpc/keys/key-rows.ts';
import { Keystore } from '../../mpc/keys/keystore.ts';
import { displacedId } from '../../mpc/keys/pending-shares.ts';
import { issuePass } from '../../mpc/protection/pass.ts';
import { Protection } from '../../mpc/protection/protection.ts';
import type { RecoveryKey } from '../../mpc/protection/recovery-key.ts';
import { checkRecoveryList, type RecoveryEntry } from '../../mpc/protection/recovery-list.ts';
import { ageSealer, type Sealer } from '../../mpc/protection/seal.ts';
import { restoreSealSets, SEALS_TABLE } from '../../mpc/redundancy/seal-rows.ts';
import { openOwnSeal, type VerifiedSet } from '../../mpc/redundancy/seal-set.ts';
import { putConsent, putRestore, RESTORATION_TABLE } from '../../mpc/restoration/rows.ts';
import { SUITE_TABLE, suiteOf } from '../../threshold/suites/index.ts';
import type { FillDeps } from '../restore.ts';
import type { SnapshotKey } from './contents.ts';
import { chooseState, isProven } from './key-trust.ts';

export interface KeysToRestore {
  readonly clusterId: ClusterId;
  readonly self: PeerId;
  readonly createdAtMs: number;
  readonly list: readonly RecoveryEntry[];
  readonly keys: readonly SnapshotKey[];
  /** Set if the host seal may be forged, so that it cannot show which keys were protected. */
  readonly isInDoubt?: boolean;
  /** The hosts that restart a lost cluster. Undefined if this host rejoins a living one. */
  readonly hosts?: readonly PeerId[] | undefined;
}

export interface KeyDeps extends FillDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly sealer?: Sealer;
}

/** Whether a set belongs to a protected key, even if the recovery list has lost a holder since. */
const wasProtected = ({ missing, seals }: VerifiedSet): boolean =>
  missing.length === 0 || seals.some(({ needsRefresh }) => !needsRefresh);

const byEpoch = (a: VerifiedSet, b: VerifiedSet): number => a.entry.key.epoch - b.entry.key.epoch;

/**
 * Returns the plan that `key recover` will compute when the key's holders among `hosts` meet. It
 * never adds a holder, and has only proven rules, so a script may accept it.
 */
export function planKeyRecovery(
  { entry, sets }: SnapshotKey,
  hosts: readonly PeerId[],
  deps: HistoryDeps,
): RecoveryPlan | 'retired' | 'too-few-seals' | 'unconfirmed' {
  if (entry.retirement !== undefined) return 'retired';
  const source = sets
    .toSorted(byEpoch)
    .findLast(
      (set) =>
        set.seals.filter(({ holder }) => hosts.includes(holder)).length >= set.entry.key.threshold,
    )?.entry;
  if (source === undefined) return 'too-few-seals';
  const isConfirmed = sets.some(
    (set) => isProven(set) && set.entry.configHash === entry.configHash,
  );
  if (!isConfirmed || !sameHolders(source.key, entry.key)) return 'unconfirmed';
  const states = persistentHolders(entry.key)
    .filter((peer) => hosts.includes(peer))
    .map((peer) => ({ peer, current: entry.state, source: source.state }));
  let plan: RecoveryPlan;
  try {
    plan = planRecovery(states, deps);
  } catch {
    // A thief can give a key of its own an inconsistent history. That must not block other keys.
    return 'unconfirmed';
  }
  // The plan takes the newest rules, and anyone can append a change to the source's certificate.
  return configHash(plan.newest) === entry.configHash ? plan : 'unconfirmed';
}

/** Returns the entry that the restored host stores as its own. */
export function initialEntry(
  saved: SnapshotKey,
  self: PeerId,
  isRejoining: boolean,
  deps: HistoryDeps,
): KeyEntry {
  const { entry, sets } = saved;
  const { entry: chosen, needsReview } = chooseState(saved, self, isRejoining, deps);
  const { key, state, isPortable, retirement } = chosen;
  if (!retirement && !sameHolders(state.config, key)) {
    throw new BzzzError('BAD_MESSAGE', `the holders of key ${key.name} do not match its shares`, {
      why: 'the snapshot was modified',
      hint: 'use another snapshot; the offline commands can still use the shares in this one',
    });
  }
  // Startup marks only the keys that this host holds, and a forged state can deny that it does.
  const isRestored =
    needsReview ||
    (!retirement && sets.some(({ seals }) => seals.some(({ holder }) => holder === self)));
  return createEntry(state, { ...entry, isPortable, reshareEpoch: null, isRestored, needsReview });
}

/**
 * @param recoveryKeys this host's listed key, followed by any that it had before.
 * @returns the reasons why seals did not open, by key name. The other keys are still restored.
 */
export async function restoreKeys(
  root: KeyValue,
  { clusterId, self, createdAtMs, list, keys, hosts, isInDoubt }: KeysToRestore,
  recoveryKeys: readonly [RecoveryKey, ...RecoveryKey[]],
  { random, source, clock, log, certificates = {}, sealer = ageSealer }: KeyDeps,
): Promise<ReadonlyMap<string, string>> {
  const suites = certificates.suites ?? SUITE_TABLE;
  const deps = { clusterId, self, suites, sealer, random, clock, log };
  const [table, work] = [root.sub('keys'), root.sub(RESTORATION_TABLE)];
  const unopened = new Map<string, string>();
  using resources = new DisposableStack();
  const keystore = await Keystore.open({ ...deps, kv: root.sub('shares'), source });
  resources.defer(() => keystore.close());
  const protection = await Protection.open({ ...deps, store: root, keystore });
  resources.defer(() => protection.close());

  const restoreShare = async (set: VerifiedSet, current: KeyEntry): Promise<void> => {
    const { keyId, name, sid, epoch, suite } = set.entry.key;
    const seal = set.seals.find(({ holder }) => holder === self);
    if (seal === undefined) return;
    const key = recoveryKeys.find(({ recipient }) => recipient === seal.recipient);
    if (key === undefined) return void unopened.set(name, `it is sealed to ${seal.recipient}`);
    const opened = await openOwnSeal(set, self, key, deps).catch(
      (thrown: unknown) => void unopened.set(name, errorText(thrown)),
    );
    if (opened === undefined) return;
    using secret = opened.share.signingShare;
    if (sid !== current.key.sid) await table.batch(putFormer(set.entry));
    await keystore.restore(
      keyId,
      { share: opened.share, epoch, attached: new Uint8Array() },
      (back) => back.signingShare.equals(secret),
      (older) => displacedId(keyId, suiteOf(suite, suites).verifyingShareOf(older)),
    );
  };

  checkRecoveryList(list);
  // Keys that the host seal's list protects stay protected under the owner's list.
  await protection.setList(
    list,
    keys.map(({ entry }) => entry.key),
  );
  for (const saved of keys) {
    const entry = initialEntry(saved, self, hosts === undefined, deps);
    await table.batch(putEntry(entry));
    await restoreSealSets(root.sub(SEALS_TABLE), saved.sets);
    // This host may have wiped its share of a retired key. `bzzz offline` can still open the seals.
    if (entry.retirement !== undefined) continue;
    if (isInDoubt || saved.sets.some(wasProtected)) await protection.pin(entry.key);
    for (const set of saved.sets.toSorted(byEpoch)) {
      await protection.keepProtected(set.entry.key, entry.key);
      await restoreShare(set, entry);
    }
    const plan = hosts && planKeyRecovery(saved, hosts, deps);
    if (typeof plan === 'object' && isHolder(plan.config, self)) await putConsent(work, plan);
  }
  await markKeysRestored(table);
  await putRestore(work, { createdAtMs, isRejoining: hosts === undefined });
  const terms = { clusterId, host: self, nowMs: clock.wallMs() };
  const { pass, oneTimeSecret } = issuePass(recoveryKeys[0], terms, random);
  // This synced write also makes all earlier rows durable.
  await protection.unlock(pass, oneTimeSecret, { persist: true });
  return unopened;
}
