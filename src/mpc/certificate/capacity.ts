/**
 * Checks that a key's certificate has room for a change, before any host agrees to it. Intermediate
 * links do not count, because `advance` (history.ts) drops them when it needs the space. A new link or
 * change counts at its uncompressed size, which leaves a margin for differences between hosts.
 * @module
 */
import { encode } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import { sameHolders } from '../key-config.ts';
import { dkgPeers } from '../proposal.ts';
import type { KeyConfig, KeyInfo, ReshareProposal, SignedProposal } from '../types.ts';
import type { DecodedChange } from './consents.ts';
import { certificateFull, compressedBytes, MAX_CHANGES } from './encoding.ts';
import { appliedChanges, currentLink, firstLink, type KeyHistory, keyOf } from './history.ts';
import type { RecoveryPlan } from './recovery.ts';

/** Estimated upper bound on the size of a signed statement, excluding its curve points. */
const STATEMENT_BYTES = 640;
/** Upper bound on the size of an encoded curve point in a statement, for any suite. */
const POINT_BYTES = 36;
/** Estimated upper bound on the size of a signed consent. */
const CONSENT_BYTES = 384;
/** Estimated upper bound on the size of a signed confirmation, after compression. */
const CONFIRMATION_BYTES = 128;
/** Space reserved in the record, so that a key can always be retired. */
const RETIREMENT_RESERVE_BYTES = 512 + LIMITS.parties * CONSENT_BYTES;
/** The space for everything but the retirement. */
const USABLE_BYTES = LIMITS.recordBytes - RETIREMENT_RESERVE_BYTES;
/** Rule changes leave room for this many reshares, so that lost holders can still be replaced. */
const RESERVED_RESHARES = 3;
/** The last change is reserved for the retirement. */
const MAX_RULE_CHANGES = MAX_CHANGES - RESERVED_RESHARES - 1;
/** Estimated upper bounds for a reshare proposal: its fixed part, and each mention of a host. */
const PROPOSAL_BYTES = 768;
const HOST_BYTES = 96;

interface CertifiedKey {
  readonly key: KeyInfo;
  readonly state: KeyHistory;
  readonly certificate: Uint8Array;
  readonly changeCount: number;
  readonly isCompacted: boolean;
}

/** The space that can never be freed: the first link, the changes and their confirmations. */
const permanentBytes = memoizeWeak((history: KeyHistory): number => {
  const { changes } = history;
  const missing = appliedChanges(history)
    .filter(({ isReshare }, i) => isReshare && changes[i]?.confirmations === undefined)
    .reduce((sum, { threshold }) => sum + threshold, 0);
  return compressedBytes({ links: [firstLink(history)], changes }) + missing * CONFIRMATION_BYTES;
});

const statementBytes = ({ threshold, parties }: Pick<KeyConfig, 'threshold' | 'parties'>): number =>
  STATEMENT_BYTES + POINT_BYTES * (threshold + parties.length);

/** Apart from the rules and `ca`, a change of holders contains no more than its proposal. */
const reshareChangeBytes = ({ allow, ca, threshold }: KeyConfig, proposalBytes: number): number =>
  proposalBytes +
  (allow === undefined ? 0 : encode(allow).length) +
  (ca === undefined ? 0 : encode(ca).length) +
  threshold * CONSENT_BYTES;

/**
 * The permanent size up to which rule changes may fill a certificate. The rest is reserved for the
 * current link and {@link RESERVED_RESHARES} reshares that each replace one holder. At most half is
 * reserved, or a key with many holders could never change its rules.
 */
function ruleCapacity(config: KeyConfig): number {
  const { threshold, parties, requesters } = config;
  const participants = parties.length + 1;
  const proposal = PROPOSAL_BYTES + HOST_BYTES * (participants + threshold + requesters.length);
  const link = proposal + participants * statementBytes(config);
  const reserve = link + RESERVED_RESHARES * reshareChangeBytes(config, proposal);
  return USABLE_BYTES - Math.min(reserve, USABLE_BYTES / 2);
}

