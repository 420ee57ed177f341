/**
 * Strict parser for the signing input of a JSON Web Signature (JWS, RFC 7515), usually a JWT. The
 * signing input is the base64url header, a dot and the base64url payload.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { equalBytes } from '../../base/bytes.ts';
import {
  formatName,
  formatValidity,
  listOrCount,
  sanitizeName,
  timeField,
} from './display-text.ts';
import { couldHoldClaims } from './lenient-jws.ts';
import type { MessageInput, ParsedMessage, StandardSuite } from './types.ts';

/** Web servers do not accept longer tokens. */
const MAX_BYTES = 65_536;
const DOT = 0x2e;

/**
 * The values of `alg` for each suite, with the default first (RFC 9864, RFC 8037, RFC 7518 §3.4,
 * RFC 8812 §3.2).
 */
export const JWS_ALGORITHMS: Readonly<Record<StandardSuite, readonly string[]>> = {
  ed25519: ['Ed25519', 'EdDSA'],
  'ecdsa-p256': ['ES256'],
  'ecdsa-secp256k1': ['ES256K'],
};

type Members = Readonly<Record<string, unknown>>;

/** Builds the signing input from the JSON text of the header and payload. */
export const encodeJws = (header: string, payload: string): Uint8Array =>
  Buffer.from([header, payload].map((part) => Buffer.from(part).toString('base64url')).join('.'));

/** Counts the members of the top-level object in JSON text, including duplicates. */
function countMembers(json: string): number {
  let [depth, count, inText] = [0, 0, false];
  for (let i = 0; i < json.length; i++) {
    const c = json[i];
    if (inText) {
      if (c === '\\') i++;
      else if (c === '"') inText = false;
    } else if (c === '"') inText = true;
    else if (c === '{' || c === '[') depth++;
    else if (c === '}' || c === ']') depth--;
    else if (c === ':' && depth === 1) count++;
  }
  return count;
}

/** Header members that change how a verifier decodes the payload (RFC 7797, RFC 7516 §4.1.3). */
const CHANGES_PAYLOAD = ['crit', 'b64', 'zip'];

/** Members that this parser reads, or that change how verifiers read the token. */
const KNOWN_MEMBERS: ReadonlySet<string> = new Set([
  'iss',
  'sub',
  'aud',
  'exp',
  'nbf',
  'iat',
  'alg',
  ...CHANGES_PAYLOAD,
]);

/**
 * Whether another parser could mistake a member name for a known name. Go matches `Exp` to `exp`
 * and `ſ` (long s) to `s`, and C parsers may truncate a name at a NUL.
 */
const isVariant = (name: string): boolean =>
  !KNOWN_MEMBERS.has(name) &&
  KNOWN_MEMBERS.has(name.replace(/\0.*/s, '').toUpperCase().toLowerCase());

/**
 * Parses a JSON object, or returns undefined. Rejects duplicate names as ambiguous, because some
 * parsers take the first and others the last.
 */
export function parseObject(json: string): Members | undefined {
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch {
    return undefined; // not JSON; another format may still match
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined;
  const names = Object.keys(value);
  if (names.length !== countMembers(json) || names.some(isVariant)) return undefined;
  return value as Members;
}

interface Jws {
  /** Undefined if the payload is not a JSON object. */
  readonly claims: Members | undefined;
}

function decode({ message, suite = 'ed25519' }: MessageInput): Jws | undefined {
  const dot = message.indexOf(DOT);
  if (dot < 0 || message.length > MAX_BYTES) return undefined;
  const parts = [message.subarray(0, dot), message.subarray(dot + 1)].map((part) =>
    Buffer.from(Buffer.from(part).toString('latin1'), 'base64url'),
  );
  if (!parts.every((part) => isUtf8(part))) return undefined;
  const [header = '', payload = ''] = parts.map((part) => part.toString());
  const members = parseObject(header);
  if (members === undefined) return undefined;
  if (!JWS_ALGORITHMS[suite].some((name) => name === members.alg)) return undefined;
  if (CHANGES_PAYLOAD.some((member) => member in members)) return undefined;
  const claims = parseObject(payload);
  // Reject a payload in which a more lenient parser could find claims that we did not check.
  if (claims === undefined && couldHoldClaims(payload)) return undefined;
  return equalBytes(encodeJws(header, payload), message) ? { claims } : undefined;
}

/** Returns a string claim, sanitized, or null for any other value. */
const textOf = (value: unknown): string | null =>
  typeof value === 'string' ? sanitizeName(value) : null;

/** Parses `aud`, which is a string or an array of strings. Returns undefined for anything else. */
function audience(value: unknown): readonly string[] | undefined {
  const all = value === undefined ? [] : Array.isArray(value) ? value : [value];
  const texts = all.filter((one) => typeof one === 'string');
  return texts.length === all.length ? texts.map(sanitizeName) : undefined;
}

/** Converts a NumericDate (Unix seconds) to ms. */
const timeOf = (value: unknown): number | undefined =>
  typeof value === 'number' ? value * 1_000 : undefined;

/** Parses a JWT, or a JWS with any other payload. */
export function parseJws(input: MessageInput): ParsedMessage | undefined {
  const jws = decode(input);
  if (jws === undefined) return undefined;
  const { claims = {} } = jws;
  const audiences = audience(claims.aud);
  if (audiences === undefined) return undefined;
  const [iss, sub] = [textOf(claims.iss), textOf(claims.sub)];
  const [from, until] = [timeOf(claims.nbf) ?? timeOf(claims.iat), timeOf(claims.exp)];
  const subjects = audiences.length > 0 ? ` for ${listOrCount(audiences, 'audiences', 50)}` : '';
  const by = iss === null ? '' : ` from ${formatName(iss, 50)}`;
  const subject = sub === null ? '' : ` as ${formatName(sub, 36)}`;
  const description =
    jws.claims === undefined ? 'JWS with a non-JWT payload' : `token${subject}${subjects}${by}`;
  return {
    form: 'jws',
    text: `${description}, ${formatValidity(from, until)}`,
    fields: {
      iss,
      sub,
      aud: audiences,
      from: timeField(from),
      until: timeField(until),
      claims: jws.claims === undefined ? null : Object.keys(claims).map(sanitizeName),
    },
  };
}
