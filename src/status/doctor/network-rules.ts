/**
 * Diagnostic rules of `bzzz doctor` for hosts that cannot discover or reach each other. Each rule
 * is a pure function from facts to advice. A rule's `explains` lists the rules that it suppresses,
 * because they would only report its consequences.
 * @module
 */

import type {
  Advice,
  BootstrapPeerFacts,
  DialResult,
  Facts,
  HostFacts,
  MemberFacts,
  NodeFacts,
  Reach,
  Rule,
} from '../../net/diagnostics/types.ts';
import { majority } from '../../roster/entry.ts';
import { joinerRemedy } from '../../roster/pending-change.ts';
import { advise } from './start-rules.ts';

const NONE: readonly Advice[] = [];

/** Groups of rule ids, for use in `explains`. */
const REACHABILITY = ['closed-port', 'one-way', 'detour', 'small-packets'] as const;
const AWAY = ['cut-off', 'no-majority', 'member-away', 'not-admitted', ...REACHABILITY] as const;
const DISCOVERY = ['no-multicast', 'mdns-port', 'bootstrap-name', 'bootstrap-silent'] as const;

const listOf = (names: readonly string[]): string => names.join(', ');

/** Returns the members that this host is not connected to. */
const disconnectedMembers = (node: NodeFacts): readonly MemberFacts[] =>
  node.standing === 'member' ? node.members.filter((member) => !member.isConnected) : [];

/** Whether nothing responds at a member's known addresses. It may have moved to a new one. */
const isUnlocated = ({ there }: MemberFacts): boolean =>
  there === null || ['silent', 'no-route', 'no-name'].includes(there.reach);

/**
 * Whether this node depends on peer discovery: it has not been admitted to the cluster yet, or
 * cannot locate a member.
 */
const needsDiscovery = ({ node }: Facts): boolean =>
  node !== undefined &&
  (disconnectedMembers(node).some(isUnlocated) ||
    (node.standing === 'stranger' && node.refusal === undefined));

/** Whether any bootstrap peer or disconnected member responds to a dial. */
const anyPeerResponds = ({ host, node }: Facts): boolean =>
  host.entrances.some(({ reach }) => reach === 'open') ||
  (node !== undefined && disconnectedMembers(node).some(({ there }) => there?.reach === 'open'));

const REASONS: Readonly<Record<Reach, (address: string) => string>> = {
  open: (at) => `${at} is reachable`,
  narrow: (at) => `large packets to ${at} are dropped`,
  mute: (at) =>
    `${at} accepts connections but does not respond (the daemon may be hung or overloaded)`,
  foreign: (at) => `a different program is listening on ${at}`,
  refused: (at) => `the machine is up, but nothing is listening on ${at}`,
  silent: (at) => `no response from ${at}`,
  'no-route': (at) => `no route to ${at}`,
  'no-name': (at) => `cannot resolve the host name in ${at}`,
};

const reasonOf = (dialled: DialResult | null): string =>
  dialled === null ? 'no known address' : REASONS[dialled.reach](dialled.address);

const START_THERE =
  'start the daemon on that host with `bzzz daemon` or `sudo systemctl start bzzz`';
const HELP: Readonly<Record<Exclude<Reach, 'silent'>, string>> = {
  open: 'check the daemon log and run `bzzz doctor` on that host',
  narrow: 'set the same MTU on all interfaces and tunnels along the path',
  mute: 'check the load and the daemon log on that host',
  foreign: 'correct BZZZ_LISTEN on that host, or stop the other program',
  refused: START_THERE,
  'no-route': 'connect both hosts to the same network, or add a route (see `ip route`)',
  'no-name': 'correct the host name, or use an IP address',
};

const portOf = (dialled: DialResult | null): string =>
  /:(\d+)$/.exec(dialled?.address ?? '')?.[1] ?? '4750';

const helpFor = (dialled: DialResult | null): string =>
  dialled === null || dialled.reach === 'silent'
    ? `check that the host is powered on and that its firewall allows ${portOf(dialled)}/tcp`
    : HELP[dialled.reach];

const hasAddress = ({ interfaces }: HostFacts): boolean =>
  interfaces.some(({ isUp, addresses }) => isUp && addresses.length > 0);

const failedBootstrapPeers = (
  { host }: Facts,
  ...reaches: readonly Reach[]
): readonly BootstrapPeerFacts[] =>
  host.entrances.filter(({ from, reach }) => from === 'settings' && reaches.includes(reach));

/**
 * Returns the number of voters (the members that elect the leader, possibly including this host),
 * and the voters that are disconnected.
 */
function votersOf(node: NodeFacts) {
  const others = node.members.filter(({ isVoter }) => isVoter);
  const away = others.filter(({ isConnected }) => !isConnected);
  return { count: others.length + (node.isVoter ? 1 : 0), away };
}

