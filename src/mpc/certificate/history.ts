/**
 * The key history rule, which decides what a host believes about a key. Each host keeps its own
 * state of the key. It treats a received certificate (the key's signed public record) only as
 * evidence. Every certificate, agreed change and session result goes through {@link advance}.
 * docs/concepts/key-history.md describes the guarantees, and docs/security/keys.md their limits.
 *
 * The state has two parts:
 *
 * - The configuration (share holders, threshold and rules) with the number of changes so far, or
 *   "retired". It advances only through a change with consents (signed operator approvals) from a
 *   threshold of its own holders. A host never adopts a configuration just because it looks newer,
 *   so a certificate cannot roll back or replace the host's configuration.
 * - The current link: the record of the key generation, refresh or reshare that produced the
 *   current shares, signed by all holders. Each link has an epoch, and the highest epoch wins. That
 *   is safe, because a link cannot change the configuration.
 * @module
 */
import type { ClusterId, KeyId } from '../../base/brands.ts';
import { compareText, equalBytes, taggedHashHex, toHex } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import { keyConfigHash, keyConfigOf, sameHolders, withKeyConfig } from '../key-config.ts';
import { dkgPeers, hasFlag, isRecoveryOf } from '../proposal.ts';
import type { KeyConfig, KeyInfo } from '../types.ts';
import { compact, withConfirmations } from './compaction.ts';
import {
  type AppliedChange,
  type Confirmation,
  confirmingQuorum,
  openConfirmations,
} from './confirmation.ts';
import {
  type AgreedChange,
  appliesTo,
  type Consent,
  type DecodedChange,
  decodeChange,
  openConsent,
  persistentHolders,
  selectQuorum,
} from './consents.ts';
import {
  certificateFull,
  decodeParts,
  fits,
  needsVersion4,
  type ParsedCertificate,
} from './encoding.ts';
import {
  type CertificateDeps,
  compactLinks,
  epochOf,
  keyAtLink,
  keyOfLink,
  openLink,
  rejectCertificate,
  type VerifiedLink,
} from './link.ts';

/**
 * One host's state of a key. `links` starts with the key generation and ends with the current link.
 * `changes` lists every applied change, each with exactly a threshold of consents.
 */
export interface KeyHistory extends ParsedCertificate {
  /** The current configuration. A retired key keeps its last one. */
  readonly config: KeyConfig;
  /** The consents that retired the key, or undefined if it is not retired. */
  readonly retired: readonly Consent[] | undefined;
}

export interface HistoryDeps extends CertificateDeps {
  readonly clusterId: ClusterId;
  /** Returns the verified confirmations that this host has of the key, for compaction. */
  readonly confirmations?: () => readonly Confirmation[];
}

/** A change with a quorum of consents from the holders of the preceding configuration, `before`. */
export interface ChangeStep {
  readonly change: DecodedChange;
  readonly before: KeyConfig;
  readonly consents: readonly Consent[];
  /** A quorum of confirmations, if the certificate contains one. */
  readonly confirmations?: readonly Confirmation[] | undefined;
}

/**
 * Whether a change is still supported by its holders. Returns false if its consents have expired.
 */
export type ExpiryFilter = (step: ChangeStep) => boolean;

/** Whether a host may adopt a link together with the configuration that has this hash. */
export type StateFilter = (link: VerifiedLink, configHash: string) => boolean;

function linkAt({ links }: ParsedCertificate, index: 0 | -1): VerifiedLink {
  const link = links.at(index);
  assert(link !== undefined, 'certificate must have at least one link');
  return link;
}

export const firstLink = (parts: ParsedCertificate): VerifiedLink => linkAt(parts, 0);
export const currentLink = (history: KeyHistory): VerifiedLink => linkAt(history, -1);
export const keyIdIn = (parts: ParsedCertificate): KeyId => firstLink(parts).statement.keyId;

/** Returns the key with its current configuration and the verifying shares of the current link. */
export const keyOf = (history: KeyHistory): KeyInfo =>
  keyAtLink(
    withKeyConfig(keyOfLink(firstLink(history)), history.config),
    currentLink(history),
    history.config,
  );

/**
 * Links with a higher epoch than this are ignored. Holders can sign any epoch number, but the
 * number has to fit in messages.
 */
export const MAX_EPOCH = 2 ** 32;

/** All retired states share one hash. No change can follow them, so they never conflict. */
export const RETIRED_HASH = taggedHashHex('bzzz/key/retired/1');

/**
 * Identifies the configuration and its number of changes. The next change must carry this hash in
 * its field `before`.
 */
export const configHash = ({ changes, config, retired }: KeyHistory): string =>
  retired === undefined ? toHex(keyConfigHash(changes.length + 1, config)) : RETIRED_HASH;