/**
 * The fraction of the space for rule changes that is used. Reshares can take it above 1. Below one
 * half it may be an upper bound, so that `status` need not compress every certificate.
 */
export function historyUsage({
  key,
  state,
  certificate,
  changeCount,
  isCompacted,
}: CertifiedKey): number {
  if (changeCount === 0) return 0;
  const capacity = ruleCapacity(key);
  const isSmall = !isCompacted && certificate.length < capacity / 2;
  const bytes = isSmall ? certificate.length : permanentBytes(state);
  return Math.max(changeCount / MAX_RULE_CHANGES, bytes / capacity);
}

/**
 * Checks that the certificate will still fit in a record after a reshare. Every participant checks
 * this before it joins. Otherwise the participant could sign its statement and then wait for a
 * certificate that can never be stored.
 * @throws TOO_LARGE.
 */
export function checkReshareFits(
  { key, state }: CertifiedKey,
  { proposal, envelope }: SignedProposal<ReshareProposal>,
): void {
  const link = envelope.length + dkgPeers(proposal).length * statementBytes(proposal);
  const change = sameHolders(proposal, key) ? 0 : reshareChangeBytes(key, envelope.length);
  if (permanentBytes(state) + link + change > USABLE_BYTES) throw certificateFull(key);
}

/**
 * Checks that a change will fit in the certificate. Only a change of holders may use the reserve
 * for reshares, and {@link checkReshareFits} checks its link.
 * @throws TOO_LARGE.
 */
export function checkRulesFit(
  { key, state, changeCount }: CertifiedKey,
  { body, terms: config }: DecodedChange,
): void {
  if (config === null) return;
  const addedBytes = body.length + key.threshold * CONSENT_BYTES;
  const totalBytes = permanentBytes(state) + addedBytes;
  if (changeCount + 1 >= MAX_CHANGES || totalBytes > USABLE_BYTES) throw certificateFull(key);
  if (!sameHolders(config, key)) return;
  if (changeCount < MAX_RULE_CHANGES && totalBytes <= ruleCapacity(config)) return;
  throw new BzzzError('TOO_LARGE', `key ${key.name} has no room for this rule change`, {
    why: 'the remaining space in the key certificate is reserved for refreshing the key and replacing its holders',
    hint: 'create a new key with these rules; this key keeps working under its current rules',
    details: { keyId: key.keyId },
  });
}

/**
 * Checks that the changes that merge two branches of a forked key history will fit in the
 * certificate and leave space for one reshare.
 * @throws TOO_LARGE.
 */
export function checkResolutionFits(branch: KeyHistory, changes: readonly DecodedChange[]): void {
  if (changes.every(({ terms }) => terms === null)) return;
  const sizes = changes.map(({ body }) => body.length + branch.config.threshold * CONSENT_BYTES);
  const reshare = 2 * currentLink(branch).bytes.length + Math.max(...sizes);
  const totalBytes = sizes.reduce((sum, size) => sum + size, permanentBytes(branch) + reshare);
  const count = branch.changes.length + changes.length + 2;
  if (count >= MAX_CHANGES || totalBytes > USABLE_BYTES) throw certificateFull(keyOf(branch));
}

/**
 * Checks that the result of `key recover` will fit. A recovery may use all the space that the key's
 * retirement does not need.
 * @throws TOO_LARGE.
 */
export function checkRecoveryFits({ base, change, config }: RecoveryPlan): void {
  // The proposal repeats the new configuration, and lists the old holders at most twice.
  const proposal = change.body.length + 512 + 128 * base.config.parties.length;
  const statements = config.parties.length * statementBytes(config);
  const agreed = change.body.length + base.config.threshold * CONSENT_BYTES;
  const retirement = 512 + config.threshold * CONSENT_BYTES;
  const totalBytes = permanentBytes(base) + proposal + statements + agreed + retirement;
  if (change.number >= MAX_CHANGES || totalBytes > LIMITS.recordBytes)
    throw certificateFull(keyOf(base));
}
