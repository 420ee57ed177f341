/**
 * Diagnostic rules of `bzzz doctor` for cluster-wide problems: identities, clocks, names, versions
 * and unfinished restores. Each rule is a pure function from facts to advice. A rule's `explains`
 * lists the rules that it suppresses, because they would only report its consequences.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { clockOffsetText } from '../../base/duration-text.ts';
import { LOST_REMEDY, SET_CLOCK } from '../../base/hints.ts';
import { stepText } from '../../base/step-text.ts';
import { majorityOffset } from '../../net/clock-skew.ts';
import type { Advice, Facts, MemberFacts, NodeFacts, Rule } from '../../net/diagnostics/types.ts';
import { copiedIdentityAdvice } from '../../net/duplicate-identities.ts';
import { advise } from './start-rules.ts';

const NONE: readonly Advice[] = [];
/**
 * The tolerated clock offset. Measurements are skewed by network latency and by load on both hosts.
 */
const CLOCK_MS = 30_000;

const NEW_INVITATION = 'run `bzzz invite` on a voter, then `bzzz join INVITATION` on this host';

const nodeRule =
  (find: (node: NodeFacts) => readonly Advice[]): NonNullable<Rule['find']> =>
  ({ node }: Facts) =>
    node === undefined ? NONE : find(node);

type WithClockOffset = MemberFacts & { readonly aheadMs: number };

/**
 * Finds clocks that disagree with the majority. `own` is how far this host's clock is ahead, in ms.
 */
function clocksOf({ members }: NodeFacts) {
  const measured = members.filter((member): member is WithClockOffset => member.aheadMs !== null);
  const common = majorityOffset([0, ...measured.map(({ aheadMs }) => aheadMs)], CLOCK_MS);
  const isWrong = (ms: number): boolean => Math.abs(ms) > CLOCK_MS;
  const others = measured.map(({ name, aheadMs }) => ({ name, ms: aheadMs - (common ?? 0) }));
  const own = isWrong(common ?? 0) ? -(common ?? 0) : 0;
  return { own, isDisputed: common === undefined, others: others.filter(({ ms }) => isWrong(ms)) };
}

/** Returns each name that several hosts share, with the number of those hosts. */
function sharedNames({ givenName, members }: NodeFacts): readonly (readonly [string, number])[] {
  const counts = new Map<string, number>();
  for (const name of [givenName, ...members.map((member) => member.givenName)]) {
    if (name !== undefined) counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  return [...counts].filter(([, count]) => count > 1);
}

export const CLUSTER_RULES: readonly Rule[] = [
  {
    id: 'identity-copied',
    explains: ['not-admitted', 'no-majority', 'member-away', 'closed-port', 'one-way', 'detour'],
    find: nodeRule(({ duplicateIdentities, peerId, members }) => {
      const isOwn = duplicateIdentities.includes(peerId);
      const named = duplicateIdentities.map(
        (id) => members.find((m) => m.peerId === id)?.name ?? id,
      );
      if (duplicateIdentities.length === 0) return NONE;
      return [copiedIdentityAdvice(isOwn ? 'this host' : named.join(', '))];
    }),
  },
  {
    id: 'old-release',
    explains: ['not-admitted', 'cut-off', 'no-multicast'],
  },
  {
    id: 'cluster-mismatch',
    explains: ['not-admitted', 'cut-off', 'no-multicast', 'bootstrap-silent', 'other-network'],
  },
  {
    id: 'removed',
    find: nodeRule(({ standing, removalRemedy = NEW_INVITATION }) =>
      standing === 'removed'
        ? advise('this host was removed from the roster', removalRemedy)
        : NONE,
    ),
  },
  {
    id: 'invitation',
    explains: ['removed'],
    find: nodeRule(({ refusal }) =>
      refusal === undefined
        ? NONE
        : advise(`this host was not admitted to the cluster: ${refusal.message}`, NEW_INVITATION),
    ),
  },
  {
    id: 'clock',
    explains: ['clock-elsewhere'],
    find: nodeRule((node) => {
      const { own, isDisputed, others } = clocksOf(node);
      const [other] = others;
      if (isDisputed && other !== undefined) {
        const text = `the clock on ${other.name} is ${clockOffsetText(other.ms)} this host's clock`;
        return advise(`${text}, and there is no majority to determine which is correct`, SET_CLOCK);
      }
      if (own === 0) return NONE;
      return advise(
        `the clock on this host is ${clockOffsetText(own)} most other hosts`,
        SET_CLOCK,
      );
    }),
  },
  {
    id: 'steps-remain',
    find: nodeRule(({ steps = [] }) => {
      const [next] = steps;
      if (next === undefined) return NONE;
      const run = next.command === null ? '' : `: run \`${next.command}\``;
      return advise(
        `a restore or host replacement has ${counted(steps.length, 'step')} left, which \`bzzz status\` lists`,
        stepText(next) + run,
      );
    }),
  },
  {
    id: 'clock-elsewhere',
    find: nodeRule((node) =>
      clocksOf(node).others.map(({ name, ms }) => ({
        text: `the clock on ${name} is ${clockOffsetText(ms)} most other hosts`,
        remedy: `on ${name}, ${SET_CLOCK}`,
      })),
    ),
  },
  {
    id: 'equal-names',
    find: nodeRule((node) =>
      sharedNames(node).map(([name, count]) => ({
        text: `${count} hosts are named ${name}, so the name cannot be used in commands`,
        remedy: 'set a unique BZZZ_NODE_NAME on each host and restart its daemon',
      })),
    ),
  },
  {
    id: 'files-lost',
    find: nodeRule(({ lostFiles, isSearchIncomplete }) => {
      if (!lostFiles?.count) return NONE;
      const { count, names } = lostFiles;
      const files = `${isSearchIncomplete ? 'at least ' : ''}${counted(count, 'file')}`;
      const more = count > names.length ? ` and ${count - names.length} more` : '';
      return advise(
        `the content of ${files} is lost, because no member has it: ${names.join(', ')}${more}`,
        LOST_REMEDY,
      );
    }),
  },
  {
    id: 'versions',
    find: nodeRule((node) => {
      const others = node.members.filter(({ version }) => ![null, node.version].includes(version));
      if (others.length === 0) return NONE;
      const each = others.map(({ name, version }) => `${name} ${version}`);
      const text = `this host runs bzzz ${node.version}, but some hosts run other versions: ${each.join(', ')}`;
      return advise(
        text,
        'upgrade all hosts to the latest version, and check each with `bzzz version`',
      );
    }),
  },
];
