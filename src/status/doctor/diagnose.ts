/**
 * The rule engine of `bzzz doctor`. It combines the node's warnings with the results of the
 * diagnostic rules, drops findings that another finding explains, and returns the rest in order of
 * importance. It performs no I/O.
 * @module
 */

import type { ErrorShape } from '../../base/errors.ts';
import { isIgnored, WARNING_IDS, WARNINGS } from '../../base/warning-ids.ts';
import type { DialResult, Facts, Finding, Rule } from '../../net/diagnostics/types.ts';
import { CLUSTER_RULES } from './cluster-rules.ts';
import { NETWORK_RULES } from './network-rules.ts';
import { START_RULES, settingsAdvice } from './start-rules.ts';

/** The finding for unreadable settings, which prevents all other checks. */
const SETTINGS = { id: 'settings', level: 'error' } as const;

export const RULES: readonly Rule[] = [...START_RULES, ...NETWORK_RULES, ...CLUSTER_RULES];

/**
 * Returns the root causes, without the findings that they explain.
 * @param ignored the setting `node.ignore_warnings`.
 */
export function diagnose(all: Facts, ignored: readonly string[] = []): readonly Finding[] {
  const facts = ignoreLocalMtuFaults(all);
  const warnings = Map.groupBy(facts.node?.warnings ?? [], ({ id }) => id);
  const ruleOf = (id: Rule['id']): Rule | undefined => RULES.find((rule) => rule.id === id);
  const found = WARNING_IDS.flatMap((id): readonly Finding[] => {
    const level = WARNINGS[id].severity;
    if (level === 'note') return [];
    const advice = ruleOf(id)?.find?.(facts) ?? warnings.get(id) ?? [];
    return advice.map(({ text, remedy }) => ({ id, level, text, remedy }));
  });
  const explained = new Set(found.flatMap(({ id }) => ruleOf(id)?.explains ?? []));
  return found
    .filter(({ id }) => !explained.has(id) && !isIgnored(id, ignored))
    .map((one) => withJoinWait(one, facts));
}

/** A network fault that hides `not-admitted` must still say whom this host is waiting for. */
function withJoinWait(finding: Finding, { node }: Facts): Finding {
  const rule = NETWORK_RULES.find(({ id }) => id === finding.id);
  if (node?.joinWait === undefined || !rule?.explains?.includes('not-admitted')) return finding;
  return { ...finding, text: `${finding.text}; this host is ${node.joinWait.text}` };
}

/**
 * Treats `narrow` dial results (connected, but large packets were lost) as successful if the
 * address is this machine's own. Two daemons on one machine cannot have an MTU problem, so that
 * result only indicates high load.
 */
function ignoreLocalMtuFaults({ node, ...rest }: Facts): Facts {
  if (node === undefined) return rest;
  const own = rest.host.interfaces.flatMap(({ addresses }) => addresses);
  const seen = (dialled: DialResult | null): DialResult | null => {
    if (dialled?.reach !== 'narrow') return dialled;
    const host = dialled.address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
    const isOwn = /^127\.|^::1$|^localhost$/.test(host) || own.includes(host);
    return isOwn ? { ...dialled, reach: 'open' } : dialled;
  };
  const members = node.members.map((member) => ({
    ...member,
    there: seen(member.there),
    back: seen(member.back),
  }));
  return { ...rest, node: { ...node, members } };
}

/** Returns the only finding that is reported when the settings cannot be read. */
export const badSettings = (error: ErrorShape): readonly Finding[] => {
  const isClosed = error.details?.noPermission !== undefined;
  return [{ ...SETTINGS, ...(isClosed ? { id: 'permissions' } : {}), ...settingsAdvice(error) }];
};
