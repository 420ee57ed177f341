/**
 * Merges the links of two hosts, either of which may lie. They must agree on everything that a client
 * trusts. Addresses need no agreement, because the pin authenticates a host at any address. Pure.
 * @module
 */
import type { Link } from '../access/link.ts';
import type { HostAddress } from '../access/types.ts';
import { BzzzError } from '../base/errors.ts';
import { ENDPOINTS_PER_HOST, withPlaceholders } from './known-hosts.ts';

/** The most differences listed in an error. */
const MAX_LISTED = 6;

/** A third link settles nothing in a new cluster, because a lying founder agrees with either host. */
const IF_NEW = 'if the cluster is new, reinstall its hosts and repeat the setup';
const USE_NEITHER = `get both links again; if they still differ, suspect the two hosts that printed them and the host that invited these; ${IF_NEW}; otherwise, compare \`bzzz roster --full\` on all hosts`;

const differ = (what: string, first: string, second: string): string[] =>
  first === second ? [] : [`${what} is ${first} in the first link and ${second} in the second`];

const providersText = ({ providers }: Link): string =>
  [...new Set(providers.map(({ issuer, client }) => JSON.stringify([issuer, client])))]
    .sort()
    .join(' ') || 'none';

const kindOf = ({ hardened }: Link): string => (hardened ? 'hardened' : 'not hardened');

const clusterDifferences = (first: Link, second: Link): string[] => [
  ...differ('the cluster name', first.clusterName, second.clusterName),
  ...differ('the cluster', kindOf(first), kindOf(second)),
  ...differ('the identity provider', providersText(first), providersText(second)),
];

const entriesOf = ({ hosts }: Link, { peerId }: HostAddress): readonly HostAddress[] =>
  hosts.filter((host) => host.peerId === peerId);

function hostDifferences(first: Link, second: Link, host: HostAddress): string[] {
  const [[one, repeated], [other, alsoRepeated]] = [
    entriesOf(first, host),
    entriesOf(second, host),
  ];
  const label = `${host.name} (${host.peerId})`;
  // A host that is listed twice would be two witnesses.
  if (repeated ?? alsoRepeated)
    return [`the ${repeated ? 'first' : 'second'} link repeats ${label}`];
  if (!one || !other) return [`only the ${one ? 'first' : 'second'} link has ${label}`];
  return [
    ...differ(`the name of ${host.peerId}`, one.name, other.name),
    ...differ(`the TLS key of ${host.name}`, one.pin, other.pin),
  ];
}

/** Takes turns, so that neither link can crowd out or delay the addresses in the other. */
function mergeEndpoints(entries: readonly HostAddress[]): readonly string[] {
  const turns = Array.from({ length: ENDPOINTS_PER_HOST }, (_, i) =>
    entries.flatMap(({ endpoints }) => endpoints[i] ?? []),
  );
  return [...new Set(turns.flat())].slice(0, ENDPOINTS_PER_HOST);
}

/**
 * @param without the name or peer ID of a host to leave out if the links differ only about it. A
 * compromised host can cause that by announcing a different pin to each honest host, or none. Two
 * disputed hosts could be the sign of a founder that has built two clusters.
 * @throws CONFLICT; BAD_USAGE if `without` is not needed.
 */
export function mergeLinks(first: Link, second: Link, without?: string): Link {
  if (first.clusterId !== second.clusterId) {
    throw new BzzzError('CONFLICT', 'the two links are of different clusters', {
      why: differ('the cluster ID', first.clusterId, second.clusterId).join(),
      hint: USE_NEITHER,
    });
  }
  const all = [...first.hosts, ...second.hosts];
  const hosts = all.filter(
    (host, i) => all.findIndex(({ peerId }) => peerId === host.peerId) === i,
  );
  const disputed = hosts.filter((host) => hostDifferences(first, second, host).length > 0);
  const agreed = hosts.filter((host) => !disputed.includes(host));
  const general = clusterDifferences(first, second);
  const differences = [
    ...general,
    ...disputed.flatMap((host) => hostDifferences(first, second, host)),
  ];
  const [only] = general.length === 0 && disputed.length === 1 && agreed.length > 1 ? disputed : [];
  const isLeftOut = only !== undefined && (only.peerId === without || only.name === without);
  if (differences.length > 0 && !isLeftOut) {
    const more = differences.length - MAX_LISTED;
    throw new BzzzError('CONFLICT', 'the two links differ', {
      why: [...differences.slice(0, MAX_LISTED), ...(more > 0 ? [`and ${more} more`] : [])].join(
        '; ',
      ),
      hint: only
        ? `get both links again; if they still differ, that host or one that printed a link may be compromised; ${IF_NEW}; otherwise, use the link of a third host, or log in without trusting that host: add --without ${only.peerId}`
        : USE_NEITHER,
    });
  }
  if (without !== undefined && !isLeftOut) {
    throw new BzzzError('BAD_USAGE', 'the two links agree on every host', {
      hint: 'omit --without',
    });
  }
  const merged = agreed.map((host) => ({
    ...host,
    endpoints: mergeEndpoints([host, ...entriesOf(second, host)]),
  }));
  // The disputed host's name may be false too.
  const lost = disputed.map((host) => ({ ...host, name: host.peerId }));
  return { ...first, hosts: withPlaceholders(merged, lost) };
}
