/**
 * Chooses the addresses for each attempt to dial a peer. Pure; `peering.ts` calls it.
 *
 * A dead address costs seconds, so one attempt tries only a few: the best proven one always, some
 * others in turn, and one that mDNS or the DHT claims right after the best. If that fails, the next
 * attempt begins with the claim: a host that got other addresses while it was off is found by its
 * claim alone. Loopback addresses are tried only if the peer has no others, or if an operator
 * listed them, as for the near end of a tunnel. A remote peer's loopback address would lead to this
 * machine, and often to this very node.
 * @module
 */
import type { Addresses } from './address-book.ts';

export interface Choice extends Addresses {
  /** Addresses of the peer in the configuration. */
  readonly listed: readonly string[];
}

/** Addresses that one attempt tries. */
const PER_DIAL = 4;

const LOOPBACK = /^\/(?:ip4\/127\.|ip6\/::1(?:\/|$))/;

export const isLoopback = (addr: string): boolean => LOOPBACK.test(addr);

/**
 * @param attempt number of failed attempts in a row.
 * @param isOwn whether an address leads to this node.
 */
export function addressesToDial(
  { proven, claimed, listed }: Choice,
  attempt: number,
  isOwn: (addr: string) => boolean,
): readonly string[] {
  const known = [...new Set([...proven, ...listed])];
  const isElsewhere = [...known, ...claimed].some((addr) => !isLoopback(addr));
  const leadsThere = (addr: string): boolean =>
    !isOwn(addr) && (!isElsewhere || !isLoopback(addr) || listed.includes(addr));
  const claims = claimed.filter(leadsThere);
  const [best, ...others] = known.filter(leadsThere);
  const room = PER_DIAL - (best === undefined ? 0 : 1) - (claims.length > 0 ? 1 : 0);
  if (best === undefined) return turned(claims, attempt, PER_DIAL);
  const further = turned(others, attempt, room);
  const [claim, ...more] = turned(claims, attempt, PER_DIAL - 1 - further.length);
  if (claim === undefined) return [best, ...further];
  const first = attempt % 2 === 0 ? [best, claim] : [claim, best];
  return [...first, ...further, ...more];
}

/** @returns `count` addresses; each attempt gets the next ones. */
export function turned(
  addrs: readonly string[],
  attempt: number,
  count: number,
): readonly string[] {
  const from = addrs.length === 0 ? 0 : (attempt * count) % addrs.length;
  return [...addrs.slice(from), ...addrs.slice(0, from)].slice(0, count);
}
