/**
 * The subset of Vault's transit API that SOPS, OpenTofu, cosign and Vault's own auto-unseal call
 * (docs/reference/transit-api.md). Each request is translated to an operation of the native API,
 * which supplies its scope, budget and audit event.
 *
 * A path has the form `/v1/transit[/LABEL]/VERB/KEY`. Tools call the part before the verb the mount
 * path, so users choose a ciphertext's label by configuring the mount path.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { z } from 'zod';
import type { Api } from '../../api/api.ts';
import { decodeField, NO_QUERY, validate } from '../../api/core/input.ts';
import type { Operation } from '../../api/core/operation.ts';
import { decrypt, encrypt } from '../../api/operations/decryption.ts';
import { getKeyAsSigner, sign, verifyAsSigner } from '../../api/operations/keys.ts';
import type { Operations } from '../../api/routes.ts';
import { toBase64 } from '../../base/base64.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import { publicPem } from '../../mpc/keys/public-formats.ts';
import { signatureToDer } from '../../mpc/suites/ecdsa-encoding.ts';
import { isEcdsaSuite } from '../../mpc/types.ts';
import { readBody } from './body.ts';
import { apiRequest, type HttpContext, parseJson } from './request.ts';

export const TRANSIT_PATH = '/v1/transit/';

/** Precedes ciphertexts and signatures, and has the key's version. */
const PREFIX = /^vault:v\d+:/;

const versioned = (ciphertext: string, version = 1) => ({
  ciphertext: `vault:v${version}:${ciphertext}`,
  key_version: version,
});

/** A transit request, expressed as a call of the native API. */
export interface TransitCall<Result = unknown> {
  /** The native route. Both APIs draw on its rate limit. */
  readonly name: keyof Operations;
  readonly operation: Operation<Result>;
  readonly params: Readonly<Record<string, string>>;
  /** Converts Vault's request body to the operation's. @throws BAD_REQUEST. */
  toBody?(fields: unknown): object;
  /** Converts the operation's result to the `data` of Vault's response. */
  toData(result: Result): object;
}

/** Infers the type of the result from the operation. */
const call = <Result>(spec: TransitCall<Result>): TransitCall => spec;

/** Like Vault, ignores line breaks, which the `base64` command inserts. @throws BAD_REQUEST. */
const fromBase64 = (name: string, text: string): Uint8Array =>
  decodeField(name, text.replaceAll(/[\r\n]/g, ''), 'base64');

const checkedBase64 = (name: string, text = ''): string => toBase64(fromBase64(name, text));

/** Decodes a ciphertext or signature. @throws BAD_REQUEST. */
function fromPrefixed(name: string, text: string): Uint8Array {
  if (PREFIX.test(text)) return fromBase64(name, text.replace(PREFIX, ''));
  throw new BzzzError('BAD_REQUEST', `invalid ${name}: it must start with vault:vN:`, {
    hint: `pass the ${name} exactly as this API returned it`,
  });
}

/** Accepts each value also as a string, because `vault write` sends only strings. */
const oneOf = (...values: readonly (number | boolean)[]) =>
  z.preprocess(
    (value) => (typeof value === 'object' ? value : String(value)),
    z.enum(values.map(String)),
  );

/** Version 0 means the latest. */
const common = { key_version: z.coerce.number().int().min(0).optional() };
const encryption = { ...common, associated_data: z.string().optional() };
const signing = {
  ...common,
  input: z.string(),
  prehashed: oneOf(true, false).optional(),
  hash_algorithm: z.literal('sha2-256').optional(),
  marshaling_algorithm: z.literal('asn1').optional(),
  /** Selects the RSA padding. cosign sends it for every type of key. */
  signature_algorithm: z.string().optional(),
};

/** Other fields, such as `context`, are refused: ignoring them would drop a protection silently. */
const BODIES = {
  encrypt: z.strictObject({ ...encryption, plaintext: z.string() }),
  datakey: z.strictObject({ ...encryption, bits: oneOf(128, 256, 512).optional() }),
  decrypt: z.strictObject({ ...encryption, ciphertext: z.string() }),
  sign: z.strictObject(signing),
  verify: z.strictObject({ ...signing, signature: z.string() }),
};

const contextOf = (label: string, body: { readonly associated_data?: string | undefined }) => ({
  label,
  associatedData: checkedBase64('associated_data', body.associated_data),
});

const messageOf = ({ input, prehashed }: z.output<typeof BODIES.sign>) => ({
  message: checkedBase64('input', input),
  encoding: 'base64',
  ...(prehashed === 'true' && { hash: 'none' }),
});

const encryptCall = (name: string, label: string): TransitCall =>
  call({
    name: 'POST /v1/keys/:name/encrypt',
    operation: encrypt,
    params: { name },
    toBody(fields) {
      const body = validate('body', BODIES.encrypt, fields);
      return { plaintext: checkedBase64('plaintext', body.plaintext), ...contextOf(label, body) };
    },
    toData: ({ ciphertext, transitVersion }) => versioned(ciphertext, transitVersion),
  });

