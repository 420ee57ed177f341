/**
 * Value types for settings, such as durations, sizes and paths. Each `ValueType` parses and
 * validates the raw value of a flag, an environment variable or a YAML key.
 * @module
 */
import { BACKEND_SYNONYMS, BACKENDS, type Backend, backendAlias } from './backend-names.ts';

/** An unparsed value. Flags and variables give strings; YAML can give the other types too. */
export type RawValue = string | number | boolean | readonly unknown[];

export interface ValueType<T> {
  /** Completes the error message `expected ...`. */
  readonly expects: string;
  /** Returns undefined if `raw` is invalid. */
  parse(raw: RawValue): T | undefined;
  /** Explains why `parse` rejected a value, where `expects` is not enough. */
  explain?(raw: RawValue): string | undefined;
  /** Accept a YAML mapping, which is converted to a list of `key=value` strings. */
  readonly mapping?: true;
  /** Formats a value so that `parse` reads it back. */
  format?(value: T): string;
  /** Expand a leading `~` to the home directory. */
  readonly isPath?: true;
  /** The value is a credential. It is never displayed or logged, even if it is invalid. */
  readonly isSecret?: true;
}

/** The placeholder that is shown instead of a secret value. */
export const HIDDEN = '[hidden]';

/** Trims whitespace, and removes the enclosing quotes that unit files and env files can leave. */
export function unquoted(value: string): string {
  const text = value.trim();
  return /^(?:"[^"]*"|'[^']*')$/.test(text) ? text.slice(1, -1).trim() : text;
}

/** Returns a string or a number as unquoted text. */
export const text = (raw: RawValue): string | undefined =>
  typeof raw === 'string' ? unquoted(raw) : typeof raw === 'number' ? String(raw) : undefined;

/** A non-empty string for which `accept` returns true. */
export const stringType = (expects: string, accept: (s: string) => boolean): ValueType<string> => ({
  expects,
  parse(raw) {
    const s = text(raw);
    return s !== undefined && s !== '' && accept(s) ? s : undefined;
  },
});

/**
 * Expands a leading `~` or `$HOME`, because no shell expands values that come from systemd unit
 * files or the configuration file.
 */
export const expandHome = (path: string, home: string): string =>
  path.replace(/^(?:~|\$HOME|\$\{HOME\})(?=\/|$)/, () => home);

/** A non-empty file system path without NUL characters. */
export const path: ValueType<string> = {
  ...stringType('a path', (s) => !s.includes('\0')),
  isPath: true,
};

export const pathOrOff: ValueType<string> = {
  isPath: true,
  expects: 'a path or "off"',
  parse: (raw) => (raw === false ? 'off' : path.parse(raw)),
};

export const absolutePath: ValueType<string> = {
  ...stringType('an absolute path', (s) => s.startsWith('/') && !s.includes('\0')),
  isPath: true,
};

/** A name that can be part of a `ucxl://` address. */
export const name: ValueType<string> = stringType(
  'a name other than "any" with up to 63 characters (a-z, 0-9, - and _) that starts with a ' +
    'letter or digit',
  (s) => /^[a-z0-9][a-z0-9_-]{0,62}$/.test(s) && s !== 'any',
);

/** A node name. Other hosts print it, so spaces and control characters are not allowed. */
export const hostName: ValueType<string> = stringType(
  'a host name with up to 63 letters, digits, ".", "_" and "-" that starts with a letter or digit',
  (s) => /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/.test(s),
);

const YES = new Set(['true', '1', 'yes', 'on']);
const NO = new Set(['false', '0', 'no', 'off']);

/** Accepts `true`, `1`, `yes`, `on` and their opposites, case-insensitively. */
export const bool: ValueType<boolean> = {
  expects: 'true or false',
  parse(raw) {
    if (typeof raw === 'boolean') return raw;
    const s = text(raw)?.toLowerCase() ?? '';
    return YES.has(s) ? true : NO.has(s) ? false : undefined;
  },
};

/** An integer from `min` to `max`, inclusive. */
export const integer = (min: number, max: number): ValueType<number> => ({
  expects: `an integer from ${min} to ${max}`,
  parse(raw) {
    const s = text(raw);
    if (s === undefined || !/^\d{1,15}$/.test(s)) return undefined;
    const n = Number(s);
    return n >= min && n <= max ? n : undefined;
  },
});

const TIME_UNITS: ReadonlyMap<string, number> = new Map([
  ['ms', 1],
  ['s', 1_000],
  ['m', 60_000],
  ['h', 3_600_000],
  ['d', 86_400_000],
]);

/** Long spellings of the time units. */
const UNIT_NAMES: readonly (readonly [string, RegExp])[] = [
  ['ms', /^m(?:illi)?sec(?:ond)?s?$/],
  ['s', /^sec(?:ond)?s?$/],
  ['m', /^min(?:ute)?s?$/],
  ['h', /^h(?:ou)?rs?$/],
  ['d', /^days?$/],
];

/** Normalizes a time unit. A capital `M` is rejected because systemd reads it as months. */
function unitOf(word: string): string | undefined {
  const unit = word.toLowerCase();
  if (TIME_UNITS.has(unit)) return word === 'M' ? undefined : unit;
  return UNIT_NAMES.find(([, names]) => names.test(unit))?.[0];
}

const TIME_PART = /(\d{1,12}(?:\.\d{1,3})?) ?([a-z]+)/gi;

/**
 * Parses a duration such as `250ms`, `30s`, `5 min`, `1h 30m` or `7d` into ms. A plain number is
 * ms. Units must be in descending order, without repeats.
 */