const lacksMajority = (node: NodeFacts): boolean => {
  const { count, away } = votersOf(node);
  return node.standing === 'member' && count > 0 && count - away.length < majority(count);
};

const dialFailed = (dialled: DialResult | null): dialled is DialResult =>
  dialled !== null && dialled.reach !== 'open' && dialled.reach !== 'narrow';

/**
 * Returns the members that tried to dial this host as a reachability test. Returns an empty list if
 * any of them succeeded.
 */
function failedDialBacks({ members }: NodeFacts): readonly MemberFacts[] {
  const probed = members.filter(({ back }) => back !== null);
  return probed.every(({ back }) => dialFailed(back)) ? probed : [];
}

const nodeRule =
  (find: (node: NodeFacts, facts: Facts) => readonly Advice[]): NonNullable<Rule['find']> =>
  (facts) =>
    facts.node === undefined ? NONE : find(facts.node, facts);

export const NETWORK_RULES: readonly Rule[] = [
  {
    id: 'no-network',
    explains: [...DISCOVERY, ...AWAY, 'other-network'],
    find: (facts) =>
      // Hosts on one machine can be connected through the loopback interface alone.
      needsDiscovery(facts) &&
      !hasAddress(facts.host) &&
      !facts.host.entrances.some(({ reach }) => reach === 'open' || reach === 'refused') &&
      !facts.node?.members.some(({ isConnected }) => isConnected)
        ? advise(
            'this host has no network connection: no interface is up and has an address',
            'check the cable and the network settings (see `ip addr`)',
          )
        : NONE,
  },
  {
    id: 'bootstrap-name',
    explains: ['bootstrap-silent', 'not-admitted'],
    find(facts) {
      const bad = failedBootstrapPeers(facts, 'no-name').map(({ address }) => address);
      if (!needsDiscovery(facts) || bad.length === 0) return NONE;
      const text = `cannot resolve bootstrap host ${listOf(bad)}`;
      return advise(text, 'correct the name in BZZZ_DHT_BOOTSTRAP_NODES, or use an IP address');
    },
  },
  {
    id: 'other-network',
    explains: ['bootstrap-silent', ...AWAY],
    find(facts) {
      const { host, node } = facts;
      const away =
        node === undefined ? [] : disconnectedMembers(node).flatMap(({ there }) => there ?? []);
      const all = [...host.entrances, ...away];
      const isFar = all.length > 0 && all.every(({ reach }) => reach === 'no-route');
      if (!needsDiscovery(facts) || !isFar) return NONE;
      const text = `no route to ${listOf(all.map(({ address }) => address))}`;
      return advise(text, HELP['no-route']);
    },
  },
  {
    id: 'bootstrap-silent',
    explains: ['not-admitted'],
    find(facts) {
      const bad = failedBootstrapPeers(facts, 'silent', 'refused', 'foreign', 'mute', 'no-route');
      const [first] = bad;
      if (!needsDiscovery(facts) || anyPeerResponds(facts) || first === undefined) return NONE;
      const text = `no bootstrap host is responding: ${listOf(bad.map(({ address }) => address))}`;
      const remedy =
        'set BZZZ_DHT_BOOTSTRAP_NODES to the address and port on which the bootstrap host listens';
      return advise(text, remedy);
    },
  },
  {
    id: 'mdns-port',
    explains: ['no-multicast', ...AWAY],
    find(facts) {
      const { failure } = facts.host.mdns;
      if (!needsDiscovery(facts) || anyPeerResponds(facts) || failure === undefined) return NONE;
      const text = `mDNS discovery is not working on this host: ${failure}`;
      return advise(
        text,
        'find the program that uses the mDNS port with `ss -lunp sport = :5353`, and stop it',
      );
    },
  },
  {
    id: 'no-multicast',
    explains: AWAY,
    find(facts) {
      const { interfaces, mdns } = facts.host;
      const used = interfaces.filter(({ isUp, addresses }) => isUp && addresses.length > 0);
      const passes = used.some(({ hasMulticast }) => hasMulticast);
      if (!needsDiscovery(facts) || anyPeerResponds(facts) || !mdns.isEnabled || passes)
        return NONE;
      const names = listOf(used.map(({ name }) => name)) || 'only loopback is up';
      const text = `mDNS cannot discover hosts because no interface supports multicast (${names})`;
      return advise(
        text,
        'set BZZZ_DHT_BOOTSTRAP_NODES to a host that all hosts can reach, such as host:4750',
      );
    },
  },
  {
    id: 'small-packets',
    explains: ['no-majority', 'member-away', 'one-way'],
    find: nodeRule(({ members }) => {
      const bad = members.filter(({ there, back }) =>
        [there?.reach, back?.reach].includes('narrow'),
      );
      if (bad.length === 0) return NONE;
      const text = `large packets are dropped on the path to ${listOf(bad.map(({ name }) => name))}`;
      return advise(text, `${HELP.narrow} (see \`ip link\`)`);
    }),
  },
  {
    id: 'cut-off',
    explains: ['no-majority', 'member-away'],
    find: nodeRule((node) => {
      const away = disconnectedMembers(node);
      const isAlone = away.length > 1 && away.length === node.members.length;
      const isExpected = away.every(({ peerId }) => node.absent?.includes(peerId));
      if (!isAlone || isExpected || !away.every(isUnlocated)) return NONE;
      const text = `none of the ${away.length} other hosts is reachable`;
      return advise(text, "check this host's network cable and switch, then check the other hosts");
    }),
  },
  {
    id: 'no-majority',
    explains: ['member-away'],
    find: nodeRule((node) => {
      if (!lacksMajority(node)) return NONE;
      const { count, away } = votersOf(node);
      const each = away.map(
        ({ name, there, isTooOld }) =>
          `${name} (${isTooOld ? 'must be upgraded' : reasonOf(there)})`,
      );
      const text = `${away.length} of ${count} voters are offline, so hosts cannot join or leave`;
      const isStopped = away.every(
        ({ there, isTooOld }) => !isTooOld && (there?.reach ?? 'refused') === 'refused',
      );
      const remedy = isStopped
        ? 'start the daemons on the offline voters (see `bzzz roster`)'
        : away
            .map(
              ({ name, there, isTooOld }) =>
                `${name}: ${isTooOld ? 'upgrade bzzz' : helpFor(there)}`,
            )
            .join('; ');
      return advise(`${text}: ${listOf(each)}`, remedy);
    }),
  },
  {
    id: 'not-admitted',
    explains: [...REACHABILITY, 'awaiting-approval'],
    find(facts) {
      const { host, node } = facts;
      if (node?.standing !== 'stranger' || node.refusal !== undefined) return NONE;
      if (node.needsApproval)
        return advise('this host is waiting for approval', joinerRemedy(node.peerId));
      const known = host.entrances.map((bootstrapPeer) => reasonOf(bootstrapPeer));
      const wait = node.joinWait ? ` and is ${node.joinWait.text}` : '';
      const probes = known.length > 0 ? `: ${listOf(known)}` : '';
      return advise(
        `this host has not been admitted to the cluster yet${wait}${probes}`,
        node.joinWait?.remedy ??
          'start the host that issued the invitation and run `bzzz doctor` on it',
      );
    },
  },
  {
    id: 'closed-port',
    explains: ['detour'],
    find: nodeRule((node) => {
      const out = failedDialBacks(node);
      const at = out[0]?.back?.address;
      if (at === undefined) return NONE;
      const who = listOf(out.map(({ name }) => name));
      const text = `other hosts cannot connect to this host: ${who} received no response from ${at}`;
      return advise(text, `allow ${at.split(':').at(-1)}/tcp in the firewall on this host`);
    }),
  },
  {
    id: 'member-away',
    find: nodeRule((node) =>
      disconnectedMembers(node)
        .filter(({ isTooOld, peerId }) => !isTooOld && !node.absent?.includes(peerId))
        .map(({ name, there }) => ({
          text: `${name} is offline: ${reasonOf(there)}`,
          remedy: `${helpFor(there)}; if it is lost, run \`bzzz status --lost ${name}\``,
        })),
    ),
  },
  {
    id: 'detour',
    explains: ['one-way'],
    find: nodeRule(({ members }) => {
      const far = members.filter(({ isDetour }) => isDetour).map(({ name }) => name);
      if (far.length === 0) return NONE;
      const text = `this host can reach ${listOf(far)} only through a relay`;
      return advise(
        text,
        'allow the peer port, by default 4750/tcp, in the firewall on at least one side of the connection',
      );
    }),
  },
  {
    id: 'one-way',
    find: nodeRule((node) => {
      const isClosed = failedDialBacks(node).length > 0;
      const linked = node.members.filter(({ isConnected }) => isConnected);
      return linked.flatMap(({ name, there, back }) => {
        const outboundFailed = dialFailed(there);
        if (!outboundFailed && (isClosed || !dialFailed(back))) return [];
        const text = outboundFailed
          ? `${name} can connect to this host, but this host cannot connect to ${name}: ${reasonOf(there)}`
          : `this host can connect to ${name}, but ${name} cannot connect to this host: ${reasonOf(back)}`;
        const where = outboundFailed ? name : 'this host';
        const dialled = outboundFailed ? there : back;
        return {
          text,
          // A port that accepts connections is not behind a firewall.
          remedy:
            dialled?.reach === 'mute'
              ? `check the load and the daemon log on ${where}`
              : `allow ${portOf(dialled)}/tcp in the firewall on ${where}`,
        };
      });
    }),
  },
];