/** Generates a random key for the client, and encrypts it. */
function dataKeyCall(name: string, label: string): TransitCall {
  let plaintext: string;
  return call({
    name: 'POST /v1/keys/:name/encrypt',
    operation: encrypt,
    params: { name },
    toBody(fields) {
      const body = validate('body', BODIES.datakey, fields);
      plaintext = toBase64(randomBytes(Number(body.bits ?? 256) / 8));
      return { plaintext, ...contextOf(label, body) };
    },
    toData: ({ ciphertext, transitVersion }) => ({
      plaintext,
      ...versioned(ciphertext, transitVersion),
    }),
  });
}

/**
 * The ciphertext selects the key, so the name in the path is ignored. A client that has been
 * configured with a new key can then still decrypt its old data.
 */
const decryptCall = (_name: string, label: string): TransitCall =>
  call({
    name: 'POST /v1/decrypt',
    operation: decrypt,
    params: {},
    toBody(fields) {
      const body = validate('body', BODIES.decrypt, fields);
      const ciphertext = toBase64(fromPrefixed('ciphertext', body.ciphertext));
      return { ciphertext, ...contextOf(label, body) };
    },
    toData: ({ plaintext }) => ({ plaintext }),
  });

const signCall = (name: string): TransitCall =>
  call({
    name: 'POST /v1/sign',
    operation: sign,
    params: { name },
    toBody: (fields) => ({ key: name, ...messageOf(validate('body', BODIES.sign, fields)) }),
    toData({ suite, signature }) {
      const raw = Buffer.from(signature, 'hex');
      const encoded = isEcdsaSuite(suite) ? signatureToDer(raw) : raw;
      return { signature: `vault:v1:${toBase64(encoded)}`, key_version: 1 };
    },
  });

const verifyCall = (name: string): TransitCall =>
  call({
    name: 'POST /v1/keys/:name/verify',
    operation: verifyAsSigner,
    params: { name },
    toBody(fields) {
      const body = validate('body', BODIES.verify, fields);
      return { ...messageOf(body), signature: toHex(fromPrefixed('signature', body.signature)) };
    },
    toData: ({ valid }) => ({ valid }),
  });

/** The suites `ed25519` and `ecdsa-p256` have the same names as Vault's key types. */
function keyData({ name, suite, publicKey }: KeyView): object {
  const bytes = Buffer.from(publicKey, 'hex');
  const version = {
    name: suite === 'ecdsa-p256' ? 'P-256' : suite,
    public_key: isEcdsaSuite(suite) ? publicPem(suite, bytes) : toBase64(bytes),
  };
  return { name, type: suite, latest_version: 1, keys: { 1: version } };
}

const keyCall = (name: string): TransitCall =>
  call({
    name: 'GET /v1/keys/:name',
    operation: getKeyAsSigner,
    params: { name },
    toData: keyData,
  });

const READ = ['GET', 'HEAD'];
const WRITE = ['PUT', 'POST'];
const KEY = /^([^/]+)$/;
const KEY_AND_HASH = /^([^/]+)(?:\/sha2-256)?$/;

/** `rest` matches the path after the verb, and captures the key's name. */
const VERBS = new Map([
  ['encrypt', { methods: WRITE, rest: KEY, translate: encryptCall }],
  ['datakey', { methods: WRITE, rest: /^plaintext\/([^/]+)$/, translate: dataKeyCall }],
  ['decrypt', { methods: WRITE, rest: KEY, translate: decryptCall }],
  ['keys', { methods: READ, rest: KEY, translate: keyCall }],
  ['sign', { methods: WRITE, rest: KEY_AND_HASH, translate: signCall }],
  ['verify', { methods: WRITE, rest: KEY_AND_HASH, translate: verifyCall }],
]);

/**
 * @param path starts with {@link TRANSIT_PATH}.
 * @returns undefined if the route is not supported.
 */
export function transitCall(method: string, path: string): TransitCall | undefined {
  const segments = path.slice(TRANSIT_PATH.length).split('/');
  const at = segments.findIndex((segment) => VERBS.has(segment));
  const verb = VERBS.get(segments[at] ?? '');
  if (verb === undefined || !verb.methods.includes(method)) return undefined;
  const name = verb.rest.exec(segments.slice(at + 1).join('/'))?.[1];
  return name === undefined ? undefined : verb.translate(name, segments.slice(0, at).join('/'));
}

export const unknownTransitRoute = (method: string, path: string): BzzzError =>
  new BzzzError('NOT_FOUND', `unknown transit route ${method} ${path}`, {
    why: 'the supported routes are GET keys/KEY, and PUT encrypt/KEY, datakey/plaintext/KEY, decrypt/KEY, sign/KEY and verify/KEY',
    hint: 'check the path; to create a key, run `bzzz key create`',
  });

export function serveTransit(
  { api, clock }: { readonly api: Api; readonly clock: Clock },
  { name, operation, params, toBody, toData }: TransitCall,
  c: HttpContext,
): Promise<Response> {
  const limit = operation.budget.request;
  const request = {
    ...apiRequest(c, name, operation, clock),
    label: `${c.req.method} ${c.req.path}`,
    params,
    query: {},
    checkSyntax: () => void validate('query', NO_QUERY, c.req.query()),
    // Vault's clients send no content type, and no body or `null` if there are no fields.
    async readBody() {
      const bytes = await readBody(c.env.incoming, limit.bytes);
      const fields = bytes.length === 0 ? null : parseJson(bytes, limit);
      return { value: toBody?.(fields ?? {}) };
    },
    peekBody: async () => undefined,
  };
  return api.invoke(operation, request, async (result) => c.json({ data: toData(result) }));
}
