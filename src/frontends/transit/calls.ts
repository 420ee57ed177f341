/**
 * Translates each verb of the transit engine to a call of the backend, and its result to Vault's format.
 * @module
 */
import { randomBytes } from 'node:crypto';
import type { z } from 'zod';
import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { publicPem } from '../../mpc/keys/public-formats.ts';
import { isDecryptionSuite, isEcdsaSuite } from '../../threshold/suite-names.ts';
import { signatureToDer } from '../../threshold/suites/ecdsa-encoding.ts';
import { SHARED_TRANSIT_VERSION } from '../legacy.ts';
import type { CallName, Results } from './backend.ts';
import { BODIES, type Fields, fromBase64, fromPrefixed, parseFields } from './fields.ts';

/** What is known about a request before its body is read. */
interface CallContext {
  readonly key: string;
  readonly label: string;
}

/** One request, or one item of a batch. */
interface Translation<Result> {
  readonly body?: object;
  /** Converts the operation's result to the `data` of Vault's response. */
  toData(result: Result): object;
}

export interface Verb<Name extends CallName = CallName> {
  readonly call: Name;
  /** @throws BAD_REQUEST. */
  translate(fields: Fields, context: CallContext): Translation<Results[Name]>;
  /** Present if the verb accepts `batch_input`. */
  readonly batch?: {
    /** Whether a failed item changes the status of the response. */
    readonly setsStatus: boolean;
    /** The fields that a failed item has besides `error` and `reference`. */
    readonly failed?: object;
  };
}

/** Infers the type of the result from the call. */
const verb = <Name extends CallName>(spec: Verb<Name>): Verb => spec;

const checkedBase64 = (name: string, text: string): string => fromBase64(name, text).toBase64();

/**
 * Returns the version to report.
 * @throws BAD_REQUEST.
 */
function chooseVersion(requested: number, latest = 1): number {
  if ([0, SHARED_TRANSIT_VERSION, latest].includes(requested)) return requested || latest;
  throw new BzzzError('BAD_REQUEST', `invalid key_version ${requested}`, {
    why: `the key has version ${latest}`,
    hint: 'omit key_version',
  });
}

function ciphertextData(
  { ciphertext, transitVersion }: Results['encrypt'],
  requested: number,
): object {
  const version = chooseVersion(requested, transitVersion);
  return { ciphertext: `vault:v${version}:${ciphertext}`, key_version: version };
}

const bindingOf = (body: { readonly associated_data: string }, { label }: CallContext) => ({
  label,
  associatedData: checkedBase64('associated_data', body.associated_data),
});

/** The version in a ciphertext's prefix is ignored, because a key has only one version. */
const decryptionOf = (body: z.output<typeof BODIES.decrypt>, context: CallContext) => ({
  key: context.key,
  ciphertext: fromPrefixed('ciphertext', body.ciphertext).bytes.toBase64(),
  ...bindingOf(body, context),
});

function messageOf({ input, prehashed, key_version }: z.output<typeof BODIES.sign>) {
  chooseVersion(key_version);
  const message = checkedBase64('input', input);
  return { message, encoding: 'base64', ...(prehashed && { hash: 'none' }) };
}

export const ENCRYPT = verb({
  call: 'encrypt',
  batch: { setsStatus: true },
  translate(fields, context) {
    const body = parseFields(BODIES.encrypt, fields);
    return {
      body: { plaintext: checkedBase64('plaintext', body.plaintext), ...bindingOf(body, context) },
      toData: (result) => ciphertextData(result, body.key_version),
    };
  },
});

/** Generates a random key for the client, and encrypts it. */
export const dataKey = (form: 'plaintext' | 'wrapped'): Verb =>
  verb({
    call: 'encrypt',
    translate(fields, context) {
      const body = parseFields(BODIES.datakey, fields);
      const plaintext = randomBytes(body.bits / 8).toBase64();
      return {
        body: { plaintext, ...bindingOf(body, context) },
        toData: (result) => ({
          ...(form === 'plaintext' && { plaintext }),
          ...ciphertextData(result, body.key_version),
        }),
      };
    },
  });

export const DECRYPT = verb({
  call: 'decrypt',
  batch: { setsStatus: true, failed: { plaintext: '' } },
  translate: (fields, context) => ({
    body: decryptionOf(parseFields(BODIES.decrypt, fields), context),
    toData: ({ plaintext }) => ({ plaintext }),
  }),
});

export const REWRAP = verb({
  call: 'rewrap',
  batch: { setsStatus: false },
  translate(fields, context) {
    const body = parseFields(BODIES.decrypt, fields);
    return {
      body: decryptionOf(body, context),
      toData: ({ encrypted }) => ciphertextData(encrypted, body.key_version),
    };
  },
});

/** Signing keys always have version 1. */
export const signWith = (key: string): Verb =>
  verb({
    call: 'sign',
    batch: { setsStatus: false, failed: { key_version: 0 } },
    translate: (fields) => ({
      body: { key, ...messageOf(parseFields(BODIES.sign, fields)) },
      toData({ suite, signature }) {
        const raw = Buffer.from(signature, 'hex');
        const encoded = isEcdsaSuite(suite) ? signatureToDer(raw) : raw;
        return { signature: `vault:v1:${encoded.toBase64()}`, key_version: 1 };
      },
    }),
  });

export const VERIFY = verb({
  call: 'verify',
  batch: { setsStatus: false, failed: { valid: false } },
  translate(fields) {
    const body = parseFields(BODIES.verify, fields);
    const { version, bytes } = fromPrefixed('signature', body.signature);
    chooseVersion(version);
    return {
      body: { ...messageOf(body), signature: toHex(bytes) },
      toData: ({ valid }) => ({ valid }),
    };
  },
});

/** The suites `ed25519` and `ecdsa-p256` have the same names as Vault's key types. */
function keyData(key: Results['readKey']): object {
  const { name, suite, transitVersion: latest = 1 } = key;
  const bytes = Buffer.from(key.publicKey, 'hex');
  const publicKey = isEcdsaSuite(suite) ? publicPem(suite, bytes) : bytes.toBase64();
  // Only the hosts that took part know when the key was created.
  const created = new Date(key.createdAt ?? 0);
  const encrypts = suite === 'tdh2';
  // Vault describes the version of an encryption key by a timestamp.
  const version = encrypts
    ? Math.floor(created.getTime() / 1_000)
    : {
        name: suite === 'ecdsa-p256' ? 'P-256' : suite,
        public_key: publicKey,
        creation_time: created.toISOString(),
        certificate_chain: '',
        hybrid_public_key: '',
      };
  return {
    name,
    type: suite,
    latest_version: latest,
    keys: { [SHARED_TRANSIT_VERSION]: version, [latest]: version },
    ...(encrypts && { public_key: publicKey }),
    min_available_version: 0,
    min_decryption_version: 1,
    min_encryption_version: 0,
    supports_encryption: encrypts,
    supports_decryption: encrypts,
    supports_signing: !isDecryptionSuite(suite),
    supports_derivation: false,
    derived: false,
    imported_key: key.imported,
    exportable: false,
    allow_plaintext_backup: false,
    deletion_allowed: false,
    auto_rotate_period: 0,
  };
}

export const READ_KEY = verb({
  call: 'readKey',
  translate: () => ({ toData: keyData }),
});
