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
  open: (at) => `${at} answers`,
  narrow: (at) => `${at} does not get large packets`,
  mute: (at) => `${at} takes connections and says nothing: it hangs, or is overloaded`,
  foreign: (at) => `another program answers on ${at}`,
  refused: (at) => `its host is on, and nothing listens on ${at}`,
  silent: (at) => `nothing answers on ${at}`,
  'no-route': (at) => `no route leads to ${at}`,
  'no-name': (at) => `the name in ${at} has no address`,
};

const reasonOf = (dialled: DialResult | null): string =>
  dialled === null ? 'no address of it is known' : REASONS[dialled.reach](dialled.address);

const START_THERE = 'start its daemon: `bzzz daemon`, or `sudo systemctl start bzzz`';
const HELP: Readonly<Record<Reach, string>> = {
  open: 'look at its log, and run `bzzz doctor` there',
  narrow: 'give all interfaces and tunnels on the way the same MTU',
  mute: 'look at its load, and at the log of its daemon',
  foreign: 'correct its BZZZ_LISTEN, or end that program',
  refused: START_THERE,
  silent: 'switch it on, and let 4750/tcp pass its firewall',
  'no-route': 'connect both hosts to one network, or add a route; `ip route` shows them',
  'no-name': 'correct the name, or name the address',
};

const helpFor = (dialled: DialResult | null): string => HELP[dialled?.reach ?? 'silent'];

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
 * Connected members are asked to dial this host, to test whether it is reachable. Returns the
 * members that tried if all of them failed, and otherwise an empty list.
 */
function failedDialBacks({ members }: NodeFacts): readonly MemberFacts[] {
  const probed = members.filter(({ back }) => back !== null);
  return probed.every(({ back }) => dialFailed(back)) ? probed : [];
}

const nodeRule =
  (find: (node: NodeFacts, facts: Facts) => readonly Advice[]): Rule['find'] =>
  (facts) =>
    facts.node === undefined ? NONE : find(facts.node, facts);

