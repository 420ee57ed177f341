/**
 * Checks that a key's holders can enforce its configuration. A holder that runs version 0.3 refuses
 * every request under a limit that it does not know, so such a configuration is not proposed unless
 * all holders have announced the tag `policy/1`, or `access/1` for a guard. Every member stores
 * a managed CA's state, so that requires `ca/1` of them all.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Tag, TagSupport } from '../../base/tags.ts';
import type { RosterView } from '../../roster/types.ts';
import type { KeyConfig } from '../types.ts';
import { newLimits } from './formats/limits.ts';

/** Names the parts of a configuration that require `policy/1`, as the user would type them. */
const newFeatures = (config: KeyConfig): readonly string[] => [
  ...newLimits(config.allow ?? []).map((limit) => `the limit ${limit}`),
  ...(config.limits?.namedTokens ? ['--named-tokens'] : []),
];

const hostsOf = ({
  parties,
  requesters,
}: Pick<KeyConfig, 'parties' | 'requesters'>): readonly PeerId[] => [
  ...new Set([...parties.map(({ peerId }) => peerId), ...requesters]),
];

interface SupportDeps {
  readonly tags: TagSupport;
  readonly roster: () => Pick<RosterView, 'members'>;
  readonly nameOf?: (peer: PeerId) => string;
}

/**
 * An offline holder is judged by its last announcement, so that rules can be tightened during an
 * outage. If it was downgraded meanwhile, it refuses to sign.
 * @param before the key's current configuration, or undefined for a new key.
 * @throws NOT_SUPPORTED if a holder's version is too old; BUSY if it is unknown.
 */
export function checkHolderSupport(
  config: KeyConfig,
  before: KeyConfig | undefined,
  deps: SupportDeps,
): void {
  if (config.ca !== undefined) {
    const hosts = before?.ca
      ? hostsOf(config).filter((peer) => !hostsOf(before).includes(peer))
      : [...deps.roster().members.keys()];
    requireTag('ca/1', 'a managed CA', hosts, 'member', deps);
  }
  if (config.guard !== undefined) {
    const known = before?.guard === undefined ? [] : hostsOf(before);
    const added = hostsOf(config).filter((peer) => !known.includes(peer));
    requireTag('access/1', '--guard', added, 'holder and requester', deps);
  }
  const [feature] = newFeatures(config);
  if (feature === undefined) return;
  const checked = before !== undefined && newFeatures(before).length > 0 ? before.parties : [];
  // Version 0.3 cannot read a configuration with a new field, even to make a request.
  const readers = config.limits?.namedTokens ? config.requesters : [];
  const hosts = hostsOf({ ...config, requesters: readers }).filter(
    (peer) => !checked.some(({ peerId }) => peerId === peer),
  );
  requireTag(
    'policy/1',
    feature,
    hosts,
    readers.length > 0 ? 'holder and requester' : 'holder',
    deps,
  );
}

function requireTag(
  tag: Tag,
  feature: string,
  peers: readonly PeerId[],
  role: string,
  { tags, nameOf = (peer) => peer }: SupportDeps,
): void {
  const lacking = peers.filter((peer) => !tags.supports(peer, tag));
  if (lacking.length === 0) return;
  const why = `${feature} requires bzzz 0.4 or later on every ${role}`;
  const outdated = lacking.filter((peer) => tags.support(peer, tag) === 'no');
  if (outdated.length > 0) {
    const hosts = outdated.map(nameOf).join(', ');
    throw new BzzzError('NOT_SUPPORTED', `${feature} is not supported by ${hosts}`, {
      why,
      hint: `upgrade bzzz on ${hosts}${role === 'member' ? '' : ', or choose other holders'}`,
      details: { outdated },
    });
  }
  const hosts = lacking.map(nameOf).join(', ');
  throw new BzzzError('BUSY', `the bzzz version of ${hosts} is not known yet`, {
    why,
    hint: `check that ${hosts} is online, and retry in a few seconds`,
    details: { unannounced: lacking },
  });
}
