/**
 * Formats the report of what depends on a key as rows, for the command line and the web UI. Pure.
 * @module
 */
import { callerText } from '../base/caller-text.ts';
import { counted } from '../base/counted.ts';
import { durationText } from '../base/duration-text.ts';
import { escapeText } from '../base/escape.ts';
import type { KeyView } from '../mpc/api/responses.ts';
import { type Detail, timeText } from '../mpc/review/detail.ts';
import type { KeyUsageResponse } from '../schemas/key-usage-schemas.ts';
import { isDecryptionSuite } from '../threshold/suite-names.ts';

type Key = Pick<KeyView, 'name' | 'suite'>;

/** The most values in a row. */
const LISTED = 10;

/** Returns no row for an empty list. */
function rows(name: string, values: readonly string[], total = values.length): readonly Detail[] {
  const listed = values.slice(0, LISTED).map(escapeText);
  const more = total > listed.length ? [`and ${total - listed.length} more`] : [];
  return total === 0 ? [] : [{ name, values: [...listed, ...more] }];
}

/** The warning for a decryption key, whose ciphertexts no log can list. */
export const dataLossRows = ({ name, suite }: Key): readonly Detail[] =>
  isDecryptionSuite(suite)
    ? rows('warning', [
        `all data encrypted to key ${name} is lost with the key: its ciphertexts become unreadable`,
        'rare use proves nothing: Vault decrypts only at a restart, and backups only at a restore',
        'encrypt that data to another key first',
      ])
    : [];

export function usageDetails(
  key: Key,
  usage: Omit<KeyUsageResponse, 'details'>,
  nowMs: number,
  nameOf: (peerId: string) => string,
): readonly Detail[] {
  const at = (time: string): string => timeText(Math.floor(Date.parse(time) / 1_000) * 1_000);
  const ago = (time: string): string =>
    `${durationText(Math.max(1_000, nowMs - Date.parse(time)))} ago`;
  const noun = isDecryptionSuite(key.suite) ? 'decryption' : 'signature';
  const last = usage.requesters[0]?.lastAt;
  const never = usage.searched.length === 0 ? 'unknown' : `no ${noun} in the searched audit logs`;
  const requesters = usage.requesters.map(({ peerId, count, lastAt, clients }) => {
    const who =
      clients.length === 0 ? '' : ` (${clients.map((one) => callerText(one)).join(', ')})`;
    return `${nameOf(peerId)}${who}: ${counted(count, noun)}, last ${ago(lastAt)}`;
  });
  const credentials = usage.credentials.map(
    ({ what, until }) => `${until === null ? 'no expiry' : `until ${at(until)}`}: ${what}`,
  );
  const tokens = usage.tokens.map(
    ({ peerId, name, usedAt }) =>
      `${name} on ${nameOf(peerId)}, ${usedAt === null ? 'never used' : `last used ${ago(usedAt)}`}`,
  );
  const pending = usage.pending.map(
    ({ sessionId, requester }) => `${sessionId.slice(0, 16)} from ${nameOf(requester)}`,
  );
  const searched = usage.searched
    .map(({ peerId, since }) => nameOf(peerId) + (since === null ? '' : ` (since ${at(since)})`))
    .sort();
  const unchecked = usage.unchecked.map(
    ({ what, peerId, reason }) => `${peerId === undefined ? what : nameOf(peerId)}: ${reason}`,
  );
  return [
    ...rows('last used', [last === undefined ? never : `${ago(last)}, at ${at(last)}`]),
    ...rows('used by', requesters),
    ...rows('not expired', credentials, usage.credentialCount),
    ...rows('users', usage.users?.map(({ name, may }) => `${name} (${may.join(', ')})`) ?? []),
    ...rows('API tokens', tokens),
    ...rows('pending', pending),
    ...rows('searched', searched.length === 0 ? [] : [`audit logs of ${searched.join(', ')}`]),
    ...rows('not checked', unchecked),
    ...dataLossRows(key),
  ];
}
