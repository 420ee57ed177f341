/**
 * Validates a key's certificate (its signed public record) as a self-contained chain.
 * A certificate lists links (signed records
 * of a key generation, refresh or reshare) and configuration changes with the operators' consents
 * (signed approvals). A link also names the key's holders (hosts with a share) and requesters
 * (hosts that may request signatures). The two lists are matched as in the table below.
 *
 * This validation accepts a reshare without consents (legacy/histories.ts). It therefore never
 * decides what a host accepts from a peer (history.ts does). It is used to migrate stored
 * certificates, to show a peer's state to the operator, and to validate records.
 *
 * | the next link has           | the next changes          | result                      |
 * | --------------------------- | ------------------------- | --------------------------- |
 * | the current configuration   | -                         | a refresh                   |
 * | other holders or requesters | lead to those             | a reshare with consent      |
 * | other holders or requesters | do not, or there are none | a reshare without consent   |
 * | -                           | keep the holders          | new rules                   |
 * | -                           | retire the key            | retired; nothing may follow |
 *
 * A compacted certificate (compaction.ts) lacks most links. From its first change onward, the
 * changes alone form the chain, and the remaining links must belong to their configurations.
 * @module
 */
import { keyConfigOf, sameHolders, samePeers, withKeyConfig } from '../key-config.ts';
import { afterUnrecordedReshare } from '../legacy/histories.ts';
import type { KeyConfig, KeyInfo } from '../types.ts';
import { appliesTo, type Consent, decodeChange, selectQuorum } from './consents.ts';
import { needsVersion4, type ParsedCertificate } from './encoding.ts';
import {
  firstLink,
  type HistoryDeps,
  isHandover,
  isResharing,
  type KeyHistory,
  storedConfirmations,
  wasDealtByOldHolders,
} from './history.ts';
import { epochOf, keyOfLink, rejectCertificate } from './link.ts';

/** The state of the key after the first `applied` changes. */
interface Position {
  readonly applied: number;
  readonly config: KeyConfig;
  readonly retired: readonly Consent[] | undefined;
}

const NO_RESHARE = 'the holders changed without a reshare';

/** Compares holders, threshold and requesters: the parts of a configuration that a link records. */
const matchesLink = (config: KeyConfig, key: KeyInfo): boolean =>
  sameHolders(config, key) && samePeers(config.requesters, key.requesters);

/**
 * Checks that the links and changes are consistent.
 * @throws BAD_MESSAGE with the reason.
 */
export function openChain(parts: ParsedCertificate, deps: HistoryDeps): KeyHistory {
  const { links, changes } = parts;
  const isCompacted = needsVersion4(parts);
  let { hash } = firstLink(parts);
  let key = keyOfLink(firstLink(parts));

  /**
   * Applies the next change. Returns undefined if there is none or it is for another configuration.
   */
  const step = ({ applied, config, retired }: Position): Position | undefined => {
    const agreed = changes[applied];
    if (agreed === undefined || retired !== undefined) return undefined;
    const change = decodeChange(agreed.body);
    if (!appliesTo(change, key.keyId, applied, config)) return undefined;
    // Every consent must be valid, including those beyond the threshold.
    const threshold = Math.max(config.threshold, agreed.consents.length);
    const consents = selectQuorum(
      change,
      agreed.consents,
      { ...config, threshold },
      deps.clusterId,
      deps.open,
    );
    if (consents === undefined) {
      return rejectCertificate(
        `a configuration change lacks the consent of ${config.threshold} holders`,
      );
    }
    if (agreed.confirmations?.length !== storedConfirmations(agreed, change, config, deps)?.length)
      rejectCertificate('a configuration change has invalid confirmations');
    const taken = { change, before: config, consents };
    if (
      isCompacted &&
      isHandover(taken) &&
      !agreed.confirmations &&
      !wasDealtByOldHolders(taken, links)
    )
      rejectCertificate(NO_RESHARE);
    return change.terms === null
      ? { applied: applied + 1, config, retired: consents }
      : { applied: applied + 1, config: change.terms, retired: undefined };
  };

  let position: Position = { applied: 0, config: keyConfigOf(key), retired: undefined };
  for (const link of links.slice(1)) {
    if (isCompacted && step(position) !== undefined) break;
    const linkKey = keyOfLink(link, { key, hash });
    let reached: Position | undefined = position;
    while (reached !== undefined && (reached.retired || !matchesLink(reached.config, linkKey))) {
      reached = step(reached);
    }
    position = reached ?? { ...position, config: afterUnrecordedReshare(position.config, linkKey) };
    key = withKeyConfig(linkKey, position.config);
    hash = link.hash;
  }
  const configs = [position.config];
  while (position.applied < changes.length) {
    if (position.retired !== undefined)
      rejectCertificate('it changes the key after its retirement');
    position =
      step(position) ?? rejectCertificate('a change does not apply to the preceding configuration');
    configs.push(position.config);
  }
  if (isCompacted) checkRemainingLinks(parts, key, configs);
  else if (!configs.every((config) => sameHolders(config, key))) rejectCertificate(NO_RESHARE);
  return { links, changes, config: keyConfigOf(position.config), retired: position.retired };
}

/**
 * @param checked the key at the last link that is known to follow its predecessor.
 * @param configs the configuration at that link, and all later ones.
 * @throws BAD_MESSAGE.
 */
function checkRemainingLinks(
  parts: ParsedCertificate,
  checked: KeyInfo,
  configs: readonly KeyConfig[],
): void {
  let previous = firstLink(parts);
  for (const link of parts.links.slice(1)) {
    if (!isResharing(link, previous) || epochOf(link) <= epochOf(previous))
      rejectCertificate(`a link is not a valid successor of epoch ${epochOf(previous)}`);
    const isAgreed = configs.some((config) => sameHolders(config, link.signed.proposal));
    if (epochOf(link) > checked.epoch && !isAgreed)
      rejectCertificate('no configuration change names the holders of a link');
    previous = link;
  }
  if (!sameHolders(configs.at(-1) ?? checked, previous.signed.proposal))
    rejectCertificate(NO_RESHARE);
}