/** Most important first. */
export const NETWORK_RULES: readonly Rule[] = [
  {
    id: 'no-network',
    level: 'error',
    explains: [...DISCOVERY, ...AWAY, 'other-network'],
    find: (facts) =>
      needsDiscovery(facts) && !hasAddress(facts.host)
        ? advise(
            'this host has no network: no interface is connected and has an address',
            '`ip addr` shows the interfaces; look at the cable, and at the network settings',
          )
        : NONE,
  },
  {
    id: 'bootstrap-name',
    level: 'error',
    explains: ['bootstrap-silent', 'not-admitted'],
    find(facts) {
      const bad = failedBootstrapPeers(facts, 'no-name').map(({ address }) => address);
      if (!needsDiscovery(facts) || bad.length === 0) return NONE;
      const text = `the name of the bootstrap node ${listOf(bad)} has no address`;
      return advise(text, 'correct BZZZ_DHT_BOOTSTRAP_NODES, or name the address in place of it');
    },
  },
  {
    id: 'other-network',
    level: 'error',
    explains: ['bootstrap-silent', ...AWAY],
    find(facts) {
      const { host, node } = facts;
      const away =
        node === undefined ? [] : disconnectedMembers(node).flatMap(({ there }) => there ?? []);
      const all = [...host.entrances, ...away];
      const isFar = all.length > 0 && all.every(({ reach }) => reach === 'no-route');
      if (!needsDiscovery(facts) || !isFar) return NONE;
      const text = `no route leads to ${listOf(all.map(({ address }) => address))}`;
      return advise(text, HELP['no-route']);
    },
  },
  {
    id: 'bootstrap-silent',
    level: 'error',
    explains: ['not-admitted'],
    find(facts) {
      const bad = failedBootstrapPeers(facts, 'silent', 'refused', 'foreign', 'mute', 'no-route');
      const [first] = bad;
      if (!needsDiscovery(facts) || anyPeerResponds(facts) || first === undefined) return NONE;
      const text = `no bootstrap node answers: ${listOf(bad.map(({ address }) => address))}`;
      const remedy = 'correct BZZZ_DHT_BOOTSTRAP_NODES: `bzzz status` there shows the address';
      return advise(text, remedy);
    },
  },
  {
    id: 'mdns-port',
    level: 'error',
    explains: ['no-multicast', ...AWAY],
    find(facts) {
      const { trouble } = facts.host.mdns;
      if (!needsDiscovery(facts) || anyPeerResponds(facts) || trouble === undefined) return NONE;
      const text = `mDNS, by which hosts find each other, does not work here: ${trouble}`;
      return advise(text, '`ss -lunp sport = :5353` names the program that has its port; end that');
    },
  },
  {
    id: 'no-multicast',
    level: 'error',
    explains: AWAY,
    find(facts) {
      const { interfaces, mdns } = facts.host;
      const used = interfaces.filter(({ isUp, addresses }) => isUp && addresses.length > 0);
      const passes = used.some(({ hasMulticast }) => hasMulticast);
      if (!needsDiscovery(facts) || anyPeerResponds(facts) || !mdns.isEnabled || passes)
        return NONE;
      const names = listOf(used.map(({ name }) => name));
      const text = `no interface passes multicast (${names}), so mDNS finds nobody`;
      return advise(text, 'name a host that all reach in BZZZ_DHT_BOOTSTRAP_NODES, as host:4750');
    },
  },
  {
    id: 'small-packets',
    level: 'error',
    explains: ['no-majority', 'member-away', 'one-way'],
    find: nodeRule(({ members }) => {
      const bad = members.filter(({ there, back }) =>
        [there?.reach, back?.reach].includes('narrow'),
      );
      if (bad.length === 0) return NONE;
      const text = `large packets are lost on the way to ${listOf(bad.map(({ name }) => name))}`;
      return advise(text, `${HELP.narrow}; \`ip link\` shows it`);
    }),
  },
  {
    id: 'cut-off',
    level: 'error',
    explains: ['no-majority', 'member-away'],
    find: nodeRule((node) => {
      const away = disconnectedMembers(node);
      const isAlone = away.length > 1 && away.length === node.members.length;
      if (!isAlone || !away.every(isUnlocated)) return NONE;
      const text = `none of the ${away.length} other members answers`;
      return advise(text, 'look at the cable and the switch of this host, then at the other hosts');
    }),
  },
  {
    id: 'no-majority',
    level: 'error',
    explains: ['member-away'],
    find: nodeRule((node) => {
      if (!lacksMajority(node)) return NONE;
      const { count, away } = votersOf(node);
      const each = away.map(({ name, there }) => `${name} (${reasonOf(there)})`);
      const text = `${away.length} of ${count} voters are away, so nobody can join or leave`;
      const remedy = 'start their daemons; `bzzz roster` lists the voters';
      return advise(`${text}: ${listOf(each)}`, remedy);
    }),
  },
  {
    id: 'not-admitted',
    level: 'error',
    explains: REACHABILITY,
    find(facts) {
      const { host, node } = facts;
      if (node?.standing !== 'stranger' || node.refusal !== undefined) return NONE;
      const known = host.entrances.map((bootstrapPeer) => reasonOf(bootstrapPeer));
      const text = `no member has admitted this host yet: ${listOf(known)}`;
      const remedy = 'start the host that gave the invitation, and run `bzzz doctor` there';
      return advise(known.length === 0 ? 'no member has admitted this host yet' : text, remedy);
    },
  },
  {
    id: 'closed-port',
    level: 'warning',
    explains: ['detour'],
    find: nodeRule((node) => {
      const out = failedDialBacks(node);
      const at = out[0]?.back?.address;
      if (at === undefined) return NONE;
      const who = listOf(out.map(({ name }) => name));
      const text = `no member can dial this host: ${who} got no answer on ${at}`;
      return advise(text, `let ${at.split(':').at(-1)}/tcp pass the firewall of this host`);
    }),
  },
  {
    id: 'member-away',
    level: 'warning',
    find: nodeRule((node) =>
      disconnectedMembers(node).map(({ name, there }) => ({
        text: `${name} is away: ${reasonOf(there)}`,
        remedy: helpFor(there),
      })),
    ),
  },
  {
    id: 'detour',
    level: 'warning',
    explains: ['one-way'],
    find: nodeRule(({ members }) => {
      const far = members.filter(({ isDetour }) => isDetour).map(({ name }) => name);
      if (far.length === 0) return NONE;
      const text = `this host reaches ${listOf(far)} only by way of other hosts`;
      return advise(text, 'let 4750/tcp pass the firewall of one of both');
    }),
  },
  {
    id: 'one-way',
    level: 'warning',
    find: nodeRule((node) => {
      const isClosed = failedDialBacks(node).length > 0;
      const linked = node.members.filter(({ isConnected }) => isConnected);
      return linked.flatMap(({ name, there, back }) => {
        const outboundFailed = dialFailed(there);
        if (!outboundFailed && (isClosed || !dialFailed(back))) return [];
        const text = outboundFailed
          ? `${name} can dial this host, but not this host ${name}: ${reasonOf(there)}`
          : `this host can dial ${name}, but not ${name} this host: ${reasonOf(back)}`;
        const where = outboundFailed ? name : 'this host';
        return { text, remedy: `let 4750/tcp pass the firewall of ${where}` };
      });
    }),
  },
];
