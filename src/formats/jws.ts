/**
 * Strict parser for the signing input of a JSON Web Signature (JWS, RFC 7515), usually a JWT. The
 * signing input is the base64url header, a dot and the base64url payload.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { equalBytes } from '../base/bytes.ts';
import {
  formatName,
  formatValidity,
  listOrCount,
  quote,
  sanitizeName,
  timeField,
} from './display-text.ts';
import { fullName } from './full-name.ts';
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

const TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s"{}[\],:]+/g;

/** A member of a JSON object: its name, and the tokens of its value as they were written. */
type Member = readonly [name: string, tokens: readonly string[]];

/**
 * Lists the members of a valid JSON object. Unlike `JSON.parse`, this keeps duplicate names and the
 * exact spelling of numbers.
 */
export function membersOf(json: string): readonly Member[] {
  const members: string[][] = [[]];
  let depth = 0;
  for (const token of (json.match(TOKEN) ?? []).slice(1, -1)) {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    if (token === ',' && depth === 0) members.push([]);
    else members.at(-1)?.push(token);
  }
  return members.flatMap(([name, , ...tokens]): readonly Member[] =>
    name === undefined ? [] : [[String(JSON.parse(name)), tokens]],
  );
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
 * Checks that all parsers read the same members from a JSON value. Duplicate names are ambiguous,
 * because some parsers take the first and others the last.
 * @param value the result of parsing `json`.
 * @returns the problem, such as `repeats the name "sub"`, or undefined if there is none.
 */
export function objectProblem(value: unknown, json: string): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return 'is not a JSON object';
  const seen = new Set<string>();
  for (const [name] of membersOf(json)) {
    if (seen.has(name)) return `repeats the name ${quote(sanitizeName(name), 40)}`;
    if (isVariant(name))
      return `has the name ${quote(sanitizeName(name), 40)}, which a verifier could mistake for a standard one`;
    seen.add(name);
  }
  return undefined;
}

/** Parses an unambiguous JSON object, or returns undefined. */
function parseObject(json: string): Members | undefined {
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch {
    return undefined; // not JSON; another format may still match
  }
  return objectProblem(value, json) === undefined ? (value as Members) : undefined;
}

interface Jws {
  readonly header: Members;
  readonly payload: string;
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
  return equalBytes(encodeJws(header, payload), message)
    ? { header: members, payload, claims }
    : undefined;
}

/** Returns a string claim, sanitized, or null for any other value. */
const textOf = (value: unknown): string | null =>
  typeof value === 'string' ? fullName(value) : null;

/** Parses `aud`, which is a string or an array of strings. Returns undefined for anything else. */
function audience(value: unknown): readonly string[] | undefined {
  const all = value === undefined ? [] : Array.isArray(value) ? value : [value];
  const texts = all.filter((one) => typeof one === 'string');
  return texts.length === all.length ? texts.map(fullName) : undefined;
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
  const written = new Map(jws.claims === undefined ? [] : membersOf(jws.payload));
  const jsonOf = (name: string): string | null => textOf(written.get(name)?.join(''));
  return {
    form: 'jws',
    text: `${description}, ${formatValidity(from, until)}`,
    fields: {
      iss,
      sub,
      // Many issuers use numeric subjects. No rule matches them, but the audit log needs them.
      ...(sub === null && written.has('sub') && { subJson: jsonOf('sub') }),
      aud: audiences,
      jti: textOf(claims.jti) ?? jsonOf('jti'),
      exp: jsonOf('exp'),
      from: timeField(from),
      until: timeField(until),
      header: Object.keys(jws.header).map(fullName),
      claims: jws.claims === undefined ? null : Object.keys(claims).map(fullName),
    },
  };
}
