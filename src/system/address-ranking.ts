/**
 * Ranks this host's IP addresses by how likely another host can reach them. Every list of addresses
 * that has a limit is cut in this order, because the kernel lists interfaces by age. Pure.
 *
 * 1. The best IPv4 and the best IPv6 address of each interface, so that one interface with many
 *    addresses cannot displace the others. Interfaces that members use come first, and then those
 *    with a default route.
 * 2. Further addresses, with temporary ones last.
 * 3. Container networks, unless a member or the default route uses them.
 * 4. Link-local and loopback addresses.
 * @module
 */

export interface LocalAddress {
  readonly ip: string;
  /** The interface. */
  readonly device: string;
  readonly hasDefaultRoute: boolean;
  /** An IPv6 address that is temporary (RFC 8981), deprecated or tentative. */
  readonly isTransient: boolean;
}

/** The names that container runtimes and hypervisors give to networks inside one machine. */
const CONTAINER_DEVICE =
  /^(?:br-[0-9a-f]+$|docker|veth|virbr|lx[cd]|incusbr|podman|cni|cali|cilium|flannel|kube-|vboxnet|vmnet|v[ez]-)/;
const UNROUTABLE = /^(?:127\.|169\.254\.|::1$|fe[89ab].:)/i;
/** A host usually has the first address of a network that it created, whatever its name. */
const GATEWAY = /(?:\.|::)1$/;
/** Docker's default pool. */
const CONTAINER_RANGE = /^172\.(?:1[7-9]|2\d|3[01])\./;

const isIpv6 = ({ ip }: LocalAddress): boolean => ip.includes(':');

/** A stable sort. An earlier drawback outweighs all later ones. */
function fewestDrawbacksFirst<T>(all: readonly T[], drawbacks: (one: T) => boolean[]): T[] {
  return all
    .map((one) => ({ one, cost: drawbacks(one).reduce((sum, has) => 2 * sum + Number(has), 0) }))
    .sort((a, b) => a.cost - b.cost)
    .map(({ one }) => one);
}

/**
 * Returns the IP addresses, best first.
 * @param reached the addresses at which members have seen this host.
 */
export function rankAddresses(
  all: readonly LocalAddress[],
  reached: ReadonlySet<string> = new Set(),
): readonly string[] {
  const used = new Set(all.filter(({ ip }) => reached.has(ip)).map(({ device }) => device));
  const preferred = fewestDrawbacksFirst(all, ({ ip, isTransient }) => [
    UNROUTABLE.test(ip),
    isTransient,
    !reached.has(ip),
  ]);
  const links = Map.groupBy(preferred, (one) => `${one.device} ${isIpv6(one)}`);
  const primary = new Set([...links.values()].map(([best]) => best));
  const ranked = fewestDrawbacksFirst(preferred, (one) => [
    UNROUTABLE.test(one.ip),
    CONTAINER_DEVICE.test(one.device) && !used.has(one.device) && !one.hasDefaultRoute,
    !primary.has(one) && one.isTransient,
    !primary.has(one) && !reached.has(one.ip),
    !used.has(one.device),
    !one.hasDefaultRoute,
    GATEWAY.test(one.ip) && !used.has(one.device) && !one.hasDefaultRoute,
    isIpv6(one),
    CONTAINER_RANGE.test(one.ip),
  ]);
  return [...new Set(ranked.map(({ ip }) => ip))];
}

/** Sorts items by the rank of their best IP address. Items without a ranked address come last. */
export function inRankOrder<T>(
  items: readonly T[],
  ranked: readonly string[],
  ipsOf: (item: T) => readonly string[],
): T[] {
  const ranks = new Map(ranked.map((ip, rank) => [ip, rank]));
  const rankOf = (item: T): number =>
    ipsOf(item).reduce((best, ip) => Math.min(best, ranks.get(ip) ?? best), ranked.length);
  return items.toSorted((a, b) => rankOf(a) - rankOf(b));
}
