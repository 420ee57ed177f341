/**
 * Validates a certificate as a self-contained chain, as hosts without the tag `keys/3` do. A
 * certificate lists links (signed records of a key generation, refresh or reshare) and
 * configuration changes that operators approved. The two lists are matched as in the table below.
 *
 * This accepts a reshare without operator consents, because the first release created those. It
 * therefore never decides what a host accepts from a peer (history.ts does). It is used to migrate
 * stored certificates, to predict what an older host will derive, to show a peer's state to the
 * operator, and to validate records.
 *
 * | the next link has           | the next changes          | result                      |
 * | --------------------------- | ------------------------- | --------------------------- |
 * | the current configuration   | -                         | a refresh                   |
 * | other holders or requesters | lead to those             | a reshare with consent      |
 * | other holders or requesters | do not, or there are none | a reshare without consent   |
 * | -                           | keep the holders          | new rules                   |
 * | -                           | retire the key            | retired; nothing may follow |
 * @module
 */
import { keyConfigOf, sameHolders, samePeers, withKeyConfig } from '../key-config.ts';
import type { KeyConfig, KeyInfo } from '../types.ts';
import { type Consent, openChange, quorumOf, replacesTerms } from './consents.ts';
import type { OpenedParts } from './encoding.ts';
import { firstLink, type HistoryDeps, type KeyHistory } from './history.ts';
import { keyOfLink, refuseCertificate } from './link.ts';

/** The state of the key after the first `applied` changes. */
interface Position {
  readonly applied: number;
  readonly terms: KeyConfig;
  readonly retired: readonly Consent[] | undefined;
}

/** Compares holders, threshold and requesters: the parts of a configuration that a link records. */
const isDealtTo = (terms: KeyConfig, key: KeyInfo): boolean =>
  sameHolders(terms, key) && samePeers(terms.requesters, key.requesters);

/**
 * Checks that the links and changes are consistent.
 * @throws BAD_MESSAGE with the reason.
 */
export function openChain(parts: OpenedParts, deps: HistoryDeps): KeyHistory {
  const { links, changes } = parts;
  let { hash } = firstLink(parts);
  let key = keyOfLink(firstLink(parts));

  /**
   * Applies the next change. Returns undefined if there is none or it is for another configuration.
   */
  const step = ({ applied, terms, retired }: Position): Position | undefined => {
    const agreed = changes[applied];
    if (agreed === undefined || retired !== undefined) return undefined;
    const change = openChange(agreed.body);
    if (!replacesTerms(change, key.keyId, applied, terms)) return undefined;
    // Older hosts reject a change unless every one of its consents is valid.
    const threshold = Math.max(terms.threshold, agreed.consents.length);
    const consents = quorumOf(
      change,
      agreed.consents,
      { ...terms, threshold },
      deps.clusterId,
      deps.open,
    );
    if (consents === undefined) {
      return refuseCertificate(`a change lacks the consents of ${terms.threshold} holders`);
    }
    return change.terms === null
      ? { applied: applied + 1, terms, retired: consents }
      : { applied: applied + 1, terms: change.terms, retired: undefined };
  };

  let at: Position = { applied: 0, terms: keyConfigOf(key), retired: undefined };
  for (const link of links.slice(1)) {
    const dealt = keyOfLink(link, { key, hash });
    let reached: Position | undefined = at;
    while (reached !== undefined && (reached.retired || !isDealtTo(reached.terms, dealt))) {
      reached = step(reached);
    }
    const { threshold, parties, requesters } = dealt;
    at = reached ?? { ...at, terms: { ...at.terms, threshold, parties, requesters } };
    key = withKeyConfig(dealt, at.terms);
    hash = link.hash;
  }
  while (at.applied < changes.length) {
    if (at.retired !== undefined) refuseCertificate('a change of a retired key');
    at = step(at) ?? refuseCertificate('a change follows other terms');
    if (!sameHolders(at.terms, key)) refuseCertificate('a change of holders without shares');
  }
  return { links, changes, terms: keyConfigOf(at.terms), retired: at.retired };
}
