/**
 * Encodes and validates DAG-CBOR, the format of peer messages, stored rows and signed data.
 * Untrusted bytes must go through `decode` before any other code uses them. It limits their size,
 * accepts only the canonical encoding, and checks the value against a schema.
 * @module
 */
import * as dagCbor from '@ipld/dag-cbor';
import { CID } from 'multiformats/cid';
import { z } from 'zod';
import type { Epoch, PeerId, Term } from './brands.ts';
import { equalBytes, sha256, toBase32 } from './bytes.ts';
import { BzzzError } from './errors.ts';
import { memoize } from './memoize.ts';
import { CID_PREFIX, readPlain, writePlain } from './plain-cbor.ts';

/** Encodes a value deterministically. The value must not contain `undefined`. */
export const encode = (value: unknown): Uint8Array => writePlain(value) ?? dagCbor.encode(value);

/**
 * Decodes and validates untrusted bytes. The result shares no memory with `bytes`, which may be a
 * view into a network buffer.
 * @param name identifies the message in errors.
 * @throws BAD_MESSAGE if the bytes are too long, are not canonical DAG-CBOR, or do not match the
 * schema.
 */
export function decode<T>(
  name: string,
  schema: z.ZodType<T>,
  bytes: Uint8Array,
  maxBytes: number,
): T {
  if (bytes.length > maxBytes) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${name}: size of ${bytes.length} bytes exceeds the limit of ${maxBytes}`,
    );
  }
  const plain = readPlain(bytes);
  return check(name, schema, plain === undefined ? readAny(name, bytes) : plain);
}

/** @throws BAD_MESSAGE if the bytes are not canonical DAG-CBOR. */
function readAny(name: string, bytes: Uint8Array): unknown {
  try {
    const value = dagCbor.decode(bytes);
    // The decoder accepts some non-canonical encodings. Reject them, or one value could have two
    // hashes.
    if (!equalBytes(dagCbor.encode(value), bytes)) throw new Error('encoding is not canonical');
    return value;
  } catch (cause) {
    throw new BzzzError('BAD_MESSAGE', `${name}: invalid DAG-CBOR`, { cause });
  }
}

/**
 * Validates an untrusted value.
 * @throws BAD_MESSAGE with the path of the first invalid field.
 */
export function check<T>(name: string, schema: z.ZodType<T>, value: unknown): T {
  const result = parse(name, schema, value);
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  const path = issue?.path.join('.') ?? '';
  const message = `${name}: ${path === '' ? '' : `${path}: `}${issue?.message}`;
  throw new BzzzError(
    'BAD_MESSAGE',
    message,
    issue?.path.at(-1) === 'must' ? { hint: UPDATE } : {},
  );
}

function parse<T>(name: string, schema: z.ZodType<T>, value: unknown): z.ZodSafeParseResult<T> {
  try {
    return compiledIfBusy(schema).safeParse(value);
  } catch (cause) {
    // `readonly()` freezes its input even if it has the wrong type, which throws for a byte string.
    if (!(cause instanceof TypeError)) throw cause;
    throw new BzzzError('BAD_MESSAGE', `${name}: a field has the wrong type`, { cause });
  }
}

/** Compiling takes memory and the time of a few dozen parses, so rare schemas are not compiled. */
const COMPILE_AFTER_USES = 32;

/** For each schema, the number of its uses, and later its compiled form. */
const usage = new WeakMap<z.ZodType, number | z.ZodType>();

/** A compiled schema is a generated function. It falls back to the original to report errors. */
function compiledIfBusy<T>(schema: z.ZodType<T>): z.ZodType<T> {
  const known = usage.get(schema) ?? 0;
  if (typeof known !== 'number') return known as z.ZodType<T>;
  usage.set(schema, known < COMPILE_AFTER_USES ? known + 1 : z.compile(schema));
  return schema;
}

const UPDATE = 'upgrade bzzz on the host that rejected the message';

const must = z.array(z.string().min(1).max(64)).max(32).exactOptional();

/**
 * A forward-compatible schema for a peer message. Unknown fields are ignored, because the sender
 * may run a newer version. If ignoring a field would change the meaning of the message, the sender
 * lists it in `must`, and hosts that do not know the field reject the message.
 *
 * Use `z.strictObject` instead for data that is hashed again after parsing or that grants rights,
 * because all versions must interpret it identically.
 */
export function wireObject<Shape extends z.core.$ZodLooseShape>(shape: Shape) {
  return z.object({ ...shape, must }).transform((message, context) => {
    const names = (message as { must?: string[] }).must;
    const unknown = names?.find((name) => !Object.hasOwn(shape, name));
    if (unknown !== undefined) {
      const text = `field ${JSON.stringify(unknown)} is not supported by this version of bzzz`;
      context.addIssue({ code: 'custom', path: ['must'], message: text });
    }
    return withoutMust(message);
  });
}

/** Removes `must` after validation, so that callers do not forward it. */
function withoutMust<T extends object>(message: T): Omit<T, 'must'> {
  if ('must' in message) Reflect.deleteProperty(message, 'must');
  return message;
}

/** Returns the binary form of the CID that IPFS computes for a raw block. */
export function contentCidBytes(bytes: Uint8Array): Uint8Array {
  const cid = new Uint8Array(CID_PREFIX.length + 32);
  cid.set(CID_PREFIX);
  cid.set(sha256(bytes), CID_PREFIX.length);
  return cid;
}

export const contentCid = (bytes: Uint8Array): CID => CID.decode(contentCidBytes(bytes));

/** Returns the pin of some content: its CID as text (`bafkrei...`). */
export const contentPin = (bytes: Uint8Array): string => `b${toBase32(contentCidBytes(bytes))}`;

/** Gives a schema's output a branded type. Unlike a transform, this costs nothing at run time. */
const branded = <B extends T, T>(schema: z.ZodType<T, T>): z.ZodType<B, T> =>
  schema as z.ZodType<B, T>;

const hash = z.string().regex(/^[0-9a-f]{64}$/, 'expected 32 bytes in hex');
const uint = z.int().min(0);

/**
 * Schemas for field types that many messages share. Equal fields share one schema object, because
 * each takes several kilobytes.
 */
export const field = {
  /** Exactly `length` bytes. */
  bytes: memoize((length: number) =>
    z
      .instanceof(Uint8Array)
      .refine((b) => b.length === length, { message: `expected ${length} bytes` }),
  ),
  bytesUpTo: memoize((max: number) =>
    z
      .instanceof(Uint8Array)
      .refine((b) => b.length <= max, { message: `expected at most ${max} bytes` }),
  ),
  text: memoize((max: number) => z.string().max(max)),
  /** An Ed25519 peer id in base58. */
  peerId: branded<PeerId, string>(
    z.string().regex(/^12D3KooW[1-9A-HJ-NP-Za-km-z]{44}$/, 'expected an Ed25519 peer ID'),
  ),
  uint,
  epoch: branded<Epoch, number>(uint),
  term: branded<Term, number>(uint),
  /** Lower-case hex of a 32-byte hash, branded by the caller. */
  hash: <B extends string>() => branded<B, string>(hash),
} as const;
