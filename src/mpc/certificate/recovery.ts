/**
 * Plans the recovery of a key (`key recover`): a reshare from a link that need not be the current
 * one. A link is the signed record of one generation of shares, and the link whose shares are used
 * is called the source.
 *
 * The plan is one ordinary change, appended to the last configuration that has the source's
 * holders and that all hosts with a share of the source have applied. It is a pure function of the
 * participants' states, so they all compute the same plan. Each then checks the plan against its
 * own states, because the others may have lied.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { compareText, taggedHashHex } from '../../base/bytes.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { keyConfigOf, nextRequesters, sameHolders, sameKeyConfig } from '../key-config.ts';
import { afterUnrecordedReshare } from '../legacy/histories.ts';
import type { KeyConfig, Party } from '../types.ts';
import { createChange, type DecodedChange, decodeChange, openConsent } from './consents.ts';
import {
  configHash,
  currentLink,
  type HistoryDeps,
  hasPassed,
  initialHistory,
  type KeyHistory,
  keyOf,
  leadsTo,
} from './history.ts';

export interface RecoveryPlan {
  /** The state that the change applies to. Its current link is the source. */
  readonly base: KeyHistory;
  /** The state that supplies the rules. */
  readonly newest: KeyHistory;
  readonly change: DecodedChange;
  /** The configuration after the recovery. */
  readonly config: KeyConfig;
  /** Identifies the source link and the change. An operator consents to this hash. */
  readonly hash: string;
}

/** Returns the state before the first change and after each change, all with the same links. */
export function lineage(state: KeyHistory): readonly KeyHistory[] {
  const at = (count: number, config: KeyConfig): KeyHistory => ({
    links: state.links,
    changes: state.changes.slice(0, count),
    config,
    retired: undefined,
  });
  // Any link may name the holders before the first change.
  const { config: initial } = initialHistory(state);
  const first = state.links
    .map(({ signed }) => at(0, afterUnrecordedReshare(initial, signed.proposal)))
    .find((candidate) => hasPassed(state, configHash(candidate)));
  const later = state.changes.slice(0, -1).flatMap(({ body }, i) => {
    const { terms } = decodeChange(body);
    return terms === null ? [] : [at(i + 1, terms)];
  });
  return [...(first === undefined ? [] : [first]), ...later, state];
}

/** Returns a state for each earlier link in a certificate, with its holders' last configuration. */
export function earlierStates(state: KeyHistory): readonly KeyHistory[] {
  const past = lineage(state);
  return state.links.slice(0, -1).flatMap(({ signed }, i) => {
    const last = past.findLast(({ config }) => sameHolders(config, signed.proposal));
    return last === undefined ? [] : [{ ...last, links: state.links.slice(0, i + 1) }];
  });
}

/**
 * Returns the state with the newest configuration. Branches of a fork are ordered by the time of
 * their last change rather than by length, because a recovery can shorten a history. The earliest
 * consent counts, so one holder cannot make a change look recent.
 */
function newestOf(states: readonly KeyHistory[], { clusterId, open }: HistoryDeps): KeyHistory {
  const timeOf = ({ changes }: KeyHistory): number => {
    const times = changes.at(-1)?.consents.map((one) => openConsent(one, clusterId, open).timeMs);
    return Math.min(...(times ?? [0]));
  };
  const [newest] = states
    .map((state) => ({ state, hash: configHash(state) }))
    .filter(({ hash }) => !states.some((other) => hasPassed(other, hash)))
    .map((tip) => ({ ...tip, timeMs: timeOf(tip.state) }))
    .sort((a, b) => b.timeMs - a.timeMs || compareText(a.hash, b.hash));
  if (newest !== undefined) return newest.state;
  // Only a forged history can claim to have passed its own configuration.
  const [first] = states;
  assert(first !== undefined, 'a recovery must have a participant');
  throw disagreement(
    keyOf(first).name,
    'a participant has a forged history, possibly from a seal set',
  );
}

/** Orders the new holders: those of the source first, by index, and then the others by id. */
function partiesOf(participants: readonly PeerId[], source: KeyConfig): readonly Party[] {
  const holders = source.parties.map(({ peerId }) => peerId);
  return [
    ...holders.filter((peer) => participants.includes(peer)),
    ...participants.filter((peer) => !holders.includes(peer)).sort(compareText),
  ].map((peerId, i) => ({ peerId, index: i + 1, role: 'persistent' }));
}

const withHolders = (rules: KeyConfig, threshold: number, parties: readonly Party[]): KeyConfig =>
  keyConfigOf({ ...rules, threshold, parties, requesters: nextRequesters(rules, parties) });

