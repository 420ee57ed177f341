/**
 * Whether keys can sign with the hosts that are there now, and what may still fail. Pure.
 * @module
 */
import { memoizeLast } from '../base/memoize.ts';
import type { KeyGlance } from '../mpc/service/all-keys.ts';

/** What a holder does for a key. */
type HolderState = 'signs' | 'not ready' | 'away' | 'no share';

/** Connected members, and whether they take part in signatures; this host is among them. */
export type Present = ReadonlyMap<string, Extract<HolderState, 'signs' | 'not ready'>>;

/** A key, and the state of each of its holders. */
export interface KeyOutlook {
  readonly name: string;
  readonly keyId: string;
  readonly threshold: number;
  readonly holders: readonly { readonly peerId: string; readonly state: HolderState }[];
  /** How many more holders may go. Below 0: so many are missing for a signature. */
  readonly spare: number;
  /** Why this host is no help to the key, if its own share is not in use. */
  readonly own: Exclude<KeyGlance['standing'], 'active' | 'none'> | null;
}

const ownOf = ({ standing }: KeyGlance): KeyOutlook['own'] =>
  standing === 'active' || standing === 'none' ? null : standing;

function outlookOf(glance: KeyGlance, self: string, present: Present): KeyOutlook {
  const own = ownOf(glance);
  const { name, keyId, threshold, parties } = glance.key;
  const stateOf = (peerId: string): HolderState =>
    peerId === self && own !== null ? 'no share' : (present.get(peerId) ?? 'away');
  const holders = parties.map(({ peerId }) => ({ peerId, state: stateOf(peerId) }));
  const spare = holders.filter(({ state }) => state === 'signs').length - threshold;
  return { name, keyId, threshold, holders, spare, own };
}

/** `device-2` before `device-10`. */
const names = new Intl.Collator('en', { numeric: true });

/** Names in one list. */
const NAMED = 8;

/** Keys that cannot sign without a host: how many, and the names of the first. */
interface Needed {
  readonly count: number;
  readonly names: readonly string[];
}

/** For each host the keys that could not sign without it. */
function neededFor(keys: readonly KeyOutlook[]): ReadonlyMap<string, Needed> {
  const needed = new Map<string, { count: number; readonly names: string[] }>();
  for (const { name, spare, holders } of keys) {
    if (spare !== 0) continue;
    for (const { peerId, state } of holders) {
      if (state !== 'signs') continue;
      const its = needed.get(peerId) ?? { count: 0, names: [] };
      its.count++;
      if (its.names.length < NAMED) its.names.push(name);
      needed.set(peerId, its);
    }
  }
  return needed;
}

export interface Outlooks {
  /** Those with the fewest spare hosts first: these need somebody. */
  readonly keys: readonly KeyOutlook[];
  /** By host. */
  readonly neededFor: ReadonlyMap<string, Needed>;
}

/** @returns a function for all keys, which is quick while neither they nor the hosts changed. */
export function outlooks(): (
  glances: readonly KeyGlance[],
  self: string,
  present: Present,
) => Outlooks {
  const keep = memoizeLast<Outlooks>();
  return (glances, self, present) =>
    keep([glances, self, [...present].sort().join()], () => {
      const keys = glances
        .map((glance) => outlookOf(glance, self, present))
        .sort((a, b) => a.spare - b.spare || names.compare(a.name, b.name));
      return { keys, neededFor: neededFor(keys) };
    });
}