/** The {@link configHash} of a key right after this change. */
export const configHashAfter = ({ number, terms }: DecodedChange): string =>
  terms === null ? RETIRED_HASH : toHex(keyConfigHash(number + 1, terms));

/** Cached, because every state proof is compared with the whole history. */
const hashBefore = memoizeWeak((body: Uint8Array): string => toHex(decodeChange(body).before));

/** Whether an earlier configuration in the history had this hash. */
export const hasPassed = ({ changes }: KeyHistory, hash: string): boolean =>
  changes.some(({ body }) => hashBefore(body) === hash);

function describeChange(change: DecodedChange, before: KeyConfig): AppliedChange {
  const after = change.terms ?? before;
  return {
    configHash: configHashAfter(change),
    holders: persistentHolders(before),
    threshold: before.threshold,
    isReshare: !sameHolders(before, after),
    after: { threshold: after.threshold, parties: after.parties },
  };
}

/** Lists the changes of a history, oldest first. */
export function appliedChanges(history: KeyHistory): readonly AppliedChange[] {
  let previous: KeyConfig = initialHistory(history).config;
  return history.changes.map(({ body }, number): AppliedChange => {
    const change = decodeChange(body);
    const after = change.terms ?? history.config;
    // An unrecorded reshare leaves a gap in the history (legacy/histories.ts).
    const before = appliesTo(change, change.keyId, number, previous) ? previous : after;
    previous = after;
    return describeChange(change, before);
  });
}

function verifiedQuorum(
  envelopes: AgreedChange['confirmations'],
  change: AppliedChange | undefined,
  keyId: KeyId,
  { clusterId }: HistoryDeps,
): readonly Confirmation[] | undefined {
  if (envelopes === undefined || !change?.isReshare) return undefined;
  return confirmingQuorum(change, openConfirmations(envelopes, keyId, clusterId));
}

/** Verifies the confirmations that are stored with a change of holders, and returns a quorum. */
export function storedConfirmations(
  { confirmations }: AgreedChange,
  change: DecodedChange,
  before: KeyConfig,
  deps: HistoryDeps,
): readonly Confirmation[] | undefined {
  if (confirmations === undefined) return undefined;
  return verifiedQuorum(confirmations, describeChange(change, before), change.keyId, deps);
}

/**
 * Decodes a certificate and verifies each link on its own. {@link advance} verifies the changes.
 * @throws BAD_MESSAGE.
 */
export function openEvidence(certificate: Uint8Array, deps: HistoryDeps): ParsedCertificate {
  const { links, changes } = decodeParts(certificate);
  return { links: links.map((link) => openLink(link, deps.clusterId, deps)), changes };
}

/**
 * Returns the state right after key generation.
 * @throws BAD_MESSAGE if the first link is not a key generation.
 */
export function initialHistory(evidence: ParsedCertificate): KeyHistory {
  const link = firstLink(evidence);
  return { links: [link], changes: [], config: keyConfigOf(keyOfLink(link)), retired: undefined };
}

/**
 * Rebuilds a state from the certificate and configuration that this host stored.
 * @throws BAD_MESSAGE.
 */
export function reopenHistory(
  certificate: Uint8Array,
  config: KeyConfig,
  deps: HistoryDeps,
): KeyHistory {
  const parts = openEvidence(certificate, deps);
  // The state may come from another holder's backup. This throws for a link of another key.
  for (const link of parts.links) isResharing(link, firstLink(parts));
  const last = parts.changes.at(-1);
  const isRetired = last !== undefined && decodeChange(last.body).terms === null;
  const retired = isRetired
    ? last.consents.map((envelope) => openConsent(envelope, deps.clusterId, deps.open))
    : undefined;
  const history = { ...parts, config, retired };
  return deps.isVerified ? history : withValidConfirmations(history, deps);
}

/** No receipt in a snapshot covers the confirmations, and `compact` relies on them. */
function withValidConfirmations(history: KeyHistory, deps: HistoryDeps): KeyHistory {
  if (history.changes.every(({ confirmations }) => confirmations === undefined)) return history;
  const applied = appliedChanges(history);
  const changes = history.changes.map(({ confirmations, ...agreed }, i) =>
    withConfirmations(agreed, verifiedQuorum(confirmations, applied[i], keyIdIn(history), deps)),
  );
  return { ...history, changes };
}

/**
 * Starting from the current configuration, applies every change and link that the evidence proves,
 * and ignores the rest.
 * @returns `known` itself if the evidence proves nothing new.
 * @throws BAD_MESSAGE for a link of another key or a malformed change; TOO_LARGE if the changes
 * alone no longer fit in a record.
 */