export function parseDuration(raw: RawValue): number | undefined {
  const given = text(raw) ?? '';
  if (/^\d{1,12}(?:\.\d{1,3})?$/.test(given)) return Math.round(Number(given));
  const parts = [...given.matchAll(TIME_PART)];
  if (parts.length === 0 || given.replaceAll(TIME_PART, '').trim() !== '') return undefined;
  const sizes = parts.map(([, , word = '']) => TIME_UNITS.get(unitOf(word) ?? '') ?? 0);
  const areValid = sizes.every((size, i) => size > 0 && (i === 0 || size < (sizes[i - 1] ?? 0)));
  if (!areValid) return undefined;
  return Math.round(parts.reduce((sum, [, n], i) => sum + Number(n) * (sizes[i] ?? 0), 0));
}

/** Formats a duration in the largest unit that divides it exactly. */
export function formatDuration(ms: number): string {
  for (const unit of ['d', 'h', 'm', 's'] as const) {
    const size = TIME_UNITS.get(unit) ?? 1;
    if (ms >= size && ms % size === 0) return `${ms / size}${unit}`;
  }
  return `${ms}ms`;
}

/** A duration from `min` to `max` ms, inclusive. */
export const duration = (min: number, max: number): ValueType<number> => ({
  format: formatDuration,
  expects:
    `a duration from ${formatDuration(min)} to ${formatDuration(max)}` +
    ' (such as 1h30m, 5m, 30s, 250ms, or a number of milliseconds)',
  parse(raw) {
    const ms = parseDuration(raw);
    return ms !== undefined && ms >= min && ms <= max ? ms : undefined;
  },
});

/** The prefixes of the size units, by exponent. */
const SIZE_PREFIXES = ['', 'K', 'M', 'G', 'T'];

/**
 * Parses a size such as `10GB`, `10 GiB` or `1.5T` into bytes. As in GNU coreutils, GB is decimal,
 * and G and GiB are binary.
 */
function parseSize(raw: RawValue): number | undefined {
  const given = text(raw)?.toUpperCase() ?? '';
  const match = /^(\d{1,16})\s*B?$|^(\d{1,15}(?:\.\d{1,6})?)\s*([KMGT])(I?B?)$/.exec(given);
  if (match === null) return undefined;
  const [, bytes, count, prefix = '', suffix] = match;
  const unit = (suffix === 'B' ? 1_000 : 1_024) ** SIZE_PREFIXES.indexOf(prefix);
  return Math.round(Number(bytes ?? count) * unit);
}

/** Formats a size in the largest unit that divides it exactly. */
function formatSize(bytes: number): string {
  for (let exponent = SIZE_PREFIXES.length - 1; exponent > 0 && bytes > 0; exponent--) {
    const prefix = SIZE_PREFIXES[exponent];
    if (bytes % 1_024 ** exponent === 0) return `${bytes / 1_024 ** exponent}${prefix}iB`;
    if (bytes % 1_000 ** exponent === 0) return `${bytes / 1_000 ** exponent}${prefix}B`;
  }
  return `${bytes}`;
}

/** A size from `min` to `max` bytes, inclusive. */
export const size = (min: number, max: number): ValueType<number> => ({
  format: formatSize,
  expects:
    `a size from ${formatSize(min)} to ${formatSize(max)}` +
    ' (such as 64MiB, 10GB, or a number of bytes)',
  parse(raw) {
    const bytes = parseSize(raw);
    return bytes !== undefined && bytes >= min && bytes <= max ? bytes : undefined;
  },
});

/** An enumeration. `synonyms` maps alternative spellings to the canonical words. */
export const oneOf = <T extends string>(
  words: readonly T[],
  synonyms: Readonly<Record<string, T>> = {},
): ValueType<T> => {
  const known = new Map<string, T>([
    ...Object.entries(synonyms),
    ...words.map((w) => [w, w] as const),
  ]);
  return {
    expects: `one of ${[...known.keys()].sort().join(', ')}`,
    parse: (raw) => known.get(text(raw)?.toLowerCase() ?? ''),
  };
};

/** A value of `type`, or one of the words `auto` and `off`. */
export function autoOrOff<T>(type: ValueType<T>): ValueType<T | 'auto' | 'off'> {
  const words = oneOf(['auto', 'off']);
  const { format = String } = type;
  return {
    ...type,
    expects: `auto, off or ${type.expects}`,
    parse: (raw) => (raw === false ? 'off' : (words.parse(raw) ?? type.parse(raw))),
    format: (value) => (value === 'auto' || value === 'off' ? String(value) : format(value as T)),
  };
}

/** A component's backend. `local` is accepted as a synonym of `mock`, and `dht` of `real`. */
export const backend: ValueType<Backend> = {
  ...oneOf(BACKENDS, BACKEND_SYNONYMS),
  format: backendAlias,
};

/** A comma-separated string or a YAML list, with at most `limit` items. */
export const listOf = (
  item: ValueType<string | readonly string[]>,
  limit: number,
): ValueType<readonly string[]> => ({
  expects: `a comma-separated list of up to ${limit} items, each of which is ${item.expects}`,
  parse(raw) {
    const items: readonly unknown[] = Array.isArray(raw) ? raw : (text(raw)?.split(',') ?? [raw]);
    const read = items
      .filter((s) => s !== '')
      .map((s) => (typeof s === 'string' ? item.parse(s) : undefined));
    const valid = read.filter((s) => s !== undefined);
    return valid.length === read.length && valid.length <= limit ? valid.flat() : undefined;
  },
});
