/**
 * Key availability: whether each threshold key can sign with the holders (the hosts that have a
 * share of it) that are online now, and how many more failures it can tolerate. It adds what
 * only the node knows to the key's assessment: which hosts are not ready or still connecting. Pure.
 * @module
 */

import { memoizeLast } from '../base/memoize.ts';
import { lacksShare } from '../mpc/redundancy/assessment.ts';
import type { KeyHealth, KeySummary } from '../mpc/service/key-summaries.ts';
import { isDecryptionSuite } from '../threshold/suite-names.ts';

/** Whether a holder can contribute to a signature, or why not. */
type HolderState = 'signs' | 'not ready' | 'away' | 'no share';

/** The connected members, including this host, and whether each is ready to sign. */
export type OnlineMembers = ReadonlyMap<string, Extract<HolderState, 'signs' | 'not ready'>>;

/** A key and the state of each of its holders. */
export interface KeyAvailability {
  readonly name: string;
  readonly keyId: string;
  /** Set if the key decrypts instead of signing. */
  readonly decrypts?: true;
  readonly threshold: number;
  readonly holders: readonly { readonly peerId: string; readonly state: HolderState }[];
  /** How many more holders may fail. A negative value is the shortfall below the threshold. */
  readonly spare: number;
  /** Why this host's own share is unusable; null if it is usable or the host is not a holder. */
  readonly own: Exclude<KeySummary['status'], 'active' | 'none'> | null;
  /** Undefined for a pending key. */
  readonly health: KeyHealth | undefined;
}

const ownShareProblem = ({ status: standing }: KeySummary): KeyAvailability['own'] =>
  standing === 'active' || standing === 'none' ? null : standing;

function availabilityOf(summary: KeySummary, self: string, online: OnlineMembers): KeyAvailability {
  const own = ownShareProblem(summary);
  const { name, keyId, suite, threshold, parties } = summary.key;
  const { health } = summary;
  const unusable: readonly string[] = (health?.holders ?? [])
    .filter((holder) => lacksShare(holder) || holder.isStopped)
    .map(({ peerId }) => peerId);
  const stateOf = (peerId: string): HolderState => {
    const state = online.get(peerId);
    if (state === undefined) return 'away';
    return unusable.includes(peerId) || (peerId === self && own !== null) ? 'no share' : state;
  };
  const holders = parties.map(({ peerId }) => ({ peerId, state: stateOf(peerId) }));
  const spare = holders.filter(({ state }) => state === 'signs').length - threshold;
  const use = isDecryptionSuite(suite) ? ({ decrypts: true } as const) : {};
  return { name, keyId, ...use, threshold, holders, spare, own, health };
}

let collator: Intl.Collator | undefined;

/** Natural sort order: `device-2` before `device-10`. */
function compareNames(a: string, b: string): number {
  // Created on first use, because its tables take 2 MB of memory.
  collator ??= new Intl.Collator('en', { numeric: true });
  return collator.compare(a, b);
}

/** The most key names listed per host. */
export const MAX_NAMES = 8;

/** The keys that cannot sign without a given host: their number and the first few names. */
interface DependentKeys {
  readonly count: number;
  readonly names: readonly string[];
}

/** For each host, the keys that could not sign without it. */
function neededFor(keys: readonly KeyAvailability[]): ReadonlyMap<string, DependentKeys> {
  const needed = new Map<string, { count: number; readonly names: string[] }>();
  for (const { name, spare, holders } of keys) {
    if (spare !== 0) continue;
    for (const { peerId, state } of holders) {
      if (state !== 'signs') continue;
      const entry = needed.get(peerId) ?? { count: 0, names: [] };
      entry.count++;
      if (entry.names.length < MAX_NAMES) entry.names.push(name);
      needed.set(peerId, entry);
    }
  }
  return needed;
}

export interface Availability {
  /** Sorted by `spare`, so that the keys that need attention come first. */
  readonly keys: readonly KeyAvailability[];
  /** Keyed by peer id. */
  readonly neededFor: ReadonlyMap<string, DependentKeys>;
}

/** Creates a function that computes the availability of all keys, memoized on its last inputs. */
export function memoizedAvailability(): (
  summaries: readonly KeySummary[],
  self: string,
  online: OnlineMembers,
) => Availability {
  const memoized = memoizeLast<Availability>();
  return (summaries, self, online) =>
    memoized([summaries, self, [...online].sort().join()], () => {
      const keys = summaries
        .map((summary) => availabilityOf(summary, self, online))
        .sort((a, b) => a.spare - b.spare || compareNames(a.name, b.name));
      return { keys, neededFor: neededFor(keys) };
    });
}
