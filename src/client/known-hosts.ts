/**
 * The hosts that a login knows, and the majority vote that changes them. Any one host may lie, so
 * no host can add, remove or repin another by itself. Pure. The checks do not use schemas, which
 * take longer to load than a command runs.
 * @module
 */
import type { Link } from '../access/link.ts';
import { type HostAddress, isEndpoint, TLS_PIN } from '../access/types.ts';
import { LIMITS } from '../base/limits.ts';

/** The hosts that a login knows. */
export interface LoginHosts {
  readonly link: Pick<Link, 'hosts' | 'hardened'>;
  readonly linkedHosts: readonly HostAddress[];
  readonly selectableHosts: readonly HostAddress[];
}

/** One host's view of the cluster. A member is missing from `hosts` if its address is unknown. */
export interface HostReport {
  /** The peer ID of the host that sent it. */
  readonly from: string;
  readonly hosts: readonly HostAddress[];
  readonly members: readonly { readonly peerId: string }[];
  /** The peer IDs of former members. It is absent unless the host says that it is hardened. */
  readonly removed?: readonly string[];
}

export const ENDPOINTS_PER_HOST = 64;
const NAME = /^\P{Cc}{1,256}$/u;

export const fieldsOf = (value: unknown): Readonly<Record<string, unknown>> => Object(value);

export const matches = (value: unknown, pattern: RegExp): value is string =>
  typeof value === 'string' && pattern.test(value);

const isList = (value: unknown, max: number, isItem: (item: unknown) => boolean): boolean =>
  Array.isArray(value) && value.length <= max && value.every(isItem);

const isPeerId = (value: unknown): value is string => matches(value, /^\w{1,128}$/);
const isMember = (value: unknown): boolean => isPeerId(fieldsOf(value).peerId);

export const validPeerIds = (value: unknown): readonly string[] =>
  Array.isArray(value) ? value.filter(isPeerId) : [];

function isHost(value: unknown): value is HostAddress {
  const { name, pin, endpoints } = fieldsOf(value);
  return (
    isMember(value) &&
    matches(name, NAME) &&
    matches(pin, TLS_PIN) &&
    isList(endpoints, ENDPOINTS_PER_HOST, isEndpoint)
  );
}

/** Skips invalid entries, because honest hosts pass on what a faulty one announces about itself. */
export const validHosts = (value: unknown): readonly HostAddress[] =>
  Array.isArray(value) ? value.slice(0, LIMITS.rosterMembers).filter(isHost) : [];

export function readReport(from: string, value: unknown): HostReport | undefined {
  const { hosts, members, hardened, removed } = fieldsOf(value);
  if (!isList(members, LIMITS.rosterMembers, isMember)) return undefined;
  return {
    from,
    hosts: validHosts(hosts),
    members: members as HostReport['members'],
    ...(hardened === true && { removed: validPeerIds(removed).slice(-LIMITS.rosterMembers) }),
  };
}

export function isLink(value: unknown): value is Link {
  const { clusterId, clusterName, hosts, providers } = fieldsOf(value);
  return (
    matches(clusterId, /^[0-9a-f]{64}$/) &&
    matches(clusterName, NAME) &&
    // A link that silently lost a host would be filled up with others.
    isList(hosts, LIMITS.rosterMembers, isHost) &&
    validHosts(hosts).length > 0 &&
    Array.isArray(providers)
  );
}

/** Returns the values that more than half of `voters` name. Each ballot counts once per value. */
function majority<T>(voters: number, ballots: readonly (readonly T[])[]): T[] {
  const counts = new Map<T, number>();
  for (const value of ballots.flatMap((ballot) => [...new Set(ballot)]))
    counts.set(value, (counts.get(value) ?? 0) + 1);
  return [...counts].flatMap(([value, count]) => (count > voters / 2 ? [value] : []));
}

/**
 * Applies the changes on which a majority of all known hosts agree, whether the others responded or
 * not. Observers have no vote.
 *
 * One voter can gain that majority with hosts of its own. It can then remove a witness, but only a
 * majority of the witnesses can change a witness's name or pin, drop its addresses, or bring it back.
 * @param reports at most one from each known host.
 */
