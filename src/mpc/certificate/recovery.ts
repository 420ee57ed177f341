/**
 * Plans the recovery of a key (`key recover`): a reshare from a link that need not be the current
 * one. A link is the signed record of one generation of shares, and the link whose shares are used
 * is called the source.
 *
 * The plan is one ordinary change, appended to the last configuration that has the source's
 * holders. It is a pure function of the participants' states, so they all compute the same plan.
 * Each then checks the plan against its own states, because the others may have lied.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { compareText, taggedHashHex } from '../../base/bytes.ts';
import { assert, BzzzError } from '../../base/errors.ts';
import { keyConfigOf, nextRequesters, sameHolders, sameKeyConfig } from '../key-config.ts';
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
function lineage(state: KeyHistory): readonly KeyHistory[] {
  const at = (count: number, config: KeyConfig): KeyHistory => ({
    links: state.links,
    changes: state.changes.slice(0, count),
    config,
    retired: undefined,
  });
  // The first release reshared without a change, so any link may name the first holders.
  const { config: initial } = initialHistory(state);
  const first = state.links
    .map(({ signed }) => signed.proposal)
    .map(({ threshold, parties, requesters }) =>
      at(0, { ...initial, threshold, parties, requesters }),
    )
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
  assert(newest !== undefined, 'a recovery must have a participant');
  return newest.state;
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

/**
 * @param current every participant's current state. None may be retired.
 * @param sources the states at the source link of the participants that have a share of it.
 */
export function planRecovery(
  participants: readonly PeerId[],
  current: readonly KeyHistory[],
  sources: readonly KeyHistory[],
  deps: HistoryDeps,
): RecoveryPlan {
  const source = newestOf(sources, deps);
  const newest = newestOf([...current, ...sources], deps);
  const later = lineage(newest).filter(({ config }) => sameHolders(config, source.config));
  const last = newestOf([source, ...later.slice(-1)], deps);
  const base = { ...last, links: (sources[0] ?? source).links };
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
 * so a host with a share requires the plan's configurations to follow from one that it has applied,
 * and whose holders are its current ones or the source's. A host without a share relies on the
 * dealers, of which at least one is honest.
 * @param source this host's state at the source link, if it has a share of that link.
 * @throws CONFLICT.
 */
export function checkPlan(
  { base, newest, config }: RecoveryPlan,
  current: KeyHistory,
  source: KeyHistory | undefined,
  deps: HistoryDeps,
): void {
  const { name, threshold } = keyOf(current);
  const refuse = (why: string): never => {
    throw new BzzzError('CONFLICT', `the participants disagree about the history of key ${name}`, {
      why,
      hint: `compare \`bzzz key show ${name}\` on all of them; leave out a host whose configuration is wrong, or correct it with \`bzzz key trust\``,
    });
  };
  if (config.threshold < Math.min(threshold, config.parties.length))
    refuse(`the recovery would lower the threshold from ${threshold} to ${config.threshold}`);
  if (source === undefined) return;
  const anchors = [current, source]
    .flatMap((state) => lineage(state).toReversed())
    .filter((state) => [current, source].some((own) => sameHolders(own.config, state.config)));
  for (const state of [base, newest]) {
    if (!anchors.some((anchor) => leadsTo(anchor, state, deps)))
      refuse(
        `configuration ${configHash(state)} lacks the consent of holders that this host knows`,
      );
  }
}
