/**
 * Chooses which of a peer's addresses to try in each dial attempt. Pure. An address is *proven* if
 * it worked before, or came from the peer itself or an operator. It is *claimed* if only mDNS or
 * the DHT reported it.
 *
 * A dead address costs seconds, so an attempt tries only a few: always the best proven address,
 * then a claimed one, then others in rotation. Every second attempt tries the claimed address
 * first, because only mDNS and the DHT know a host whose address changed while it was offline.
 *
 * A remote peer's loopback address would lead to this machine, often to this very node. Loopback
 * addresses are therefore tried only if the peer has no others, or if an operator configured them,
 * for example for a tunnel.
 * @module
 */
import type { Addresses } from './address-book.ts';

export interface DialCandidates extends Addresses {
  /** The peer's addresses in the bootstrap settings. */
  readonly listed: readonly string[];
}

/** The most addresses tried in one attempt. */
const PER_DIAL = 4;

const LOOPBACK = /^\/(?:ip4\/127\.|ip6\/::1(?:\/|$))/;

export const isLoopback = (addr: string): boolean => LOOPBACK.test(addr);

/**
 * @param attempt the number of consecutive failed attempts.
 * @param isOwn whether an address reaches this node itself.
 */
export function addressesToDial(
  { proven, claimed, listed }: DialCandidates,
  attempt: number,
  isOwn: (addr: string) => boolean,
): readonly string[] {
  const known = [...new Set([...proven, ...listed])];
  const hasRemoteAddress = [...known, ...claimed].some((addr) => !isLoopback(addr));
  const isUsable = (addr: string): boolean =>
    !isOwn(addr) && (!hasRemoteAddress || !isLoopback(addr) || listed.includes(addr));
  const claims = claimed.filter(isUsable);
  const [best, ...others] = known.filter(isUsable);
  const slots = PER_DIAL - (best === undefined ? 0 : 1) - (claims.length > 0 ? 1 : 0);
  if (best === undefined) return rotate(claims, attempt, PER_DIAL);
  const further = rotate(others, attempt, slots);
  const [claim, ...more] = rotate(claims, attempt, PER_DIAL - 1 - further.length);
  if (claim === undefined) return [best, ...further];
  const first = attempt % 2 === 0 ? [best, claim] : [claim, best];
  return [...first, ...further, ...more];
}

/**
 * Round-robin selection: returns `count` addresses, starting where the previous attempt stopped.
 */
export function rotate(
  addrs: readonly string[],
  attempt: number,
  count: number,
): readonly string[] {
  const from = addrs.length === 0 ? 0 : (attempt * count) % addrs.length;
  return [...addrs.slice(from), ...addrs.slice(0, from)].slice(0, count);
}