export function advance(
  known: KeyHistory,
  evidence: ParsedCertificate,
  deps: HistoryDeps,
  isCurrent: ExpiryFilter = () => true,
  isProven?: StateFilter,
): KeyHistory {
  if (known.retired !== undefined) return known;
  const current = currentLink(known);
  const offered = evidence.links.filter(
    (link) => isResharing(link, current) && epochOf(link) <= MAX_EPOCH,
  );
  const usable = [current, ...offered].filter((link) => epochOf(link) >= epochOf(current));
  const steps = followChanges(known, evidence, deps);
  // Consents expire after a day, so that an abandoned change cannot be applied much later. Check
  // every handover (change of holders) for expiry. The new holders can sign a link and further
  // changes on their own, so they could otherwise revive an abandoned handover. An expired handover
  // still counts if a threshold of the old holders dealt the new shares, because they checked the
  // consents before dealing. The dealers of a recovery vouch only for the history that it names,
  // because an earlier attempt may have had the same holders and other rules.
  const vouching = usable.filter(
    ({ signed: { proposal } }) =>
      !hasFlag(proposal, 'recover') ||
      steps.some(({ change }) => isRecoveryOf(proposal, change.id)),
  );
  const expired = steps.findIndex(
    (step) => isHandover(step) && !wasDealtByOldHolders(step, vouching) && !isCurrent(step),
  );
  if (expired >= 0) steps.length = expired;
  const provenLinks = (last: ChangeStep | undefined): readonly VerifiedLink[] => {
    if (isProven === undefined) return usable;
    const hash = last === undefined ? configHash(known) : configHashAfter(last.change);
    return usable.filter((link) => isProven(link, hash));
  };
  // A configuration is usable only if a link gave shares to its holders. Drop steps from the end
  // until that is true. The current configuration always has a link, so the loop ends.
  for (; ; steps.pop()) {
    const step = steps.at(-1);
    const config = step === undefined ? known.config : configAfter(step);
    const link = highest(linksOf(config, provenLinks(step)));
    if (link === undefined) {
      assert(step !== undefined, 'current link must match the current holders');
      continue;
    }
    // Apart from handovers, only the last change needs unexpired consents. Fewer than a threshold
    // of holders are assumed to be faulty, so an honest holder consented to the last change. That
    // holder had already checked and applied the earlier changes, so their expiry no longer
    // matters.
    if (step !== undefined && !isHandover(step) && !isCurrent(step)) continue;
    if (step === undefined && link === current) return known;
    const applied = steps.map(({ change, consents, confirmations }) =>
      withConfirmations(
        { body: change.body, consents: consents.map(({ envelope }) => envelope) },
        confirmations,
      ),
    );
    const next: KeyHistory = {
      links: linksToKeep(known, steps, usable, link),
      changes: [...known.changes, ...applied],
      config,
      retired: step?.change.terms === null ? step.consents : undefined,
    };
    const { maxBytes = LIMITS.recordBytes } = deps;
    return trimToFit(
      needsVersion4(next, maxBytes) ? compactHistory(next, evidence, deps) : next,
      maxBytes,
    );
  }
}

const configAfter = ({ change, before }: ChangeStep): KeyConfig =>
  keyConfigOf(change.terms ?? before);

export const isHandover = (step: ChangeStep): boolean =>
  !sameHolders(configAfter(step), step.before);

/**
 * Whether one of `links` gives shares to the step's new holders and was signed by a threshold of
 * its old holders.
 */
export const wasDealtByOldHolders = (step: ChangeStep, links: readonly VerifiedLink[]): boolean =>
  linksOf(configAfter(step), links).some(({ signed }) => {
    const signers = dkgPeers(signed.proposal);
    return (
      step.before.parties.filter(({ peerId }) => signers.includes(peerId)).length >=
      step.before.threshold
    );
  });

/**
 * Whether a link is a refresh or reshare.
 * @throws BAD_MESSAGE if it belongs to another key.
 */
export function isResharing({ signed, statement }: VerifiedLink, current: VerifiedLink): boolean {
  const isSameKey =
    statement.keyId === current.statement.keyId &&
    signed.proposal.suite === current.signed.proposal.suite &&
    equalBytes(statement.groupKey, current.statement.groupKey);
  if (!isSameKey) rejectCertificate('a link belongs to a different key');
  return signed.proposal.kind === 'reshare';
}

