/**
 * Parses and formats the *temporal*, the segment of a UCXL address that selects a version.
 *
 * | form     | text                 | selects                                    |
 * | -------- | -------------------- | ------------------------------------------ |
 * | latest   | `*^`, or omitted     | the latest version                         |
 * | history  | `*~`                 | the list of all versions                   |
 * | version  | `*~7`                | version 7, counting from 1                 |
 * | back     | `~~2`                | 2 versions before the base                 |
 * | forward  | `^^1`                | 1 version after the base                   |
 * | asOf     | `*@20260730T120000Z` | the latest version at or before that time  |
 * | pin      | `*=bafkrei...`       | exactly the bytes with this CID            |
 *
 * The base is the latest version, unless the address has `?base=`. `%5E` is accepted for `^`,
 * because some tools cannot pass a bare `^`. No other part of an address allows percent-encoding.
 * @module
 */
import { CID } from 'multiformats/cid';
import { invalidAddress } from './address-error.ts';

export type Temporal =
  | { readonly form: 'latest' }
  | { readonly form: 'history' }
  | { readonly form: 'version'; readonly n: number }
  | { readonly form: 'back'; readonly n: number }
  | { readonly form: 'forward'; readonly n: number }
  /** `atMs` is Unix time in ms. */
  | { readonly form: 'asOf'; readonly atMs: number }
  /** `cid` is a CIDv1 (raw, sha2-256) in base32. */
  | { readonly form: 'pin'; readonly cid: string };

/** The two forms that `?base=` accepts. */
export type BaseVersion = Extract<Temporal, { form: 'version' | 'pin' }>;

export const LATEST: Temporal = { form: 'latest' };

const ALLOWED =
  'the version selector must be *^, *~, *~N, ~~N, ^^N, *@YYYYMMDDThhmmss[.mmm]Z or *=CID ' +
  '(versions start at 1, N has up to 15 digits without leading zeros, and a CID starts with bafkrei)';

const unescapeCaret = (segment: string): string => segment.replaceAll(/%5e/gi, '^');

/** Whether a segment starts like a temporal. No valid path segment does. */
export const looksTemporal = (segment: string): boolean =>
  /^(?:[~^]|\*[~^@=])/.test(unescapeCaret(segment));

/**
 * @param position the segment's offset in the address.
 * @throws INVALID_ADDRESS.
 */
export function parseTemporal(segment: string, position: number, address = segment): Temporal {
  const parsed = readTemporal(unescapeCaret(segment));
  if (parsed === undefined) throw invalidAddress(address, 'temporal', position, segment, ALLOWED);
  return parsed;
}

/** @throws INVALID_ADDRESS unless `text` is a version number or a pin. */
export function parseBase(text: string, position: number, address = text): BaseVersion {
  const parsed = readTemporal(text);
  if (parsed?.form !== 'version' && parsed?.form !== 'pin') {
    const rule = 'base must be a version number (*~N, starting at 1) or a content hash (*=CID)';
    throw invalidAddress(address, 'query', position, text, rule);
  }
  return parsed;
}

/** Returns the canonical text, which is `''` for `latest`. */
export function formatTemporal(temporal: Temporal): string {
  switch (temporal.form) {
    case 'latest':
      return '';
    case 'history':
      return '*~';
    case 'version':
      return `*~${temporal.n}`;
    case 'back':
      return `~~${temporal.n}`;
    case 'forward':
      return `^^${temporal.n}`;
    case 'asOf':
      return `*@${formatInstant(temporal.atMs)}`;
    case 'pin':
      return `*=${temporal.cid}`;
  }
}

function readTemporal(text: string): Temporal | undefined {
  if (text === '*^') return LATEST;
  if (text === '*~') return { form: 'history' };
  const number = text.slice(2);
  switch (text.slice(0, 2)) {
    case '*~':
      return /^[1-9][0-9]{0,14}$/.test(number) ? { form: 'version', n: Number(number) } : undefined;
    case '~~':
      return isUint(number) ? { form: 'back', n: Number(number) } : undefined;
    case '^^':
      return isUint(number) ? { form: 'forward', n: Number(number) } : undefined;
    case '*@':
      return readInstant(text.slice(2));
    case '*=':
      return readPin(text.slice(2));
    default:
      return undefined;
  }
}

const isUint = (text: string): boolean => /^(?:0|[1-9][0-9]{0,14})$/.test(text);

/** ABNF literals are case-insensitive (RFC 5234), so `t` and `z` are accepted too. */
function readInstant(text: string): Temporal | undefined {
  const match = /^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d)(?:\.(\d{3}))?z$/i.exec(text);
  if (match === null) return undefined;
  const [, year, month, day, hour, minute, second, ms = '000'] = match;
  const iso = `${year}-${month}-${day}T${hour}:${minute}:${second}.${ms}Z`;
  const atMs = Date.parse(iso);
  // `Date.parse` rolls 30 February over into March, which must be an error here.
  if (Number.isNaN(atMs) || new Date(atMs).toISOString() !== iso) return undefined;
  return { form: 'asOf', atMs };
}

const formatInstant = (atMs: number): string =>
  new Date(atMs).toISOString().replaceAll(/[-:]/g, '').replace('.000Z', 'Z');

/**
 * The prefix `bafkrei` encodes CIDv1, raw, sha2-256. The CID library then rejects other digest
 * lengths and non-zero padding bits.
 */
function readPin(text: string): Temporal | undefined {
  const cid = text.slice(0, 7).toLowerCase() + text.slice(7);
  if (!/^bafkrei[a-z2-7]{52}$/.test(cid)) return undefined;
  try {
    CID.parse(cid);
    return { form: 'pin', cid };
  } catch {
    // The caller reports the invalid CID with its position.
    return undefined;
  }
}
