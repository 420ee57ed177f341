/**
 * The fields of transit requests. They are decoded as weakly as Vault decodes them: `vault write`
 * sends every value as a string, and client libraries send unset options as null or as "".
 * @module
 */
import { z } from 'zod';
import { decodeField, validate } from '../../base/api-input.ts';
import { BzzzError } from '../../base/errors.ts';

export type Fields = Readonly<Record<string, unknown>>;

const text = z.preprocess((value) => (typeof value === 'number' ? `${value}` : value), z.string());

const integer = <S extends z.ZodType>(schema: S) =>
  z.preprocess(
    (value) =>
      typeof value !== 'object' && /^([+-]?\d+|true)$/.test(`${value}`) ? Number(value) : value,
    schema,
  );

const flag = z.preprocess((value) => {
  if (typeof value === 'number') return value !== 0;
  if (typeof value !== 'string' || !/^([01tf]|true|false)$/i.test(value)) return value;
  return /^[1t]/i.test(value);
}, z.boolean());

const common = {
  /** hvac repeats the key's name from the path. */
  name: text.optional(),
  /** 0 means the latest version. */
  key_version: integer(z.int().min(0)).default(0),
};
const encryption = {
  ...common,
  associated_data: text.default(''),
  /** These select the type of a key that Vault creates on first use, and the RSA padding. */
  type: text.optional(),
  padding_scheme: text.optional(),
  convergent_encryption: flag.pipe(z.literal(false)).optional(),
};
const signing = {
  ...common,
  input: text,
  prehashed: flag.default(false),
  hash_algorithm: z.literal('sha2-256').optional(),
  algorithm: z.literal('sha2-256').optional(),
  marshaling_algorithm: z.literal('asn1').optional(),
  /** These select the RSA padding. cosign sends the first for every type of key. */
  signature_algorithm: text.optional(),
  salt_length: text.optional(),
};

export const BODIES = {
  encrypt: z.object({ ...encryption, plaintext: text }),
  datakey: z.object({ ...encryption, bits: integer(z.literal([128, 256, 512])).default(256) }),
  decrypt: z.object({ ...encryption, ciphertext: text }),
  sign: z.object(signing),
  verify: z.object({ ...signing, signature: text }),
};

/** Only these can be empty without being unset. */
const PAYLOADS = ['plaintext', 'input'];

const isUnset = (name: string, value: unknown): boolean =>
  value === null || value === false || (value === '' && !PAYLOADS.includes(name));

const anyFields = z.looseObject({});

/** Returns the fields that are set. @throws BAD_REQUEST unless the value is an object. */
function setFields(what: string, value: unknown): Fields {
  const fields = Object.entries(validate(what, anyFields, value));
  return Object.fromEntries(fields.filter(([name, one]) => !isUnset(name, one)));
}

/**
 * Vault ignores unknown fields. Here they are refused, because ignoring `context`, `nonce` or a
 * misspelled `associated_data` would silently drop a protection.
 * @throws BAD_REQUEST.
 */
export function parseFields<S extends z.ZodObject>(schema: S, fields: Fields): z.output<S> {
  const unknown = Object.keys(fields).filter((name) => !Object.hasOwn(schema.shape, name));
  if (unknown.length === 0) return validate('body', schema, fields) as z.output<S>;
  // A batch repeats this error for every item, which would multiply a long name.
  const names = unknown.join(', ').slice(0, 200);
  throw new BzzzError('BAD_REQUEST', `invalid body: unknown field ${names}`, {
    why: 'bzzz does not support this field, and ignoring it could drop a protection',
    hint: 'omit the field; to bind a ciphertext to its context, use associated_data',
  });
}

const MAX_BATCH_ITEMS = 32;

const batchFields = z.looseObject({
  batch_input: z.array(z.unknown()).min(1).max(MAX_BATCH_ITEMS).optional(),
  partial_failure_response_code: integer(z.int().min(0).max(599)).default(0),
});

/** A request's body. One without `batch_input` has a single item. */
export interface Items {
  readonly items: readonly Fields[];
  readonly batch?: {
    /** The client's name for each item. */
    readonly references: readonly string[];
    /** The status that the client wants if only some items fail. */
    readonly partialStatus: number | undefined;
  };
}

/** Whether a response with this status can have a body. */
const allowsBody = (status: number): boolean => status >= 200 && ![204, 205, 304].includes(status);

/**
 * Splits a body into its items. Options beside `batch_input` are defaults for every item.
 * @throws BAD_REQUEST.
 */
export function itemsOf(body: unknown, allowsBatch: boolean): Items {
  const fields = setFields('body', body ?? {});
  if (!allowsBatch) return { items: [fields] };
  const {
    batch_input: batch,
    partial_failure_response_code: status,
    reference: _,
    ...single
  } = validate('body', batchFields, fields);
  if (batch === undefined) return { items: [single] };
  const { plaintext: _p, ciphertext: _c, input: _i, signature: _s, ...options } = single;
  const items = batch.map((item) => setFields('batch_input item', item));
  return {
    items: items.map(({ reference: _r, ...item }) => ({ ...options, ...item })),
    batch: {
      references: items.map(({ reference = '' }) => validate('reference', text, reference)),
      partialStatus: allowsBody(status) ? status : undefined,
    },
  };
}

/** Like Vault, ignores line breaks, which the `base64` command inserts. @throws BAD_REQUEST. */
export const fromBase64 = (name: string, value: string): Uint8Array =>
  decodeField(name, value.replaceAll(/[\r\n]/g, ''), 'base64');

/** Decodes a ciphertext or signature, which starts with its key's version. @throws BAD_REQUEST. */
export function fromPrefixed(name: string, value: string): { version: number; bytes: Uint8Array } {
  const [prefix, version] = /^vault:v(\d+):/.exec(value) ?? [];
  if (prefix !== undefined)
    return { version: Number(version), bytes: fromBase64(name, value.slice(prefix.length)) };
  throw new BzzzError('BAD_REQUEST', `invalid ${name}: it must start with vault:vN:`, {
    hint: `pass the ${name} exactly as this API returned it`,
  });
}
