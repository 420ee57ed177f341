/**
 * Which holders have a version that can do what a request needs.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Tag } from '../../base/tags.ts';
import { tagForRules } from '../policy/formats/limits.ts';
import type { PartyPool } from '../pool.ts';
import type { PartyDeps } from '../runtime/ports.ts';
import type { FormatRule, KeyConfig } from '../types.ts';

/** What each tag stands for, where an earlier version cannot do it. */
const LACKS = {
  'keys/2': 'consents',
  'forms/1': 'rules about what is signed, and messages above 1 MiB',
  'forms/2': 'the limits purpose, extension, sub, command and source',
} as const;

/** @throws NOT_SUPPORTED naming the hosts whose version lacks what a tag stands for. */
function requireTag(
  peers: readonly PeerId[],
  tag: keyof typeof LACKS & Tag,
  { tags }: Pick<PartyDeps, 'tags'>,
): void {
  const old = peers.filter((peer) => !tags.supports(peer, tag));
  if (old.length > 0) throw outdated(old, LACKS[tag]);
}

/** @param lacks what the version of these holders cannot do. */
export const outdated = (old: readonly PeerId[], lacks: string): BzzzError =>
  new BzzzError(
    'NOT_SUPPORTED',
    `${counted(old.length, 'holder')} with a version without ${lacks}`,
    {
      why: `these hosts have to be updated first: ${old.join(', ')}`,
      hint: 'update bzzz there, then ask again; `bzzz peers --json` shows the versions',
      details: { outdated: old },
    },
  );

/** Whether only hosts with the tag `forms/1` can keep to these terms. */
export const needsForms = ({ allow, limits }: Pick<KeyConfig, 'allow' | 'limits'>): boolean =>
  allow !== undefined || (limits?.messageBytes ?? 0) > LIMITS.signMessageBytes;

/** @throws NOT_SUPPORTED naming the hosts whose version cannot apply these rules. */
export function requireForms(
  peers: readonly PeerId[],
  rules: readonly FormatRule[] | undefined,
  deps: Pick<PartyDeps, 'tags'>,
): void {
  requireTag(peers, 'forms/1', deps);
  requireTag(peers, tagForRules(rules ?? []), deps);
}

/** @throws NOT_SUPPORTED naming the hosts whose version cannot agree to these terms. */
export function requireTerms(
  peers: readonly PeerId[],
  terms: KeyConfig,
  deps: Pick<PartyDeps, 'tags'>,
): void {
  requireTag(peers, 'keys/2', deps);
  if (needsForms(terms)) requireForms(peers, terms.allow, deps);
}

/** @throws NOT_SUPPORTED naming the hosts whose version cannot read a key proposal with `meta`. */
export function requireKeyMeta(peers: readonly PeerId[], { tags }: Pick<PartyDeps, 'tags'>): void {
  const old = peers.filter((peer) => !tags.supports(peer, 'keys/2'));
  if (old.length > 0) throw outdated(old, '`meta`');
}

/** The same pool, in which hosts that cannot apply the rules are chosen only for want of others. */
export const preferring = (
  pool: PartyPool,
  rules: readonly FormatRule[],
  { tags }: Pick<PartyDeps, 'tags'>,
): PartyPool => ({
  list: () => pool.list(),
  watch: (listener) => pool.watch(listener),
  discoveryError: () => pool.discoveryError(),
  eligible: (suite, role) =>
    pool
      .eligible(suite, role)
      .map((one) =>
        tags.supports(one.peerId, tagForRules(rules)) ? one : { ...one, isLastChoice: true },
      ),
});
