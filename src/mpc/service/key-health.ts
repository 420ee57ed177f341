/**
 * Connects the assessment of a key (redundancy/assessment.ts) to the running service: it collects the
 * facts, builds the API's view, and adds the remedy to the errors of key operations.
 * @module
 */

import type { KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError, type ErrorCode } from '../../base/errors.ts';
import { backupsOfKey } from '../../base/previous-release.ts';
import type { RedundancyView } from '../api/responses.ts';
import { currentLink } from '../certificate/history.ts';
import { epochOf } from '../certificate/link.ts';
import type { KeyServices } from '../changes/services.ts';
import { isDelegate, supplyShareHint } from '../keys/delegates.ts';
import { compactedHolders } from '../keys/key-entry.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import { earlierLinks } from '../keys/links.ts';
import {
  type Assessment,
  assessKey,
  type KeyFacts,
  lacksShare,
  type Remedy,
} from '../redundancy/assessment.ts';
import { ownUse } from '../redundancy/exchange.ts';
import { remedyText } from '../redundancy/remedy-text.ts';
import type { HolderReport } from '../redundancy/types.ts';
import { shareHint } from '../request-errors.ts';
import { connectedPeers } from '../runtime/presence.ts';

export function assess(entry: KeyEntry, services: KeyServices): Assessment {
  const { deps, self, shares, states, redundancy } = services;
  const { key, configHash } = entry;
  const measurement = redundancy.of(key.keyId);
  const status = shares.status(key.keyId);
  // This host knows its own state before its next check does.
  const updated = (report: HolderReport): HolderReport => ({
    ...report,
    ...(status === 'lost' && !lacksShare(report) && { share: 'missing' }),
    ...(status === 'stale' && !lacksShare(report) && { share: 'outdated' }),
    isUnconfirmed: false,
    ...ownUse(entry, deps),
    isChecked: true,
  });
  const holders = measurement.holders.map((one) => (one.peerId === self ? updated(one) : one));
  return assessKey({
    self,
    key,
    earlier: [...earlierLinks(entry, deps.keyring), ...compactedHolders(entry)],
    configHash,
    measurement: { ...measurement, holders },
    ...(deps.protection.list.length > 0 && { recovery: recoveryFacts(entry, services) }),
    roster: deps.roster(),
    removedAt: (peer) => deps.removedAt?.(peer),
    online: connectedPeers(deps),
    conflicts: states.conflicts.of(entry).map(({ history, ...report }) => ({
      ...report,
      epoch: history && epochOf(currentLink(history)),
      threshold: history?.config.threshold,
    })),
  });
}

type RecoveryFacts = NonNullable<KeyFacts['recovery']>;

function recoveryFacts(entry: KeyEntry, { deps, redundancy }: KeyServices): RecoveryFacts {
  const { key } = entry;
  const { sealSets } = redundancy;
  const state = (): RecoveryFacts['state'] => {
    if (!deps.protection.isProtected(key)) return 'unprotected';
    const set = sealSets.store.matchingSet(key);
    if (set === undefined) return 'unconfirmed';
    if (!set.needsRefresh) return 'protected';
    return set.link.sid === key.sid ? 'needs-refresh' : 'unconfirmed';
  };
  return {
    state: state(),
    unlisted: deps.protection.unlisted(key.parties.map(({ peerId }) => peerId)),
    snapshot: sealSets.snapshotOf(entry),
  };
}

export function redundancyView(entry: KeyEntry, services: KeyServices): RedundancyView {
  const { holders, retainedFor, remedy, snapshot, ...counts } = assess(entry, services);
  const { keyring, nameOf = (peer: PeerId): string => peer } = services.deps;
  const stepView = (step: Remedy): NonNullable<RedundancyView['fallback']> => {
    const { otherwise: _otherwise, ...fields } = step;
    const naming = { self: services.self, nameOf };
    return { ...fields, ...remedyText(step, keyring.referenceOf(entry), naming) };
  };
  return {
    ...counts,
    backups: backupsOfKey(snapshot?.isCurrent === true),
    holders: holders.map(({ peerId, share, checkedAtMs, problem }) => ({
      peerId,
      share,
      ...(checkedAtMs !== null && { checkedAt: new Date(checkedAtMs).toISOString() }),
      ...(problem && { problem }),
    })),
    ...(snapshot && {
      snapshot: {
        createdAt: new Date(snapshot.createdAtMs).toISOString(),
        isCurrent: snapshot.isCurrent,
      },
    }),
    ...(retainedFor.length > 0 && { retainedFor }),
    ...(remedy && { remedy: stepView(remedy) }),
    ...(remedy?.otherwise && { fallback: stepView(lastResort(remedy)) }),
  };
}

/** The errors with which an operation fails if its key is unusable. */
const SYMPTOMS: ReadonlySet<ErrorCode> = new Set([
  'INSUFFICIENT_PARTIES',
  'SESSION_EXPIRED',
  'SESSION_FAILED',
  'STALE_EPOCH',
]);

/** Replaces the hint of an error that the state of the key's holders explains. */
export function withRemedy(thrown: unknown, nameOrId: string, services: KeyServices): unknown {
  const { keyring } = services.deps;
  const entry = keyring.byId(nameOrId as KeyId) ?? keyring.byName(nameOrId)[0];
  if (!(thrown instanceof BzzzError) || entry === undefined || entry.retirement) return thrown;
  const { code, message, why, details, cause } = thrown;
  // On a delegate, a corrupt share is the operator's file.
  const isCorrupt = code === 'SHARE_CORRUPT' && !isDelegate(entry.key, services.self);
  const isAboutShare = isCorrupt || thrown.hint === shareHint(entry.key.name);
  const isStopped = details.rule === 'stopped';
  if (!isAboutShare && !isStopped && !SYMPTOMS.has(code)) return thrown;
  const { state, holders, remedy } = redundancyView(entry, services);
  // If holders are merely offline or stopped, the error's own hint is accurate.
  const isShareGone = holders.some(
    (one) => lacksShare(one) || one.share === 'unconfirmed' || one.problem === 'removed',
  );
  const isExplained = isShareGone && (isAboutShare || state === 'unusable');
  if (remedy === undefined || !isExplained) return thrown;
  return new BzzzError(code, message, { ...(why && { why }), hint: remedy.text, details, cause });
}

/** Adds the hint to supply a delegate's share, if a signature failed for lack of one. */
export function withDelegateHint(
  thrown: unknown,
  nameOrId: string,
  services: KeyServices,
): unknown {
  const { keyring } = services.deps;
  const entry = keyring.byId(nameOrId as KeyId) ?? keyring.byName(nameOrId)[0];
  if (!(thrown instanceof BzzzError) || entry === undefined) return thrown;
  const { key } = entry;
  const { code, message, why, details, cause } = thrown;
  const isRefusal = code === 'REFUSED_BY_POLICY' && details.rule === undefined;
  if (!isRefusal && code !== 'SESSION_EXPIRED') return thrown;
  const usable = assess(entry, services).holders.filter(({ problem }) => problem === undefined);
  const others = usable.filter(({ peerId }) => !isDelegate(key, peerId));
  // Only the host that serves a request gets a file, so one delegate must make up the shortage.
  if (others.length !== key.threshold - 1 || usable.length < key.threshold) return thrown;
  const hint = isRefusal
    ? supplyShareHint(key)
    : `${supplyShareHint(key)}; otherwise ${thrown.hint}`;
  return new BzzzError(code, message, { ...(why && { why }), hint, details, cause });
}

const lastResort = (step: Remedy): Remedy => (step.otherwise ? lastResort(step.otherwise) : step);
