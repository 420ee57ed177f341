/**
 * Builds the `key.contributed` rows, which say what this host has helped to sign. They have the
 * fields that an operator needs to revoke a certificate or token, or to trace a transaction, after
 * a requester was compromised. They never have the signature or the message.
 *
 * A row has a size limit, so long lists continue in further rows of the same session.
 * @module
 */
import { truncate } from '../formats/display-text.ts';
import type { ParsedMessage } from '../formats/types.ts';
import { IDENTIFYING_FIELDS } from '../mpc/policy/identifying-fields.ts';
import { redactText } from '../system/log/redact.ts';
import {
  ATTRIBUTION_DETAILS,
  type Attribution,
  CLIENT_DETAILS,
  detailsOf,
} from './event-mapping.ts';
import { type AuditEvent, CONTRIBUTED, type Detail } from './row.ts';

type Details = Readonly<Record<string, Detail>>;

/** The data of the node events `audit.contributed` and `audit.requested`. */
export interface SignedContent extends Attribution {
  readonly sessionId: string;
  /** A peer id, or `self`. */
  readonly requester: string;
  readonly key: string;
  readonly keyId: string;
  readonly messageHash: string;
  /** The hash of an ECDSA request, and the derivation path. */
  readonly hash?: string;
  readonly path?: string;
  readonly what: ParsedMessage;
  readonly claimedClient?: string;
  readonly relayedBy?: string;
}

/**
 * A row is full at this size. A single value can exceed it, but `redactText` keeps that within the
 * size at which rows can be read.
 */
const PART_BYTES = 3_072;
/** The largest CBOR header of a string. */
const HEADER_BYTES = 3;

/** Returns the few short fields by which a message is known, such as its serial number. */
export const identifiersOf = ({ form, fields }: ParsedMessage): Details =>
  Object.fromEntries(
    Object.entries(detailsOf(fields, IDENTIFYING_FIELDS[form]?.ids ?? [])).map(([name, value]) => [
      name,
      String(value).slice(0, 256),
    ]),
  );

/** A value up to this size is always complete in the first row. */
const SHORT_BYTES = 512;

/**
 * Orders details by priority. Only the first row is exempt from rate limits, so it starts with every
 * single value, truncated if necessary. The complete long values follow, and then the lists.
 */
function prioritize(details: Details): readonly (readonly [string, Detail])[] {
  const entries = Object.entries(details);
  const isLong = (value: Detail): value is string =>
    typeof value === 'string' && Buffer.byteLength(value) > SHORT_BYTES;
  const shorten = (value: Detail): Detail =>
    isLong(value) ? truncate(redactText(value), SHORT_BYTES / 4) : value;
  const singles = entries.filter(([, value]) => typeof value !== 'object');
  return [
    ...singles.map(([name, value]) => [name, shorten(value)] as const),
    ...singles.filter(([, value]) => isLong(value)),
    ...entries.filter(([, value]) => typeof value === 'object'),
  ];
}

/** Distributes details over rows. A list can span several rows, under the same name. */
function split(details: Details): readonly Details[] {
  let part: Record<string, string | number | boolean | string[]> = {};
  const parts = [part];
  let room = PART_BYTES;
  for (const [name, value] of prioritize(details)) {
    for (const raw of typeof value === 'object' ? value : [value]) {
      const item = typeof raw === 'string' ? redactText(raw) : raw;
      const size = Buffer.byteLength(String(item)) + HEADER_BYTES;
      if (size > room && room < PART_BYTES) {
        part = {};
        parts.push(part);
        room = PART_BYTES;
      }
      room -= size;
      const list = part[name];
      if (Array.isArray(list)) list.push(String(item));
      else part[name] = typeof value === 'object' ? [String(item)] : item;
    }
  }
  return parts;
}

export function contributionEvents(content: SignedContent): readonly AuditEvent[] {
  const { requester, key, keyId, sessionId, what } = content;
  const { ids = [], more = [] } = IDENTIFYING_FIELDS[what.form] ?? {};
  // `key` would be mistaken for the signing key.
  const fields = { ...what.fields, subjectKey: what.fields.key };
  const parts = split({
    form: what.form,
    ...detailsOf({ ...content }, ATTRIBUTION_DETAILS),
    ...detailsOf({ ...content }, ['messageHash', 'hash', 'path', ...CLIENT_DETAILS]),
    ...detailsOf(fields, [...ids, 'basis', 'acmeAccount', ...more, 'revoking']),
    ...(ids.length === 0 && { what: what.text }),
  });
  return parts.map((part, i) => ({
    actor: requester,
    action: CONTRIBUTED,
    key,
    outcome: 'ok',
    details: {
      keyId,
      sessionId,
      ...(parts.length > 1 && { part: i + 1, parts: parts.length }),
      ...part,
    },
  }));
}
