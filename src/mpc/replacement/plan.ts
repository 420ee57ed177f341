/**
 * Plans what a host replacement does to one key. A replacement maps lost (old) hosts to new ones.
 * It needs up to two ordinary key changes: a reshare if an old host is a holder, or was until a
 * recovery left it out, and then a change of rules if an old host is still a requester, because a
 * reshare cannot edit that list.
 *
 * The ID of a key change is the hash of the old and the new configuration. Every host therefore
 * computes the same IDs, and an operator can approve the changes before they are proposed. Pure.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { compareText, taggedHashHex } from '../../base/bytes.ts';
import { encode } from '../../base/codec.ts';
import type { RosterView } from '../../roster/types.ts';
import {
  createChange,
  type DecodedChange,
  decodeChange,
  persistentHolders,
} from '../certificate/consents.ts';
import { firstLink } from '../certificate/history.ts';
import { keyAtLink } from '../certificate/link.ts';
import { keyConfigOf, nextRequesters, withKeyConfig } from '../key-config.ts';
import { persistentHoldersHint } from '../keys/delegates.ts';
import { isHolder, type KeyEntry } from '../keys/key-entry.ts';
import { hasFlag, isRecoveryOf } from '../proposal.ts';
import type { KeyConfig } from '../types.ts';

export interface HostPair {
  readonly old: PeerId;
  readonly new: PeerId;
}

/** Does not depend on the order of the pairs. */
export function replacementId(hosts: readonly HostPair[]): string {
  const pairs = hosts.map((pair) => `${pair.old} ${pair.new}`).sort(compareText);
  return taggedHashHex('bzzz/replacement/1', encode(pairs));
}

export type KeyPlan =
  /** The key does not name an old host, and no replacement has changed it. */
  | { readonly state: 'unaffected' }
  | { readonly state: 'done' | 'retired' }
  | { readonly state: 'blocked'; readonly reason: string }
  | {
      readonly state: 'planned';
      readonly steps: readonly [Step, ...Step[]];
      /** The configuration after the last step. */
      readonly after: KeyConfig;
    };

export interface Step {
  readonly id: DecodedChange['id'];
  readonly config: KeyConfig;
}

const mentions = (config: KeyConfig, peer: PeerId): boolean =>
  isHolder(config, peer) || config.requesters.includes(peer);

export function planKey(
  entry: KeyEntry,
  hosts: readonly HostPair[],
  { members }: Pick<RosterView, 'members'>,
): KeyPlan {
  const { key, changeCount } = entry;
  const isOld = (peer: PeerId): boolean => hosts.some(({ old }) => old === peer);
  const added = successors(entry, hosts);
  if (added.length === 0 && !hosts.some(({ old }) => mentions(key, old))) {
    return { state: wasReplaced(entry, hosts) ? 'done' : 'unaffected' };
  }
  if (entry.retirement !== undefined) return { state: 'retired' };
  const left = persistentHolders(key).filter((peer) => members.has(peer) && !isOld(peer)).length;
  if (left < key.threshold) {
    const reason = `too few holders remain: ${left}, and the threshold is ${key.threshold}`;
    return { state: 'blocked', reason };
  }
  // If the new host is on a list already, the list becomes shorter.
  const substitute = (peers: readonly PeerId[]): readonly PeerId[] => {
    const replaced = peers.map((peer) => hosts.find(({ old }) => old === peer)?.new ?? peer);
    return [...new Set(replaced)].sort(compareText);
  };
  const steps: Step[] = [];
  let after = keyConfigOf(key);
  const addStep = (config: KeyConfig): void => {
    const { id } = createChange(withKeyConfig(key, after), changeCount + steps.length, config);
    steps.push({ id, config });
    after = config;
  };
  const holders = key.parties.map(({ peerId }) => peerId);
  if (holders.some(isOld) || added.length > 0) {
    const next = substitute([...holders, ...added]);
    // Operators approve a new host's keys together with its admission.
    const roleOf = (peer: PeerId): string | undefined =>
      members.get(peer)?.role ??
      (hosts.some((pair) => pair.new === peer) ? 'persistent' : undefined);
    const unfit = next.find((peer) => roleOf(peer) !== 'persistent');
    if (unfit !== undefined) {
      const role = roleOf(unfit);
      const reason =
        role === undefined
          ? `holder ${unfit} was also removed; replace both hosts in one command`
          : `${unfit} has role ${role} and cannot take part in a reshare; ${persistentHoldersHint(key)}`;
      return { state: 'blocked', reason };
    }
    const parties = next.map((peerId, i) => ({
      peerId,
      index: i + 1,
      role: 'persistent' as const,
    }));
    addStep({ ...after, parties, requesters: nextRequesters(key, parties) });
  }
  if (after.requesters.some(isOld)) addStep({ ...after, requesters: substitute(after.requesters) });
  return { state: 'planned', steps: steps as [Step, ...Step[]], after };
}

/**
 * Returns the new hosts that take the place of holders that a recovery left out, unless the key has
 * regained its number of holders since. A recovery keeps the threshold of the shares that it uses.
 */
function successors({ key, state }: KeyEntry, hosts: readonly HostPair[]): readonly PeerId[] {
  const recoveries = state.links.filter(({ signed }) => hasFlag(signed.proposal, 'recover'));
  if (recoveries.length === 0) return [];
  const changes = state.changes.map(({ body }) => decodeChange(body));
  const configs = [
    keyAtLink(key, firstLink(state)),
    ...changes.flatMap(({ terms }) => terms ?? []),
  ];
  const found = changes.flatMap(({ id }, i) => {
    const [before = key, ...later] = configs.slice(i);
    if (!recoveries.some(({ signed }) => isRecoveryOf(signed.proposal, id))) return [];
    if (later.some(({ parties }) => parties.length >= before.parties.length)) return [];
    return hosts
      .filter(({ old }) => isHolder(before, old) && !later.some((config) => isHolder(config, old)))
      .flatMap((pair) => (isHolder(key, pair.new) ? [] : pair.new))
      .sort(compareText)
      .slice(0, Math.max(0, before.parties.length - key.parties.length));
  });
  return [...new Set(found)];
}

/** Whether the key names a new host, and named the corresponding old host earlier. */
function wasReplaced({ key, state }: KeyEntry, hosts: readonly HostPair[]): boolean {
  const pairs = hosts.filter((pair) => mentions(key, pair.new));
  if (pairs.length === 0 || state.changes.length === 0) return false;
  const created = keyAtLink(key, firstLink(state));
  const changed = state.changes.flatMap(({ body }) => decodeChange(body).terms ?? []);
  return [created, ...changed].some((config) => pairs.some(({ old }) => mentions(config, old)));
}
