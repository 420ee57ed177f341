/**
 * Parses lists of SSH public keys: concatenated `.pub` files, and the `allowed_signers` format with
 * its options (ssh-keygen(1), ALLOWED SIGNERS).
 * @module
 */
import { unindented } from './armour.ts';
import { readSshKey } from './ssh.ts';
import type { Expected, Outcome, PlainKey } from './types.ts';

const KEY = /(?:^|[ \t])((?:ssh|ecdsa|sk)-\S+[ \t]+AAAA\S*)/;
const FIELDS = /^("[^"]*"|\S+)\s*(.*)$/s;
/** Bounds the time spent on regex matching. Long enough for a line with an RSA certificate. */
const MAX_LINE = 8_192;

/** Removes the comment after an SSH key. Returns a line without a key unchanged. */
export function withoutSshComment(line: string): string {
  const found = KEY.exec(line.slice(0, MAX_LINE));
  return found === null ? line : line.slice(0, found.index + found[0].length);
}

/** Splits each line that has a key. A line of a `.pub` file has no signer. */
const keyLines = (text: string) =>
  text.split('\n').flatMap((raw) => {
    const line = unindented(raw);
    const found = line.length > MAX_LINE ? null : KEY.exec(line);
    if (found === null) return [];
    const [, principals, options = ''] = FIELDS.exec(line.slice(0, found.index).trim()) ?? [];
    const signer = principals && { principals: principals.replaceAll('"', ''), options };
    return { keyText: found[1] ?? '', signer };
  });

/**
 * @param text with comments already removed.
 * @returns each Ed25519 and P-256 key, and the type name of each other key.
 */
export const readSshKeys = (text: string): readonly (PlainKey | string)[] =>
  keyLines(text).flatMap(({ keyText, signer }) => {
    const key = readSshKey(keyText);
    return typeof key === 'object' && signer ? { ...key, signer } : (key ?? []);
  });

export const countSigners = (text: string): number =>
  new Set(keyLines(text).flatMap(({ signer }) => (signer ? signer.principals : []))).size;

const OPTION =
  /(?:(cert-authority)|(namespaces|valid-after|valid-before)="([^"\\]*)")(?:,(?!$)|$)/giy;

/** Checks the expected principal, namespace and time against a key's line. */
export function signerStatus({ signer }: PlainKey, expected: Expected): Outcome {
  const { namespace, principal } = expected;
  const now = Math.floor(expected.now / 1_000);
  const invalid = (why: string): Outcome => ({ valid: false, why: `the key is listed ${why}` });
  if (signer === undefined)
    return principal === undefined ? { valid: true } : invalid('without a principal');
  const { principals, options } = signer;
  const parsed = [...options.matchAll(OPTION)];
  const values = new Map(
    parsed.map(([, flag, name, value = '']) => [(flag ?? name ?? '').toLowerCase(), value]),
  );
  const [after = 0, before = Number.POSITIVE_INFINITY] = ['valid-after', 'valid-before']
    .map((name) => values.get(name))
    .map((value) => (value === undefined ? undefined : parseTime(value)));
  const isFullyParsed =
    parsed.map(([matched]) => matched).join('') === options && values.size === parsed.length;
  // authorized_keys and known_hosts have these markers where allowed_signers has the principals.
  const isMarker = /^@revoked$|(?:^|[@,])cert-authority(?:,|$)/.test(principals);
  if (!isFullyParsed || isMarker || Number.isNaN(after) || Number.isNaN(before)) {
    const start = JSON.stringify(`${principals} ${options}`.trim());
    return {
      unsupported: `the line for this key starts with ${start}, which is not valid allowed_signers syntax`,
    };
  }
  if (values.has('cert-authority')) return invalid('only as a certificate authority');
  if (principals.split(',').every((name) => name === '' || name.startsWith('!'))) {
    return invalid('without a principal');
  }
  if (principal !== undefined && !matchesList(principal, principals))
    return invalid(`only for ${JSON.stringify(principals)}`);
  const namespaces = values.get('namespaces');
  if (namespaces !== undefined && !matchesList(namespace, namespaces)) {
    return invalid(`only for the namespaces ${JSON.stringify(namespaces)}`);
  }
  if (now < after) return invalid(`as valid only after ${values.get('valid-after')}`);
  if (now > before) return invalid(`as valid only before ${values.get('valid-before')}`);
  return { valid: true };
}

/**
 * Parses `YYYYMMDD[HHMM[SS]][Z]`, which is local time without the Z.
 * @returns Unix time in seconds, or NaN.
 */
function parseTime(text: string): number {
  const parts = /^(\d{4})(\d\d)(\d\d)(?:(\d\d)(\d\d)(\d\d)?)?(Z?)$/i.exec(text);
  if (parts === null) return Number.NaN;
  const [, year, month, day, hour = '00', minute = '00', second = '00', zone] = parts;
  const seconds =
    Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}${zone && 'Z'}`) / 1_000;
  return seconds > 0 ? seconds : Number.NaN;
}

/**
 * Matches an ssh_config(5) pattern list: at least one pattern matches, and no negated pattern does.
 */
function matchesList(text: string, list: string): boolean {
  const matching = list.split(',').filter((pattern) => matches(text, pattern.replace(/^!/, '')));
  return matching.length > 0 && !matching.some((pattern) => pattern.startsWith('!'));
}

/** Wildcard matching with `*` and `?`, without backtracking. */
function matches(text: string, pattern: string): boolean {
  const bytes = Buffer.from(text).toString('latin1');
  // `ends[i]` is true if the pattern so far matches the first i bytes.
  let ends = Array.from({ length: bytes.length + 1 }, (_, i) => i === 0);
  for (const symbol of pattern) {
    const first = ends.indexOf(true);
    if (first < 0) return false;
    ends = ends.map((_, i, before) =>
      symbol === '*' ? i >= first : before[i - 1] === true && [bytes[i - 1], '?'].includes(symbol),
    );
  }
  return ends.at(-1) === true;
}
