/**
 * Keeps keys of newer suites away from hosts whose release does not know those suites. Such a host
 * rejects any proposal, certificate or record that names an unknown suite, so each newer suite has
 * a feature tag (base/tags.ts), and only hosts that announce the tag get that data.
 *
 * A peer that has not announced itself since this host started neither {@link knowsSuite} nor
 * {@link lacksSuite}. Use the first before offering something that the peer can also get later, and
 * the second before dropping a message that a running session needs.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { counted } from '../base/counted.ts';
import { BzzzError } from '../base/errors.ts';
import type { Tag, TagSupport } from '../base/tags.ts';
import type { PartyPool } from './pool.ts';
import { isDecryptionSuite, isEcdsaSuite, type SuiteName } from './types.ts';

interface SupportDeps {
  readonly tags: TagSupport;
  readonly pool: Pick<PartyPool, 'list'>;
}

/** Returns the tag of a suite, or undefined if every release knows the suite. */
export function suiteTag(suite: SuiteName): Tag | undefined {
  if (isEcdsaSuite(suite)) return 'ecdsa/1';
  return isDecryptionSuite(suite) ? 'decrypt/1' : undefined;
}

export function knowsSuite(
  peer: PeerId,
  suite: SuiteName,
  { tags }: Pick<SupportDeps, 'tags'>,
): boolean {
  const tag = suiteTag(suite);
  return tag === undefined || tags.supports(peer, tag);
}

/** Whether the peer has announced itself without the suite's tag. */
export const lacksSuite = (peer: PeerId, suite: SuiteName, deps: SupportDeps): boolean =>
  !knowsSuite(peer, suite, deps) && deps.pool.list().some(({ peerId }) => peerId === peer);

/** @throws NOT_SUPPORTED, listing the peers that must be upgraded. */
export function requireSuite(peers: Iterable<PeerId>, suite: SuiteName, deps: SupportDeps): void {
  const outdated = [...new Set(peers)].filter((peer) => lacksSuite(peer, suite, deps));
  if (outdated.length > 0) throw outdatedForSuite(outdated, suite);
}

export const outdatedForSuite = (outdated: readonly PeerId[], suite: SuiteName): BzzzError =>
  new BzzzError(
    'NOT_SUPPORTED',
    `no support for ${suite} keys on ${counted(outdated.length, 'host')}`,
    {
      why: `these hosts run an older version of bzzz: ${outdated.join(', ')}`,
      hint: 'upgrade those hosts and try again; `bzzz peers --json` shows the version of each host',
      details: { outdated },
    },
  );
