/**
 * Finds what an operator should know about the history of a key: an unconfirmed change, an
 * undecided reshare, a certificate that is filling up, another key with the same public key, or first
 * holders that nobody has vouched for.
 * @module
 */

import { isExpired, mayUseKey, signingRulesOf } from '../../access/permissions.ts';
import type { PeerId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import type { WarningId } from '../../base/warning-ids.ts';
import type { KeyView } from '../api/responses.ts';
import { historyUsage } from '../certificate/capacity.ts';
import { firstLink } from '../certificate/history.ts';
import { unverifiedHolders } from '../key-origin.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import { ruleApprovals } from '../keys/key-labels.ts';
import { dkgPeers } from '../proposal.ts';
import { isTerminal } from '../sessions/fold.ts';
import type { KeyServices } from './services.ts';

type NoticeServices = Pick<KeyServices, 'deps' | 'options' | 'states' | 'redundancy'>;
type Notices = Pick<
  KeyView,
  | 'lastChange'
  | 'undecidedReshare'
  | 'historyPercent'
  | 'duplicate'
  | 'guardWarnings'
  | 'unverifiedHolders'
>;

const WARNING_PERCENT = 75;

/** Returns the notices as fields of the key's view. */
export function noticesOf(entry: KeyEntry, services: NoticeServices): Notices {
  const lastChange = services.states.confirmations.view(entry);
  // Clients rely on this field, so a forger must not be able to remove it by retiring the key.
  const isHardened = services.deps.roster().hardenedAt !== undefined;
  const unverified = isHardened ? unverifiedHoldersOf(entry, services) : [];
  const permanent = {
    ...(lastChange && { lastChange }),
    ...(unverified.length > 0 && { unverifiedHolders: unverified }),
  };
  if (entry.retirement !== undefined) return permanent;
  const undecidedReshare = undecidedReshareOf(entry, services);
  const historyPercent = percentOf(entry);
  const other = services.deps.keyring.duplicateOf(entry);
  const guardWarnings = guardWarningsOf(entry, services);
  return {
    ...(guardWarnings.length > 0 && { guardWarnings }),
    ...permanent,
    ...(undecidedReshare && { undecidedReshare }),
    ...(historyPercent >= WARNING_PERCENT && { historyPercent }),
    ...(other && { duplicate: { keyId: other.key.keyId, proven: isProven(entry, services) } }),
  };
}

/** Before the hardening, this is the result that hardening now would give. */
export function unverifiedHoldersOf(
  { state }: KeyEntry,
  { deps, options }: NoticeServices,
): readonly PeerId[] {
  const { proposal } = firstLink(state).signed;
  const { members, endorsedHosts } = deps.roster();
  const { trustedFormerHosts } = options.settings.current;
  const isEndorsed = (peer: PeerId): boolean =>
    endorsedHosts?.has(peer) ?? (members.has(peer) && members.get(peer)?.role !== 'observer');
  return unverifiedHolders(
    { holders: dkgPeers(proposal), threshold: proposal.threshold },
    (peer) => isEndorsed(peer) || trustedFormerHosts.includes(peer),
  );
}

function guardWarningsOf({ key }: KeyEntry, { deps }: NoticeServices): readonly string[] {
  const { name, keyId, guard } = key;
  const list = deps.access?.lists.current?.list;
  if (guard === undefined || list === undefined) return [];
  const userRules = list.users.flatMap((user) => signingRulesOf(list, user, keyId));
  const needed = Math.max(guard.approvals, ruleApprovals(key.allow), ruleApprovals(userRules));
  if (needed === 0) return [];
  const { length } = list.users.filter(
    (user) =>
      !isExpired(user, deps.clock.wallMs()) && mayUseKey(list, user, { scope: 'approve', keyId }),
  );
  const shortage = `key ${name} requires ${counted(needed, 'approval')}, but ${counted(length, 'user')} can approve; give more users the permission approve:${name}`;
  const quorum =
    'one administrator alone can add approvers; require two with `bzzz access quorum 2`';
  return [...(length < needed ? [shortage] : []), ...(list.quorum === 1 ? [quorum] : [])];
}

/** The keys of a list that can have a warning. Cached, because the status is polled. */
const notableAmong = memoizeWeak((entries: readonly KeyEntry[]): readonly KeyEntry[] =>
  entries.filter(
    (entry) =>
      entry.retirement === undefined &&
      (entry.reshareEpoch !== null || entry.key.imported || percentOf(entry) >= WARNING_PERCENT),
  ),
);

/** For each warning of `bzzz status`, the text before "key NAME" and the keys that it concerns. */
export function keysWithNotices(
  services: NoticeServices,
): readonly (readonly [WarningId, string, readonly KeyEntry[]])[] {
  const { keyring } = services.deps;
  const notable = notableAmong(keyring.list());
  return [
    [
      'key-reshare-undecided',
      'a failed reshare can still take effect for',
      notable.filter((entry) => undecidedReshareOf(entry, services)),
    ],
    [
      'key-history-full',
      `at least ${WARNING_PERCENT}% of the space for changes is used in`,
      notable.filter((entry) => percentOf(entry) >= WARNING_PERCENT),
    ],
    // Only an import can give two keys the same private key. Any other duplicate is a fake.
    [
      'key-duplicate',
      'another key has the public key of imported',
      notable.filter((entry) => entry.key.imported && keyring.duplicateOf(entry)),
    ],
  ];
}

const percentOf = (entry: KeyEntry): number => Math.min(100, Math.floor(100 * historyUsage(entry)));

function undecidedReshareOf(
  { key, reshareEpoch }: KeyEntry,
  { deps: { keyring, sessions } }: NoticeServices,
): Notices['undecidedReshare'] {
  if (reshareEpoch === null) return undefined;
  const attempt = keyring.reshares.get(key.keyId);
  const session = attempt && sessions.get(attempt.sid);
  if (session !== undefined && !isTerminal(session.view.state)) return undefined;
  return { recipients: attempt?.recipients ?? [] };
}

/**
 * Whether the key's holders really share its private key. Anyone can write a certificate for a
 * public key, and can even know all shares but one of a threshold.
 */
function isProven({ key }: KeyEntry, { redundancy }: NoticeServices): boolean {
  const verified = redundancy.of(key.keyId).holders.filter(({ share }) => share === 'verified');
  return verified.length >= key.threshold;
}