/** Follows each change that applies to the preceding configuration and has a quorum of consents. */
function followChanges(
  known: KeyHistory,
  evidence: ParsedCertificate,
  deps: HistoryDeps,
): ChangeStep[] {
  const keyId = keyIdIn(known);
  const steps: ChangeStep[] = [];
  let before = known.config;
  for (const agreed of evidence.changes) {
    const change = decodeChange(agreed.body);
    if (!appliesTo(change, keyId, known.changes.length + steps.length, before)) continue;
    const consents = selectQuorum(change, agreed.consents, before, deps.clusterId, deps.open);
    if (consents === undefined) continue;
    const confirmations = storedConfirmations(agreed, change, before, deps);
    steps.push({ change, before, consents, confirmations });
    if (change.terms === null) break;
    before = change.terms;
  }
  return steps;
}

/**
 * Whether `later` has the configuration of `known`, or reaches its own from there through changes
 * that have a quorum. Unlike {@link advance}, this ignores links and the expiry of consents.
 * @throws BAD_MESSAGE.
 */
export function leadsTo(known: KeyHistory, later: KeyHistory, deps: HistoryDeps): boolean {
  const last = followChanges(known, later, deps).at(-1);
  return (last ? configHashAfter(last.change) : configHash(known)) === configHash(later);
}

const linksOf = (config: KeyConfig, links: readonly VerifiedLink[]): readonly VerifiedLink[] =>
  links.filter(({ signed }) => sameHolders(signed.proposal, config));

/** Orders by epoch, then by session id, so that all hosts pick the same of two competing links. */
const compareLinks = (a: VerifiedLink, b: VerifiedLink): number =>
  epochOf(a) - epochOf(b) || compareText(a.signed.sid, b.signed.sid);

/** On a tie the first link wins, so receiving another copy of the current link changes nothing. */
const highest = (links: readonly VerifiedLink[]): VerifiedLink | undefined =>
  links.toSorted((a, b) => compareLinks(b, a))[0];

/**
 * Keeps at most the first and last link of each successive set of holders, so that refreshes, which
 * need no consents, cannot make a certificate grow. These older links prove to other hosts that
 * each change of holders took effect, until compaction replaces them.
 */
function linksToKeep(
  known: KeyHistory,
  steps: readonly ChangeStep[],
  usable: readonly VerifiedLink[],
  current: VerifiedLink,
): readonly VerifiedLink[] {
  const reshares = steps.filter(isHandover);
  const configs = [known.config, ...reshares.map(configAfter)];
  const kept = [current];
  const earlier = (config: KeyConfig | undefined): readonly VerifiedLink[] =>
    config === undefined
      ? []
      : linksOf(config, usable).filter((link) => epochOf(link) < epochOf(kept[0] ?? current));
  for (const [i, config] of [...configs.entries()].reverse()) {
    const step = reshares[i - 1];
    // Compaction has dropped the links of a confirmed change, unless it was a recovery. A search by
    // holders could find a much older link, and would then skip all links in between.
    if (step?.confirmations !== undefined) {
      const own = earlier(config).find(({ signed }) =>
        isRecoveryOf(signed.proposal, step.change.id),
      );
      if (own !== undefined) kept.unshift(own);
      continue;
    }
    if (i < configs.length - 1) {
      const last = highest(earlier(config));
      if (last !== undefined) kept.unshift(last);
    }
    if (i === 0) break;
    const floor = Math.max(-1, ...earlier(configs[i - 1]).map(epochOf));
    const [first] = earlier(config)
      .filter((link) => epochOf(link) > floor)
      .toSorted(compareLinks);
    if (first !== undefined) kept.unshift(first);
  }
  const older = known.links.filter((link) => epochOf(link) < epochOf(kept[0] ?? current));
  return compactLinks([...older, ...kept]);
}

/** The evidence may contain confirmations that this host lacked when it applied their change. */
function compactHistory(
  history: KeyHistory,
  evidence: ParsedCertificate,
  deps: HistoryDeps,
): KeyHistory {
  const own = deps.confirmations?.() ?? [];
  const available = (index: number): readonly Confirmation[] => {
    const offered = evidence.changes[index]?.confirmations ?? [];
    return [...own, ...openConfirmations(offered, keyIdIn(history), deps.clusterId)];
  };
  return { ...history, ...compact(history, appliedChanges(history), available) };
}

/**
 * Drops intermediate links, oldest first, until the certificate fits. Never drops a change. A host
 * that missed an unconfirmed reshare may need `key trust` once its link is gone, which is better
 * than a key whose lost holders cannot be replaced.
 */
function trimToFit(history: KeyHistory, maxBytes: number): KeyHistory {
  const links = [...history.links];
  const { changes } = history;
  while (!fits({ links, changes }, maxBytes)) {
    if (links.length <= 2) throw certificateFull(keyOf(history));
    links.splice(1, 1);
  }
  return { ...history, links };
}