/** The states that one participant reports. None may be retired. */
export interface ParticipantStates {
  readonly peer: PeerId;
  readonly current: KeyHistory;
  /** Its state at the source link, if it has a share of that link. */
  readonly source: KeyHistory | undefined;
}

const statesOf = ({ current, source }: ParticipantStates): readonly KeyHistory[] =>
  source === undefined ? [current] : [current, source];

const disagreement = (name: string, why: string): BzzzError =>
  new BzzzError('CONFLICT', `the participants disagree about the history of key ${name}`, {
    why,
    hint: `compare \`bzzz key show ${name}\` on all of them; leave out a host whose configuration is wrong, or correct it with \`bzzz key trust\``,
  });

/**
 * Chooses the history that the recovery extends. The participants will confirm its changes to other
 * hosts, although no operator reviews them, so each must have been applied by an honest host: this
 * one, or one of the threshold that have a share of the source.
 * @throws CONFLICT.
 */
function commonBase(
  participants: readonly ParticipantStates[],
  source: KeyHistory,
  deps: HistoryDeps,
): KeyHistory {
  const pasts = participants.map((one) => statesOf(one).map(lineage));
  const applied = pasts
    .filter((_, i) => participants[i]?.source !== undefined)
    .map((past) => new Set(past.flat().map(configHash)));
  const isCommon = (state: KeyHistory): boolean => {
    const hash = configHash(state);
    return applied.every((hashes) => hashes.has(hash));
  };
  const fits = (state: KeyHistory): boolean =>
    sameHolders(state.config, source.config) && isCommon(state);
  const candidates = pasts.flat().flatMap((past) => past.findLast(fits) ?? []);
  const hash = candidates.length === 0 ? undefined : configHash(newestOf(candidates, deps));
  // A configuration hash does not cover the changes that led to it.
  const base =
    pasts[0]?.flat().find((state) => configHash(state) === hash) ??
    candidates.find((state) => configHash(state) === hash && lineage(state).every(isCommon));
  if (base !== undefined) return { ...base, links: source.links };
  throw disagreement(keyOf(source).name, 'the hosts with shares have no history in common');
}

/**
 * @param states starts with this host's.
 * @throws CONFLICT.
 */
export function planRecovery(
  states: readonly ParticipantStates[],
  deps: HistoryDeps,
): RecoveryPlan {
  const participants = states.map(({ peer }) => peer);
  const [source] = states.flatMap((one) => one.source ?? []);
  assert(source !== undefined, 'a recovery must have a source');
  const base = commonBase(states, source, deps);
  const newest = newestOf(states.flatMap(statesOf), deps);
  // A participant can force an older source by hiding its share. That must not lower the threshold.
  const highest = Math.max(base.config.threshold, newest.config.threshold);
  const threshold = Math.min(highest, participants.length);
  const config = withHolders(newest.config, threshold, partiesOf(participants, base.config));
  const change = createChange(keyOf(base), base.changes.length, config);
  const hash = taggedHashHex('bzzz/key/recovery/1', currentLink(base).hash, change.body);
  return { base, newest, change, config, hash };
}

/** Whether a plan has other rules than `own`, apart from what follows from the new holders. */
export const changesRules = ({ config }: RecoveryPlan, own: KeyConfig): boolean =>
  !sameKeyConfig(config, withHolders(own, config.threshold, config.parties));

/**
 * Checks a plan against the states that this host has applied. Former holders can forge a history,
 * so a host with a share requires the plan's rules to follow from a configuration that it has
 * applied, and whose holders are its current ones or the source's. A host without a share relies
 * on those that proved theirs, of which at least one is honest.
 * @param source this host's state at the source link, if it has a share of that link.
 * @throws CONFLICT.
 */
export function checkPlan(
  { newest, config }: RecoveryPlan,
  current: KeyHistory,
  source: KeyHistory | undefined,
  deps: HistoryDeps,
): void {
  const { name, threshold } = keyOf(current);
  const refuse = (why: string): never => {
    throw disagreement(name, why);
  };
  if (config.threshold < Math.min(threshold, config.parties.length))
    refuse(`the recovery would lower the threshold from ${threshold} to ${config.threshold}`);
  if (current.config.ca && !config.ca) refuse('the key would no longer be a managed CA');
  if (source === undefined) return;
  const anchors = [current, source]
    .flatMap((state) => lineage(state).toReversed())
    .filter((state) => [current, source].some((own) => sameHolders(own.config, state.config)));
  if (!anchors.some((anchor) => leadsTo(anchor, newest, deps)))
    refuse(`configuration ${configHash(newest)} lacks the consent of holders that this host knows`);
}