export function agreedHosts(
  linked: readonly HostAddress[],
  known: readonly HostAddress[],
  reports: readonly HostReport[],
): readonly HostAddress[] {
  const serving = withoutObservers(known);
  const witnesses = witnessesOf(linked, serving).map(({ peerId }) => peerId);
  const trusted = new Set<string>([...witnesses, ...linked.map(({ peerId }) => peerId)]);
  const ofWitnesses = reports.filter(({ from }) => witnesses.some((peerId) => peerId === from));
  const vote = <T>(ballot: (report: HostReport) => readonly T[]): T[] =>
    majority(serving.length, reports.map(ballot));
  const hosts = new Map(known.map((host) => [host.peerId, host]));
  for (const peerId of vote((report) => report.hosts.map((host) => host.peerId))) {
    const ballotOf =
      <T>(field: (host: HostAddress) => readonly T[]) =>
      (report: HostReport): readonly T[] => {
        const host = report.hosts.find((one) => one.peerId === peerId);
        return host ? field(host) : [];
      };
    const voteOn = <T>(field: (host: HostAddress) => readonly T[]): T[] =>
      trusted.has(peerId)
        ? majority(Math.max(linked.length, witnesses.length), ofWitnesses.map(ballotOf(field)))
        : vote(ballotOf(field));
    const old = hosts.get(peerId);
    const [name = old?.name] = voteOn((host) => [host.name]);
    const [pin = old?.pin] = voteOn((host) => [host.pin]);
    const agreed = voteOn((host) => host.endpoints);
    // A further address does no harm, because the pin authenticates the host.
    const further = old ? vote(ballotOf((host) => host.endpoints)) : [];
    const endpoints =
      agreed.length > 0
        ? agreed
        : old && [...new Set([...old.endpoints, ...further])].slice(0, ENDPOINTS_PER_HOST);
    // A member keeps its role.
    const [observer = old?.observer] = voteOn((host) => (host.observer === true ? [true] : []));
    const host = { peerId, name, pin, endpoints, ...(observer && { observer }) };
    // Several reports can add up to too many addresses.
    if (isHost(host)) hosts.set(peerId, host);
  }
  const removed = vote(({ members }) =>
    [...hosts.keys()].filter((peerId) => !members.some((member) => member.peerId === peerId)),
  );
  for (const peerId of removed) hosts.delete(peerId);
  return hosts.size > 0 ? [...hosts.values()] : known;
}

export const withoutObservers = (hosts: readonly HostAddress[]): readonly HostAddress[] =>
  hosts.filter(({ observer }) => observer !== true);

/** The fewest hosts that can outvote one. */
export const MIN_WITNESSES = 3;

export const hasHost = (hosts: readonly HostAddress[], { peerId, pin }: HostAddress): boolean =>
  hosts.some((one) => one.peerId === peerId && one.pin === pin);

/**
 * Returns the *witnesses*: the known hosts that vote on the access list and on public keys. One voter
 * can admit any number of its own hosts (a Sybil attack), so only those in the link count. A link with
 * too few hosts is filled up with the earliest additions.
 */
export function witnessesOf(
  linked: readonly HostAddress[],
  known: readonly HostAddress[],
): readonly HostAddress[] {
  const added = known.filter((host) => !hasHost(linked, host));
  const excess = added.slice(Math.max(0, MIN_WITNESSES - linked.length));
  return known.filter((host) => !excess.includes(host));
}

/**
 * Returns the hosts that a user can name in order to trust them: the witnesses and the observers,
 * under their names in the link if they are in it. A majority of the known hosts can rename or repin any host.
 */
export const selectableHosts = (
  linked: readonly HostAddress[],
  known: readonly HostAddress[],
): readonly HostAddress[] =>
  [
    ...witnessesOf(linked, withoutObservers(known)),
    ...known.filter(({ observer }) => observer === true),
  ].flatMap((host) => {
    const original = linked.find(({ peerId }) => peerId === host.peerId);
    if (original) return original.pin === host.pin ? { ...host, name: original.name } : [];
    return linked.some(({ name }) => name === host.name) ? [] : host;
  });

/** No TLS key has this hash. */
const NO_PIN = `${'A'.repeat(43)}=`;

export const isPlaceholder = ({ pin }: HostAddress): boolean => pin === NO_PIN;

