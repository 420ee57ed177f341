/**
 * Redacts secrets, message contents and byte arrays from log lines and from documents that users
 * share, such as support bundles. Every log line passes through it.
 * @module
 */
import { BzzzError, ERRORS } from '../../base/errors.ts';

const HIDDEN = '[hidden]';
const MAX_TEXT = 2_048;

/** Fields with these names are never logged. Case, `_` and `-` are ignored. */
const SECRET_NAMES = new Set([
  'share',
  'shares',
  'message',
  'token',
  'invitation',
  'authorization',
  'cookie',
  'evidence',
  'identitykey',
  'kek',
  'dek',
]);

/** Fields whose name contains one of these words are never logged. */
const SECRET_PARTS =
  /secret|passphrase|password|seed|nonce|hiding|binding|privatekey|signingshare|subshare/;

const isSecretName = (name: string): boolean => {
  const plain = name.toLowerCase().replaceAll(/[_-]/g, '');
  return SECRET_NAMES.has(plain) || SECRET_PARTS.test(plain);
};

/**
 * Matches the `<id>.<secret>` part of an API token. That part also appears alone, in the
 * `Authorization` header.
 */
const BEARER = /[0-9a-f]{16}\.[\w-]{43}/g;

/**
 * Truncates a text, and masks any cluster invitations and API tokens in it, since they contain
 * secrets.
 */
export const redactText = (text: string): string => {
  const short = text.length > MAX_TEXT ? `${text.slice(0, MAX_TEXT)}...` : text;
  // Audit entries consist mostly of hex, in which a search for tokens is slow.
  if (!short.includes('.') && !short.includes('bzzz1')) return short;
  return short.replaceAll(/bzzz1[A-Za-z0-9_-]{16,}/g, '[invitation]').replaceAll(BEARER, '[token]');
};

/** Limits on how much of a nested value is kept. */
interface Limits {
  readonly depth: number;
  /** Maximum entries per array or object. */
  readonly items: number;
}

const LOG_LIMITS: Limits = { depth: 6, items: 32 };
const NO_LIMITS: Limits = { depth: Number.POSITIVE_INFINITY, items: Number.POSITIVE_INFINITY };

const nested = ({ depth, items }: Limits): Limits => ({ depth: depth - 1, items });

/** @returns a size-bounded, JSON-safe copy of `fields` without secrets or bytes. */
export const redact = (fields: object): Record<string, unknown> =>
  record(fields, LOG_LIMITS) as Record<string, unknown>;

/**
 * @returns a copy of a JSON document without secrets. Its depth and number of entries are not
 * limited.
 */
export const redactDocument = (document: unknown): unknown => value(document, NO_LIMITS);

function value(v: unknown, limits: Limits): unknown {
  if (typeof v === 'string') return redactText(v);
  if (typeof v === 'bigint' || typeof v === 'symbol') return String(v);
  if (typeof v === 'function') return '[function]';
  if (typeof v !== 'object' || v === null) return v;
  // Bytes may be key material. To log a hash, pass it as hex.
  if (ArrayBuffer.isView(v)) return `[${v.byteLength} bytes]`;
  if (v instanceof ArrayBuffer) return `[${v.byteLength} bytes]`;
  if (v instanceof Error) return error(v, limits);
  if (v instanceof Date) return Number.isNaN(v.getTime()) ? 'invalid date' : v.toISOString();
  if (limits.depth <= 0) return '[deep]';
  if (Array.isArray(v)) return list(v, limits);
  if (v instanceof Map) return record(Object.fromEntries(v), limits);
  if (v instanceof Set) return list([...v], limits);
  return record(v, limits);
}

function list(items: readonly unknown[], limits: Limits): unknown[] {
  const redacted = items.slice(0, limits.items).map((item) => value(item, nested(limits)));
  if (items.length > limits.items) redacted.push(`[${items.length - limits.items} more]`);
  return redacted;
}

function record(fields: object, limits: Limits): unknown {
  if (limits.depth <= 0) return '[deep]';
  const entries = Object.entries(fields).slice(0, limits.items);
  // A number under a secret name is just a count, such as `shares: 3`.
  const isLoggable = (name: string, v: unknown): boolean =>
    typeof v === 'number' || !isSecretName(name) || (name === 'message' && isErrorShape(fields));
  return Object.fromEntries(
    entries.map(([name, v]) => [name, isLoggable(name, v) ? value(v, nested(limits)) : HIDDEN]),
  );
}

/** Whether the fields are a serialized error from another host, whose `message` may be logged. */
const isErrorShape = (fields: object): boolean =>
  'code' in fields &&
  typeof fields.code === 'string' &&
  Object.hasOwn(ERRORS, fields.code) &&
  'message' in fields &&
  typeof fields.message === 'string';

function error(e: Error, limits: Limits): unknown {
  const base = { name: e.name, message: redactText(e.message) };
  if (e instanceof BzzzError) {
    const { code, why, details } = e;
    return {
      ...base,
      code,
      ...(why === undefined ? {} : { why: redactText(why) }),
      ...cause(e, limits),
      ...(Object.keys(details).length === 0 ? {} : { details: value(details, nested(limits)) }),
    };
  }
  return { ...base, stack: redactText(e.stack ?? ''), ...cause(e, limits) };
}

const cause = (e: Error, limits: Limits): object =>
  e.cause === undefined || limits.depth <= 0 ? {} : { cause: value(e.cause, nested(limits)) };
