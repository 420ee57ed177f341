/**
 * Stateless orders. An order's URL contains the whole order, and its tokens and serial number are
 * hashes of it. Anyone can make up an order, so every use checks it again.
 * @module
 */
import { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { taggedHash, taggedHashHex, toHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import type { Env } from '../../base/ports.ts';
import { CLOCK_SKEW_MS, HOUR_MS, type Serial } from '../types.ts';
import { drawForSerial } from '../x509/serial.ts';
import { fromBase64Url, readJson, type SignedRequest, toBase64Url } from './jws.ts';
import { Problem } from './problem.ts';
import { CERTIFICATE_ID } from './renewal-info.ts';

export const MAX_NAMES = 20;
export const ORDER_LIFETIME_MS = HOUR_MS;
const PREFIX_BYTES = 8;

export interface Order {
  /** The order as it appears in URLs. */
  readonly encoded: string;
  /** The certificate's serial number. It covers the key id, and identifies the order. */
  readonly serial: Serial;
  /** In the client's order, because lego names its files after a certificate's first name. */
  readonly names: readonly string[];
  readonly createdAt: number;
  /**
   * The start of the inventory id of the certificate that the order replaces (RFC 9773, section 5),
   * or else random. It is encoded as a part of the salt.
   */
  readonly replacedPrefix: string;
}

/** A lowercase host name or wildcard. Resolvers take a numeric last label for an IPv4 address. */
const isDnsName = (name: string): boolean =>
  name.length <= 253 &&
  !/(?:^|\.)(?:\d+|0x[\da-f]*)$/.test(name) &&
  baseName(name)
    .split('.')
    .every((label) => /^(?!-)[a-z\d-]{1,63}(?<!-)$/.test(label));

export const baseName = (name: string): string => name.replace(/^\*\./, '');

/** The account's thumbprint, the time in seconds, a salt and the names. */
const orderSchema = z.tuple([
  field.text(43),
  field.uint,
  field.bytes(16),
  z
    .array(z.string().refine(isDnsName))
    .min(1)
    .max(MAX_NAMES)
    .refine((names) => new Set(names).size === names.length),
]);

function decodeOrder(encoded: string): z.infer<typeof orderSchema> {
  try {
    return decode('order', orderSchema, fromBase64Url(encoded, 'the order'), 8_192);
  } catch {
    throw new Problem('malformed', 'no such order', { status: 404 });
  }
}

/** The first digit makes the number positive, and gives it exactly 20 bytes. */
const serialOf = (keyId: KeyId, encoded: string): Serial =>
  `4${taggedHashHex('bzzz/acme/serial', keyId, encoded).slice(0, 39)}`;

/** Reads the order from a path of the form `STEP/ORDER/...`. @throws Problem. */
export function orderOf(keyId: KeyId, { path, account }: SignedRequest): Order {
  const [, encoded = ''] = path.split('/');
  const [owner, seconds, salt, names] = decodeOrder(encoded);
  if (owner !== account.thumbprint)
    throw new Problem('unauthorized', 'the order belongs to another account');
  const serial = serialOf(keyId, encoded);
  const replacedPrefix = toHex(salt.subarray(0, PREFIX_BYTES));
  return { encoded, serial, names, createdAt: seconds * 1_000, replacedPrefix };
}

export function checkAge({ createdAt }: Order, wallMs: number): void {
  if (wallMs > createdAt + ORDER_LIFETIME_MS)
    throw new Problem('malformed', 'the order has expired; create a new one', { status: 404 });
  if (createdAt > wallMs + CLOCK_SKEW_MS)
    throw new Problem('malformed', "the order is dated in the future; check the hosts' clocks");
}

export const tokenOf = ({ serial }: Order, name: string): string =>
  toBase64Url(taggedHash('bzzz/acme/token', serial, name));

const newOrderSchema = z.object({
  identifiers: z
    .array(z.unknown())
    .min(1)
    .max(MAX_NAMES, `at most ${MAX_NAMES} names are allowed`)
    .pipe(z.array(z.object({ type: z.string(), value: z.string() }))),
  notBefore: z.string().nullish(),
  notAfter: z.string().nullish(),
  replaces: z.string().regex(CERTIFICATE_ID).optional().catch(undefined),
});

/** @throws Problem. */
export function readNewOrder(request: SignedRequest) {
  const { identifiers, notBefore, notAfter, replaces } = readJson(
    request.payload,
    newOrderSchema,
    'the order',
  );
  if (notBefore || notAfter)
    throw new Problem('malformed', "omit notBefore and notAfter: the CA's rule sets the lifetime");
  const names = identifiers.map(({ type, value }) => {
    if (type !== 'dns') {
      const detail = 'only DNS names are supported; use `bzzz cert issue` for other identifiers';
      throw new Problem('unsupportedIdentifier', detail);
    }
    const name = value.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
    if (isDnsName(name)) return name;
    throw new Problem('rejectedIdentifier', `invalid DNS name "${value}"`);
  });
  return { names: [...new Set(names)], replaces };
}

/** @param replaced the inventory id of the certificate that the order replaces. */
export function newOrder(
  keyId: KeyId,
  request: SignedRequest,
  names: readonly string[],
  replaced: string | undefined,
  { clock, random }: Pick<Env, 'clock' | 'random'>,
): Order {
  const seconds = Math.floor(clock.wallMs() / 1_000);
  const draw = (): string => {
    const salt = random.bytes(16);
    if (replaced !== undefined) salt.set(Buffer.from(replaced, 'hex').subarray(0, PREFIX_BYTES));
    return toBase64Url(encode([request.account.thumbprint, seconds, salt, names]));
  };
  const encoded = drawForSerial(draw, (one) => Buffer.from(serialOf(keyId, one), 'hex'));
  return orderOf(keyId, { ...request, path: `order/${encoded}` });
}
