/**
 * Reads lists of SSH public keys: `.pub` files, one after the other, and the `allowed_signers`
 * format with its options (ssh-keygen(1), ALLOWED SIGNERS).
 * @module
 */
import { unquoted } from './pasted-text.ts';
import { readSshKey } from './ssh.ts';
import type { Outcome, PlainKey } from './types.ts';

const KEY = /(?:^|[ \t])((?:ssh|ecdsa|sk)-\S+[ \t]+AAAA\S*)/;
const FIELDS = /^("[^"]*"|\S+)\s*(.*)$/s;
/** Longer than a line with an RSA certificate. Bounds the time for matching. */
const MAX_LINE = 8_192;

/** Cuts a line off after its SSH key. Returns any other line unchanged. */
export function withoutSshComment(line: string): string {
  const found = KEY.exec(line.slice(0, MAX_LINE));
  return found === null ? line : line.slice(0, found.index + found[0].length);
}

/** @param text without comments. @returns the Ed25519 keys, and the type of each other key. */
export function readSshKeys(text: string): readonly (PlainKey | string)[] {
  return text.split('\n').flatMap((raw) => {
    const line = unquoted(raw);
    const found = line.length > MAX_LINE ? null : KEY.exec(line);
    if (found === null) return [];
    const key = readSshKey(found[1] ?? '');
    const [, principals, options = ''] = FIELDS.exec(line.slice(0, found.index).trim()) ?? [];
    if (typeof key !== 'object' || principals === undefined) return key ?? [];
    return { ...key, signer: { principals: principals.replaceAll('"', ''), options } };
  });
}

const OPTION =
  /(?:(cert-authority)|(namespaces|valid-after|valid-before)="([^"\\]*)")(?:,(?!$)|$)/giy;

/**
 * Whether a key's line allows a signature. Any principal is accepted.
 * @param now in seconds since 1970.
 */
export function signerStatus({ signer }: PlainKey, namespace: string, now: number): Outcome {
  if (signer === undefined) return { valid: true };
  const { principals, options } = signer;
  const parsed = [...options.matchAll(OPTION)];
  const values = new Map(
    parsed.map(([, flag, name, value = '']) => [(flag ?? name ?? '').toLowerCase(), value]),
  );
  const [after = 0, before = Number.POSITIVE_INFINITY] = ['valid-after', 'valid-before']
    .map((name) => values.get(name))
    .map((value) => (value === undefined ? undefined : parseTime(value)));
  const isRead =
    parsed.map(([whole]) => whole).join('') === options && values.size === parsed.length;
  // In authorized_keys and known_hosts, these markers take the place of the principals.
  const isMarker = /^@revoked$|(?:^|[@,])cert-authority(?:,|$)/.test(principals);
  if (!isRead || isMarker || Number.isNaN(after) || Number.isNaN(before)) {
    const start = JSON.stringify(`${principals} ${options}`.trim());
    return {
      unsupported: `the key's line starts with ${start}, which is not allowed_signers syntax`,
    };
  }
  const invalid = (why: string): Outcome => ({ valid: false, why: `the key is listed ${why}` });
  if (values.has('cert-authority')) return invalid('only as a certificate authority');
  if (principals.split(',').every((name) => name === '' || name.startsWith('!'))) {
    return invalid('for no principal');
  }
  const namespaces = values.get('namespaces');
  if (namespaces !== undefined && !matchesList(namespace, namespaces)) {
    return invalid(`only for the namespaces ${JSON.stringify(namespaces)}`);
  }
  if (now < after) return invalid(`as valid after ${values.get('valid-after')}`);
  if (now > before) return invalid(`as valid before ${values.get('valid-before')}`);
  return { valid: true };
}

/** Reads `YYYYMMDD[HHMM[SS]][Z]`, in local time without the Z. @returns seconds, or NaN. */
function parseTime(text: string): number {
  const parts = /^(\d{4})(\d\d)(\d\d)(?:(\d\d)(\d\d)(\d\d)?)?(Z?)$/i.exec(text);
  if (parts === null) return Number.NaN;
  const [, year, month, day, hour = '00', minute = '00', second = '00', zone] = parts;
  const seconds =
    Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}${zone && 'Z'}`) / 1_000;
  return seconds > 0 ? seconds : Number.NaN;
}

/** A pattern list of ssh_config(5): one pattern must match, and no negated one. */
function matchesList(text: string, list: string): boolean {
  const matching = list.split(',').filter((pattern) => matches(text, pattern.replace(/^!/, '')));
  return matching.length > 0 && !matching.some((pattern) => pattern.startsWith('!'));
}

/** Wildcard matching with `*` and `?`, without backtracking. */
function matches(text: string, pattern: string): boolean {
  const bytes = Buffer.from(text).toString('latin1');
  // `ends[i]`: the pattern so far matches the first i bytes.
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
