/**
 * Keeps spending limits from keys whose holders cannot enforce them yet, during a rolling upgrade.
 * There is no downgrade, so a host's last announcement counts even while it is offline.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { joinNames } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { WITHOUT_SPENDING } from '../../base/previous-release.ts';
import type { TagSupport } from '../../base/tags.ts';
import type { FormatRule, KeyConfig } from '../types.ts';
import { ruleText } from './formats/rule-text.ts';

type Config = Pick<KeyConfig, 'parties' | 'allow' | 'limits'>;

export interface SupportDeps {
  readonly tags: Pick<TagSupport, 'supports'>;
  readonly nameOf?: (peer: PeerId) => string;
}

export const isSpendingRule = ({ form, limits }: FormatRule): boolean =>
  WITHOUT_SPENDING.formats.some((format) => format === form) ||
  limits.some(([name]) => WITHOUT_SPENDING.limits.some((limit) => limit === name));

/**
 * @param what names the feature in the error.
 * @throws NOT_SUPPORTED unless all of the hosts have announced the tag.
 */
export function requireTag(
  what: string,
  hosts: readonly PeerId[],
  { tags, nameOf = String }: SupportDeps,
): void {
  const { lackedTag, release } = WITHOUT_SPENDING;
  const lacking = [...new Set(hosts)].filter((peer) => !tags.supports(peer, lackedTag));
  if (lacking.length === 0) return;
  const names = joinNames(lacking.map((peer) => nameOf(peer)));
  throw new BzzzError('NOT_SUPPORTED', `${what} needs a newer version of bzzz on ${names}`, {
    why: `release ${release} does not support it, and the version of an offline host may be unknown`,
    hint: `upgrade or start ${names}, and repeat the command; \`bzzz peers\` shows the versions`,
  });
}

/**
 * Checks the configuration of a new key, or of a key change. A feature that the key already has is
 * required only of new holders, so that an offline holder can be replaced.
 * @throws the errors of {@link requireTag}.
 */
export function requireSupport(
  after: Config,
  before: Config | undefined,
  deps: SupportDeps & { readonly direct: { connected(): readonly PeerId[] } },
): void {
  const holdersOf = (config?: Config): readonly PeerId[] =>
    config?.parties.map(({ peerId }) => peerId) ?? [];
  const holders = holdersOf(after);
  const joining = holders.filter((peer) => !holdersOf(before).includes(peer));
  const kept = before?.allow?.map((rule) => ruleText(rule)) ?? [];
  for (const text of after.allow?.filter(isSpendingRule).map((rule) => ruleText(rule)) ?? [])
    requireTag(`rule ${text}`, kept.includes(text) ? joining : holders, deps);
  if (!after.limits?.policyProgram) return;
  // Every member stores the key's certificate.
  const readers = before?.limits?.policyProgram
    ? joining
    : [...holders, ...deps.direct.connected()];
  requireTag('a key that requires a policy program', readers, deps);
}
