/**
 * Matches audit log rows against the filters of a query.
 * @module
 */

import { BzzzError } from '../base/errors.ts';
import { series } from '../ucxl/address.ts';
import { parse } from '../ucxl/parse.ts';
import type { KeyFilter } from './key-references.ts';
import { usersOf } from './labels.ts';
import type { AuditRow, Outcome } from './row.ts';

/** An omitted field matches every row. */
export interface AuditFilter {
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  /** Matches the rows with a lower number. */
  readonly before?: number | undefined;
  readonly actor?: string | undefined;
  /** The name of a user, token or Unix user, on this host or as another host claims it. */
  readonly client?: string | undefined;
  /** A user whose entries match in addition to those of `actor`, a host with the same name. */
  readonly orUser?: string | undefined;
  /** The name of a user in the access list. */
  readonly user?: string | undefined;
  /**
   * An action, or a prefix that ends at a dot. `key`, `key.` and `key.sign` all match `key.sign`.
   */
  readonly action?: string | undefined;
  readonly key?: KeyFilter | undefined;
  readonly peer?: string | undefined;
  /** A `ucxl://` address or a prefix of one. If it names no version, it matches every version. */
  readonly address?: string | undefined;
  readonly outcome?: Outcome | undefined;
  /** Text that one of the details contains, in any letter case. */
  readonly contains?: string | undefined;
}

const matchesAction = (action: string, wanted: string): boolean =>
  action === wanted || action.startsWith(wanted.endsWith('.') ? wanted : `${wanted}.`);

const isByClient = (row: AuditRow, name: string): boolean =>
  [name, `token ${name}`].includes(row.actor) ||
  usersOf(row).includes(name) ||
  row.details?.user === name ||
  [`token ${name}`, `user ${name}`].includes(String(row.details?.claimedClient));

/** Also matches a serial number that is written with colons, as `openssl x509 -text` prints it. */
export function hasText({ details = {} }: AuditRow, text: string): boolean {
  const lower = text.toLowerCase();
  const digits = /^(?:[0-9a-f]{2}:)+[0-9a-f]{2}$/.test(lower) ? lower.replaceAll(':', '') : lower;
  return Object.values(details).some((value) => {
    const found = String(value).toLowerCase();
    return found.includes(lower) || found.includes(digits);
  });
}

/**
 * A row holds the address as the client sent it, possibly with a version selector or upper-case
 * letters. The address is therefore also compared in its canonical form, without the version.
 */
function matchesAddress(address: string | undefined, wanted: string): boolean {
  if (address === undefined) return false;
  if (address.startsWith(wanted)) return true;
  try {
    return series(parse(address)).startsWith(wanted);
  } catch (thrown) {
    // Failed requests are recorded too, including those with an invalid address.
    if (thrown instanceof BzzzError && thrown.code === 'INVALID_ADDRESS') return false;
    throw thrown;
  }
}

/**
 * Returns a fast pre-filter that avoids decoding most rows. CBOR stores strings verbatim, so a row
 * whose bytes lack the filter's strings cannot match.
 */
export function mayMatch(wanted: AuditFilter): (row: Uint8Array) => boolean {
  const { actor, client, action, key, peer, address, outcome } = wanted;
  const keyTexts = key?.texts.map((text) => Buffer.from(text));
  // Search only for the address's path, because a row may spell the other parts differently.
  const path = address?.split('/').slice(3).join('/');
  const texts = [
    wanted.orUser ? undefined : actor,
    wanted.user,
    client,
    action,
    peer,
    path,
    outcome,
  ].flatMap((text) => (text === undefined ? [] : Buffer.from(text)));
  return (row) => {
    const bytes = Buffer.from(row.buffer, row.byteOffset, row.length);
    const has = (text: Buffer): boolean => bytes.includes(text);
    return texts.every(has) && (keyTexts?.some(has) ?? true);
  };
}

/** Whether a row matches the filter. The filter's `peer` may match the row's `actor` or `peer`. */
export function matches(row: AuditRow, wanted: AuditFilter): boolean {
  const timeMs = Date.parse(row.time);
  const { sinceMs, untilMs, before, actor, action, key, peer, address, outcome } = wanted;
  const isBy = (user: string | undefined): boolean =>
    user !== undefined && usersOf(row).includes(user);
  return (
    (sinceMs === undefined || timeMs >= sinceMs) &&
    (untilMs === undefined || timeMs < untilMs) &&
    (before === undefined || row.seq < before) &&
    (actor === undefined || row.actor === actor || isBy(wanted.orUser)) &&
    (wanted.user === undefined || isBy(wanted.user)) &&
    (wanted.client === undefined || isByClient(row, wanted.client)) &&
    (action === undefined || matchesAction(row.action, action)) &&
    (key === undefined || key.matches(row)) &&
    (peer === undefined || row.peer === peer || row.actor === peer) &&
    (address === undefined || matchesAddress(row.address, address)) &&
    (outcome === undefined || row.outcome === outcome) &&
    (wanted.contains === undefined || hasText(row, wanted.contains))
  );
}
