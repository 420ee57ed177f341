/** A party pool with a fixed list instead of announcements. */
import { type AnnouncedParty, type PartyPool, whyIneligible } from '../../src/mpc/pool.ts';

/** A pool whose list is set by the test. */
export interface StaticPool extends PartyPool {
  set(parties: readonly AnnouncedParty[]): void;
  /** Marks the pool as unreliable for the given reason. Undefined clears the mark. */
  fail(reason: string | undefined): void;
}

export function staticPool(initial: readonly AnnouncedParty[]): StaticPool {
  let parties = initial;
  let reason: string | undefined;
  const listeners = new Set<() => void>();
  return {
    list: () => parties,
    eligible: (suite, role) =>
      parties.filter((party) => whyIneligible(party, suite, role) === undefined),
    watch(listener) {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    discoveryError: () => reason,
    fail(why) {
      reason = why;
    },
    set(next) {
      parties = next;
      for (const listener of listeners) listener();
    },
  };
}