/** Fills up a short link with `lost` hosts, under a pin that no host can match. */
export const withPlaceholders = (
  hosts: readonly HostAddress[],
  lost: readonly HostAddress[],
): readonly HostAddress[] => [
  ...hosts,
  ...lost
    .slice(0, Math.max(0, MIN_WITNESSES - hosts.length))
    .map((host) => ({ ...host, pin: NO_PIN })),
];

/**
 * Returns the link for a login file or another user. Every host in a link becomes a witness, so it has
 * only this client's witnesses, under the names in its own link.
 *
 * One voter can remove a witness and admit a host of its own, which would then fill up the shorter
 * link. A lost witness therefore keeps its place if necessary, with a pin that no host can match.
 */
export function trustedLink({
  linkedHosts,
  link,
}: Pick<LoginHosts, 'linkedHosts'> & { readonly link: Link }): Link {
  const witnesses = selectableHosts(linkedHosts, link.hosts);
  const lost = linkedHosts.filter(({ peerId }) => !witnesses.some((one) => one.peerId === peerId));
  return { ...link, hosts: withPlaceholders(witnesses, lost) };
}

/** What a login has learned since it got its link. */
export interface LearnedHosts {
  /** These replace the hosts of the link. */
  readonly linked: readonly HostAddress[];
  readonly known: readonly HostAddress[];
  /** Tombstones. A lying and an outdated witness together must not bring a removed host back. */
  readonly former: readonly string[];
}

/**
 * Like {@link agreedHosts} for a hardened link, whose witnesses change too. One of any two witnesses
 * is honest, and has verified that two hosts endorsed the change.
 *
 * Only the link can say that this is safe. Before the hardening, one voter can admit a host of its
 * own and harden the cluster with it, and the honest hosts would report both truthfully.
 *
 * A removal counts only if it is reported as such, because an outdated host omits new members too.
 * @param reports at most one from each known host.
 */
export function followedHosts(old: LearnedHosts, reports: readonly HostReport[]): LearnedHosts {
  const voters = witnessesOf(old.linked, withoutObservers(old.known));
  const ballots = reports.filter(
    ({ from, removed }) => removed !== undefined && voters.some(({ peerId }) => peerId === from),
  );
  const twice = (ballot: (report: HostReport) => readonly string[]): ReadonlySet<string> =>
    new Set(majority(2, ballots.map(ballot)));
  const identityOf = ({ peerId, pin, name }: HostAddress): string => [peerId, pin, name].join();
  const removed = twice((report) => report.removed ?? []);
  const vouchedFor = twice(({ hosts }) => withoutObservers(hosts).map(identityOf));
  const former = [...new Set([...old.former, ...removed])];
  const isLeft = ({ peerId }: HostAddress): boolean => !removed.has(peerId);
  const known = agreedHosts(old.linked, old.known, reports).filter(isLeft);
  if (withoutObservers(known).length === 0) return old;

  const linked = new Map(old.linked.filter(isLeft).map((host) => [host.peerId, host]));
  for (const host of withoutObservers(known)) {
    const { peerId } = host;
    if (!vouchedFor.has(identityOf(host)) || former.includes(peerId)) continue;
    // Hosts choose their own names. A witness keeps its first one, and cannot take another's.
    const isTaken = [...linked.values()].some(({ name }) => name === host.name);
    const { name = peerId } = linked.get(peerId) ?? {};
    linked.set(peerId, { ...host, name: name !== peerId || isTaken ? name : host.name });
  }
  // A shorter link would be filled up by fewer votes, and would let one host suffice in an outage.
  const lost = old.linked.filter((host) => !isLeft(host));
  return { linked: withPlaceholders([...linked.values()], lost), known, former };
}

/** Warns about the names that select an observer which is not in the link. */
export const learnedNameWarnings = (
  login: LoginHosts,
  names: readonly string[],
): readonly string[] =>
  login.selectableHosts
    .filter(
      (host) => host.observer && names.includes(host.name) && !hasHost(login.linkedHosts, host),
    )
    .map(
      ({ name, peerId }) =>
        `the observer ${name} is not in your link, and one compromised voter could take its name; if ${peerId} is its peer ID, specify that instead`,
    );
