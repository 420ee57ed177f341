/**
 * Record validation: parses keys, and validates and merges values by the rules of their namespace.
 * The datastore, kad-dht's validators and every read use these rules. No other code may accept a
 * record.
 *
 * A key is the text `/ucxl/<namespace>/<suffix>`, or `/probe/<suffix>` for health checks. All other
 * keys are rejected, including `/pk/` keys and keys without two slashes.
 * @module
 */
import { equalBytes, toBase32, utf8Bytes } from '../base/bytes.ts';
import { assert, BzzzError } from '../base/errors.ts';
import { PROBE, PROBE_TTL_MS } from './probe.ts';
import { type Namespace, PACKS, type Packing } from './store.ts';

/** The reasons for rejecting a record. They are also metric labels. */
export const REFUSALS = ['key', 'namespace', 'size', 'invalid', 'quota', 'purged'] as const;
export type Refusal = (typeof REFUSALS)[number];

/** The rules that apply to one key. */
export interface Rule {
  readonly namespace: Namespace;
  readonly suffix: string;
  /** The value's TTL. Absent if it never expires. */
  readonly ttlMs?: number;
}

/** The rules of all namespaces. Keys and values are untrusted. */
export interface Rules {
  /** The format of packs, if there is a namespace for them. */
  readonly packing: Packing | undefined;
  /** Builds a key. @throws BAD_MESSAGE for an unknown namespace or a malformed suffix. */
  key(namespace: string, suffix: string): Uint8Array;
  /** Parses a key. @throws BAD_MESSAGE with `details.refusal` `key` or `namespace`. */
  of(key: Uint8Array): Rule;
  /** Like `of`, but returns undefined for a malformed key or an unknown namespace. */
  find(key: Uint8Array): Rule | undefined;
  /**
   * Validates a value.
   * @throws BAD_MESSAGE with `details.refusal` if it must not be stored.
   */
  check(key: Uint8Array, value: Uint8Array): Rule;
  /**
   * Merges two valid values.
   * @throws BAD_MESSAGE with `details.refusal` `size` if the result is too large.
   */
  merge(rule: Rule, a: Uint8Array, b: Uint8Array): Uint8Array;
  /**
   * Like `merge`, but returns `a` if the result is too large. Use it for values from other hosts.
   */
  join(rule: Rule, a: Uint8Array, b: Uint8Array): Uint8Array;
  /** Whether `held` contains all of `ours`, so that merging the two would return `held`. */
  covers(rule: Rule, held: Uint8Array, ours: Uint8Array): boolean;
}

const NAME = '[a-z][a-z0-9-]{0,15}';
const SUFFIX = '[A-Za-z0-9._~-]{1,128}';
const UCXL_KEY = new RegExp(`^/ucxl/(${NAME})/(${SUFFIX})$`);
const PROBE_KEY = new RegExp(`^/probe/(${SUFFIX})$`);
/** Length of the longest key, rounded up. */
export const MAX_KEY_BYTES = 160;

/** Builds the rules for `namespaces` and for the health check namespace. */
export function createRules(namespaces: readonly Namespace[]): Rules {
  const byName = new Map<string, Namespace>([[PROBE.name, PROBE]]);
  for (const namespace of namespaces) {
    const { name } = namespace;
    if (name === PROBE.name) continue;
    assert(new RegExp(`^${NAME}$`).test(name), `invalid namespace name ${name}`);
    assert(!byName.has(name), `duplicate namespace ${name}`);
    byName.set(name, namespace);
  }
  const of = (key: Uint8Array): Rule => {
    const [name, suffix] = parseKey(key);
    const namespace = byName.get(name);
    if (namespace === undefined)
      throw refused(
        'namespace',
        `this version of bzzz does not support the record namespace ${name}`,
      );
    return { namespace, suffix, ...(namespace === PROBE ? { ttlMs: PROBE_TTL_MS } : {}) };
  };
  const merge = (rule: Rule, a: Uint8Array, b: Uint8Array): Uint8Array => {
    if (equalBytes(a, b)) return a;
    const merged = rule.namespace.merge(rule.suffix, a, b);
    assertSize(rule, merged);
    return merged;
  };
  const join = (rule: Rule, a: Uint8Array, b: Uint8Array): Uint8Array => {
    try {
      return merge(rule, a, b);
    } catch (thrown) {
      if (refusalOf(thrown) !== 'size') throw thrown;
      return a;
    }
  };
  return {
    packing: byName.get(PACKS)?.packing,
    key(namespace, suffix) {
      const key = utf8Bytes(
        namespace === PROBE.name ? `/probe/${suffix}` : `/ucxl/${namespace}/${suffix}`,
      );
      of(key);
      return key;
    },
    of,
    find(key) {
      try {
        return of(key);
      } catch {
        return undefined;
      }
    },
    check(key, value) {
      const rule = of(key);
      assertSize(rule, value);
      try {
        rule.namespace.validate(rule.suffix, value);
      } catch (cause) {
        const why = cause instanceof Error ? cause.message : String(cause);
        throw refused('invalid', `invalid record ${nameOf(rule)}: ${why}`, cause);
      }
      return rule;
    },
    merge,
    join,
    covers: (rule, held, ours) =>
      equalBytes(ours, held) || equalBytes(join(rule, ours, held), held),
  };
}

/** Returns `<namespace>/<suffix>`, which identifies a record in logs, in queues and on disk. */
export const nameOf = (rule: Rule): string => `${rule.namespace.name}/${rule.suffix}`;

/** Creates the error for a key or value that violates the rules. */
export function refused(refusal: Refusal, message: string, cause?: unknown): BzzzError {
  return new BzzzError('BAD_MESSAGE', message, {
    details: { refusal },
    ...(cause === undefined ? {} : { cause }),
  });
}

/** Returns why a record was rejected, or undefined if `thrown` is any other error. */
export function refusalOf(thrown: unknown): Refusal | undefined {
  if (!(thrown instanceof BzzzError)) return undefined;
  return REFUSALS.find((refusal) => refusal === thrown.details.refusal);
}

/** The datastore key under which kad-dht stores the record of `key`. */
export const datastoreKey = (prefix: string, key: Uint8Array): string =>
  `${prefix}/record/${toBase32(key)}`;

function parseKey(key: Uint8Array): readonly [name: string, suffix: string] {
  if (key.length > MAX_KEY_BYTES) throw refused('key', 'record key is too long');
  // Latin-1 maps each byte to one character, so distinct keys give distinct strings.
  const text = Buffer.from(key).toString('latin1');
  const [, name, suffix] = UCXL_KEY.exec(text) ?? [];
  if (name !== undefined && suffix !== undefined && name !== PROBE.name) return [name, suffix];
  const [, probe] = PROBE_KEY.exec(text) ?? [];
  if (probe !== undefined) return [PROBE.name, probe];
  const ours = text.startsWith('/ucxl/') || text.startsWith('/probe/');
  if (!ours && /^\/[^/]+\/./.test(text))
    throw refused('namespace', 'record key is not in a bzzz namespace');
  throw refused('key', 'malformed record key');
}

function assertSize(rule: Rule, value: Uint8Array): void {
  const { maxBytes } = rule.namespace;
  if (value.length <= maxBytes) return;
  const sizes = `${value.length} bytes, limit ${maxBytes}`;
  throw refused('size', `record ${nameOf(rule)} is too large (${sizes})`);
}
