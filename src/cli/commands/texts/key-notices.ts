/**
 * Formats the warnings about a key's history.
 * @module
 */
import type { KeyView } from '../../../mpc/api/responses.ts';
import type { NameLookup } from '../../terminal/host-names.ts';

/** Names the holders that have not confirmed the latest rule change or retirement, if any. */
export function lastChangeText(
  { lastChange, threshold }: KeyView,
  nameOf: NameLookup,
): string | undefined {
  if (lastChange === undefined || lastChange.waitingFor.length === 0) return undefined;
  const hosts = lastChange.waitingFor.map(nameOf).join(', ');
  const missing = `not confirmed by ${hosts}, which may still enforce the previous rules`;
  return lastChange.confirmed
    ? missing
    : `${missing}; until ${threshold} holders confirm the change, a holder that returns after 24 hours may reject it`;
}

/** Returns rows for `key show`. */
export function noticeRows(
  key: KeyView,
  nameOf: NameLookup,
): readonly (readonly [string, string])[] {
  const { undecidedReshare, historyPercent, duplicate, unverifiedHolders } = key;
  const rows: [string, string][] = [];
  const unconfirmed = lastChangeText(key, nameOf);
  if (unconfirmed !== undefined) rows.push(['last change', unconfirmed]);
  if (undecidedReshare !== undefined) {
    const hosts = undecidedReshare.recipients.map(nameOf).join(', ') || 'the proposed holders';
    rows.push([
      'reshare',
      `undecided; shares were dealt to ${hosts}, and can take effect until another reshare completes`,
    ]);
  }
  if (historyPercent !== undefined) {
    rows.push([
      'history',
      `${historyPercent}% full; at 100% the key still works, but its rules cannot change, so plan a move to a new key`,
    ]);
  }
  if (duplicate !== undefined) {
    const proof = duplicate.proven ? 'have' : 'have not';
    rows.push([
      'duplicate',
      `key ${duplicate.keyId} has the same public key; the holders of this key ${proof} proved their shares`,
    ]);
  }
  if (unverifiedHolders !== undefined) {
    rows.push([
      'origin',
      `unverified; one compromised host could have created the key with ${unverifiedHolders.join(', ')}, which left before the hardening`,
    ]);
  }
  return rows;
}
