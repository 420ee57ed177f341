/** A party pool without announcements, for tests that name their parties. */
import { type AnnouncedParty, type PartyPool, whyIneligible } from '../../src/mpc/pool.ts';

/** A pool over a list that its owner changes. */
export interface StaticPool extends PartyPool {
  set(parties: readonly AnnouncedParty[]): void;
  /** Says that it cannot be trusted, and why; undefined: it can again. */
  fail(trouble: string | undefined): void;
}

export function staticPool(initial: readonly AnnouncedParty[]): StaticPool {
  let parties = initial;
  let trouble: string | undefined;
  const listeners = new Set<() => void>();
  return {
    list: () => parties,
    eligible: (suite, role) =>
      parties.filter((party) => whyIneligible(party, suite, role) === undefined),
    watch(listener) {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    discoveryError: () => trouble,
    fail(why) {
      trouble = why;
    },
    set(next) {
      parties = next;
      for (const listener of listeners) listener();
    },
  };
}
