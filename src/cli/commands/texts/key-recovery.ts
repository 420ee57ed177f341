/**
 * Formats the plan and the result of `key recover`.
 * @module
 */
import { quoteIfOdd } from '../../../base/escape.ts';
import type { KeyView, RecoveryReview, ResolveResponse } from '../../../mpc/api/responses.ts';
import { impliesEveryPath } from '../../../mpc/policy/formats/path-limit.ts';
import { ruleText } from '../../../mpc/policy/formats/rule-text.ts';
import { changeDetails } from '../../../mpc/review/change.ts';
import { type Detail, row } from '../../../mpc/review/detail.ts';
import type { Context } from '../../terminal/context.ts';
import type { NameLookup } from '../../terminal/host-names.ts';
import { visible } from '../../terminal/text.ts';
import { detailsText } from './details-text.ts';
import { limitRows } from './keys-text.ts';

const hostList = (peers: readonly string[], nameOf: NameLookup): string =>
  [...new Set(peers)].map(nameOf).sort().join(', ');

export const configRows = (
  {
    threshold,
    parties,
    requesters,
    policy,
    limits = {},
    allow = [],
    guard,
    ca,
  }: RecoveryReview['config'],
  suite: KeyView['suite'],
  nameOf: NameLookup,
): readonly Detail[] => [
  row(
    'holders',
    `${threshold} of ${hostList(
      parties.map(({ peerId }) => peerId),
      nameOf,
    )}`,
  ),
  row('requesters', hostList(requesters, nameOf)),
  row('policy', policy),
  ...limitRows({ limits, suite, ...(guard && { guard }), ...(ca && { ca }) }).map(([label, text]) =>
    row(label, text),
  ),
  ...(guard ? [] : [row('guard', 'none')]),
  ...allow.map((rule) =>
    row(
      'may sign',
      ruleText(rule, quoteIfOdd) + (impliesEveryPath(rule, suite) ? ' at EVERY path' : ''),
    ),
  ),
];

/** Shows all rules and not only their changes, because a restored host's own may be outdated. */
export function recoveryPlanText(
  context: Context,
  { name, suite }: KeyView,
  { epoch, sources, config, localConfig, planHash, changesRules }: RecoveryReview,
  nameOf: NameLookup,
): string {
  const { threshold, parties } = config;
  const plan = [
    row('shares', `epoch ${epoch}, on ${hostList(sources, nameOf)}`),
    ...configRows(config, suite, nameOf),
    row('plan', planHash),
  ];
  const changes = changeDetails({ before: localConfig, after: config, suite }, nameOf);
  const added = parties.flatMap(({ peerId }) =>
    localConfig.parties.some((party) => party.peerId === peerId) ? [] : peerId,
  );
  const dropped = localConfig.parties.flatMap(({ peerId }) =>
    parties.some((party) => party.peerId === peerId) ? [] : peerId,
  );
  const warnings = [
    added.length > 0 &&
      `${hostList(added, nameOf)} will be added to the holders, and any ${threshold} holders can compute the private key`,
    dropped.length > 0 &&
      `${hostList(dropped, nameOf)} will no longer hold the key, so you must trust ${threshold} of the participants to keep their new shares; first copy the data directory of every holder that you trust, including those left out`,
    changesRules &&
      'this host cannot verify that the new rules ever took effect; they may have been forged, denied or abandoned',
  ].flatMap((text) => (text ? `warning: ${text}\n` : []));
  return (
    `Key ${visible(name)} will be recovered with these holders and rules:\n${detailsText(plan, context.columns)}` +
    `Compared with this host's configuration:\n${detailsText(changes, context.columns)}` +
    warnings.join('')
  );
}

export function recoveryResultText(
  results: readonly ResolveResponse[],
  nameOf: NameLookup,
): string {
  if (results.length === 0) return 'The participants hold no keys.\n';
  const lines = results.map(({ state, waitingFor, key }) => {
    const name = visible(key.name);
    if (state === 'waiting') return `Key ${name} is waiting for ${hostList(waitingFor, nameOf)}.`;
    // A recovery confirms the key's rules, so a stop can only be the operator's own.
    const verb = key.status === 'stopped' && !key.restored ? 'start' : 'show';
    const start =
      key.status === 'active'
        ? ''
        : ` It is ${key.status} on this host; run \`bzzz key ${verb} ${name}\`.`;
    return `Key ${name} is recovered: ${key.threshold} of ${key.parties.length}, epoch ${key.epoch}.${start}`;
  });
  const done = results.filter(({ state }) => state === 'done');
  if (done.some(({ key }) => key.threshold === key.parties.length)) {
    lines.push(
      'A key without a spare holder stops if one host fails. Replace a lost holder, or add one:',
      '  bzzz roster replace OLD NEW',
      '  bzzz key reshare NAME --threshold T --participants HOST,...',
    );
  }
  if (done.length > 0)
    lines.push(
      'Run `bzzz snapshot save FILE` on one host. It needs recovery keys (`bzzz recovery --help`).',
      'Keep the old snapshots and backups until you have verified the new snapshot.',
    );
  return `${lines.join('\n')}\n`;
}
