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

/** Matches a bearer credential, whether it is part of a token or stands alone. */
const BEARER = /[0-9a-f]{16}\.[\w-]{43}/g;

/** Truncates a text, and masks any invitations and tokens in it, since both contain secrets. */
export const redactText = (text: string): string => {
  const short = text.length > MAX_TEXT ? `${text.slice(0, MAX_TEXT)}...` : text;
  return short.replaceAll(/bzzz1[A-Za-z0-9_-]{16,}/g, '[invitation]').replaceAll(BEARER, '[token]');
};

/** Limits on how much of a nested value is kept. */
interface Room {
  readonly depth: number;
  /** Maximum entries per array or object. */
  readonly items: number;
}

const LINE: Room = { depth: 6, items: 32 };
const DOCUMENT: Room = { depth: Number.POSITIVE_INFINITY, items: Number.POSITIVE_INFINITY };

const inside = ({ depth, items }: Room): Room => ({ depth: depth - 1, items });

/** @returns a size-bounded, JSON-safe copy of `fields` without secrets or bytes. */
export const redact = (fields: object): Record<string, unknown> =>
  record(fields, LINE) as Record<string, unknown>;

/**
 * @returns a copy of a JSON document without secrets. Its depth and number of entries are not
 * limited.
 */
export const redactDocument = (document: unknown): unknown => value(document, DOCUMENT);

function value(v: unknown, room: Room): unknown {
  if (typeof v === 'string') return redactText(v);
  if (typeof v === 'bigint' || typeof v === 'symbol') return String(v);
  if (typeof v === 'function') return '[function]';
  if (typeof v !== 'object' || v === null) return v;
  // Bytes may be key material. To log a hash, pass it as hex.
  if (ArrayBuffer.isView(v)) return `[${v.byteLength} bytes]`;
  if (v instanceof ArrayBuffer) return `[${v.byteLength} bytes]`;
  if (v instanceof Error) return error(v, room);
  if (v instanceof Date) return Number.isNaN(v.getTime()) ? 'invalid date' : v.toISOString();
  if (room.depth <= 0) return '[deep]';
  if (Array.isArray(v)) return list(v, room);
  if (v instanceof Map) return record(Object.fromEntries(v), room);
  if (v instanceof Set) return list([...v], room);
  return record(v, room);
}

function list(items: readonly unknown[], room: Room): unknown[] {
  const shown = items.slice(0, room.items).map((item) => value(item, inside(room)));
  if (items.length > room.items) shown.push(`[${items.length - room.items} more]`);
  return shown;
}

function record(fields: object, room: Room): unknown {
  if (room.depth <= 0) return '[deep]';
  const entries = Object.entries(fields).slice(0, room.items);
  // A number under a secret name is just a count, such as `shares: 3`.
  const isShown = (name: string, v: unknown): boolean =>
    typeof v === 'number' || !isSecretName(name) || (name === 'message' && isErrorShape(fields));
  return Object.fromEntries(
    entries.map(([name, v]) => [name, isShown(name, v) ? value(v, inside(room)) : HIDDEN]),
  );
}

/** Whether the fields are a serialized error from another host, whose `message` may be logged. */
const isErrorShape = (fields: object): boolean =>
  'code' in fields &&
  typeof fields.code === 'string' &&
  Object.hasOwn(ERRORS, fields.code) &&
  'message' in fields &&
  typeof fields.message === 'string';

function error(e: Error, room: Room): unknown {
  const base = { name: e.name, message: redactText(e.message) };
  if (e instanceof BzzzError) {
    const { code, why, details } = e;
    return {
      ...base,
      code,
      ...(why === undefined ? {} : { why: redactText(why) }),
      ...cause(e, room),
      ...(Object.keys(details).length === 0 ? {} : { details: value(details, inside(room)) }),
    };
  }
  return { ...base, stack: redactText(e.stack ?? ''), ...cause(e, room) };
}

const cause = (e: Error, room: Room): object =>
  e.cause === undefined || room.depth <= 0 ? {} : { cause: value(e.cause, inside(room)) };
