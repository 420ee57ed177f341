/**
 * Formats what the owner reviews before `snapshot restore` writes anything. Keys with the same
 * holders and rules are grouped, so that an unusual key stands out among hundreds.
 * @module
 */

import type { Snapshot } from '../../../backup/snapshot/read.ts';
import { planKeyRecovery } from '../../../backup/snapshot/restore-keys.ts';
import type { PeerId } from '../../../base/brands.ts';
import { configToJson } from '../../../mpc/ca-json.ts';
import type { RecoveryEntry } from '../../../mpc/protection/recovery-list.ts';
import type { Context } from '../../terminal/context.ts';
import { type NameLookup, nameLookup } from '../../terminal/host-names.ts';
import { fields, visible } from '../../terminal/text.ts';
import { detailsText } from './details-text.ts';
import { configRows } from './key-recovery.ts';

const namesIn = ({ chain: { view } }: Snapshot): NameLookup =>
  nameLookup([
    ...view.members.values(),
    ...[...view.formerMembers.values()].map((host) => ({ ...host, isRemoved: true })),
  ]);

/** @param isOwn whether the list is the owner's file, and not the one in the snapshot. */
export function listText(
  snapshot: Snapshot,
  self: PeerId,
  list: readonly RecoveryEntry[],
  isOwn: boolean,
): string {
  const { clusterName, clusterId, createdAtMs, digest, savedBy } = snapshot.manifest;
  const nameOf = namesIn(snapshot);
  const head = fields([
    ['cluster', `${clusterName} (${clusterId})`],
    ['saved', new Date(createdAtMs).toISOString()],
    ['signed by', `${nameOf(savedBy)} (${savedBy})`],
    ['digest', digest],
    ...[...snapshot.chain.view.members.keys()].map(
      (peer) => ['member', `${nameOf(peer)} (${peer})`] as const,
    ),
    ['hardened', snapshot.chain.view.hardenedAt === undefined ? 'no' : 'yes'],
    ['host', `${nameOf(self)} (${self})`],
  ]);
  const lines = list.map(
    ({ peerId, recipient, passKey }) =>
      `  ${nameOf(peerId)} ${visible(`${recipient} ${passKey}`)}\n`,
  );
  const source = isOwn ? 'from --recovery-list' : 'compare it with your own copy';
  return `${head}Recovery list (${source}):\n${lines.join('')}`;
}

const SKIPPED = {
  'too-few-seals': 'these hosts have too few shares; add other holders to --hosts',
  unconfirmed:
    'too few holders had confirmed the latest change, so it may be forged; review the rules with `bzzz key recover` on each host',
} as const;

const keyList = (keys: readonly { readonly name: string }[]): string =>
  `${keys.length === 1 ? 'key' : 'keys'} ${keys
    .map(({ name }) => name)
    .sort()
    .join(', ')}`;

/** Describes the recoveries to which `--hosts` consents. */
export function reviewKeys(
  { columns }: Context,
  snapshot: Snapshot,
  hosts: readonly PeerId[],
): { text: string; warnings: readonly string[]; plans: readonly object[] } {
  const nameOf = namesIn(snapshot);
  const { clusterId } = snapshot.manifest;
  const keys = [...snapshot.keys.values()].map((saved) => {
    const { keyId, name, suite } = saved.entry.key;
    return { keyId, name, suite, plan: planKeyRecovery(saved, hosts, { clusterId }) };
  });
  const plans = keys.flatMap(({ plan, ...key }) =>
    typeof plan === 'string'
      ? []
      : { ...key, planHash: plan.hash, config: configToJson(plan.config) },
  );
  const groups = Map.groupBy(plans, ({ config, suite }) =>
    detailsText(configRows(config, suite, nameOf), columns),
  );
  const text = [
    'These hosts will take over the cluster:\n',
    ...hosts.map((peer) => `  ${nameOf(peer)} ${peer}\n`),
    ...[...groups].map(
      ([rules, group]) => `They will recover ${visible(keyList(group))}:\n${rules}`,
    ),
    'Afterwards, `bzzz roster replace OLD NEW` gives the keys of a lost holder to a new host.\n',
  ].join('');
  const warnings = Object.entries(SKIPPED).flatMap(([state, why]) => {
    const skipped = keys.filter(({ plan }) => plan === state);
    return skipped.length === 0 ? [] : `${keyList(skipped)} will not be recovered: ${why}`;
  });
  if (plans.length > 0)
    warnings.push('rule changes, retirements and host removals after the snapshot are undone');
  return { text, warnings, plans };
}
