/**
 * Implements `sign --format jws`, which signs a JSON object of claims as a JSON Web Token (JWT, RFC
 * 7519) in the compact serialization.
 * @module
 */

import { randomBytes } from 'node:crypto';
import { BzzzError } from '../../../base/errors.ts';
import { fileText } from '../../../base/file-text.ts';
import { parseJsonText } from '../../../base/json-text.ts';
import { limitText } from '../../../base/size-text.ts';
import { jwkThumbprint } from '../../../formats/jwks.ts';
import { encodeJws, JWS_ALGORITHMS, objectProblem, parseJws } from '../../../formats/jws.ts';
import { isStandardSuite, type SigningKey } from '../../../formats/types.ts';
import type { SignResponse } from '../../../mpc/api/responses.ts';
import type { Context } from '../../terminal/context.ts';
import { durationMs } from '../../terminal/duration.ts';
import { type MessageOptions, readMessage } from '../../terminal/input.ts';
import { requireSafeOverwrite, writeOutput } from '../../terminal/output-file.ts';
import { visible } from '../../terminal/text.ts';
import { requestSignature, type SignRequest, signTimeouts } from './request-signature.ts';
import {
  checkOptions,
  type FileOptions,
  type FormatKey,
  type PreparedSignature,
} from './sign-options.ts';

interface TokenOptions extends MessageOptions, FileOptions {
  readonly out?: string;
}

/** With base64 and the header, larger claims would exceed what holders parse as a token. */
const MAX_CLAIMS_BYTES = 48_000;
/** As seconds, this is in the year 5138. A larger `exp` was meant as milliseconds. */
const MAX_EXP = 1e11;

const invalidClaims = (why: string, hint: string): BzzzError =>
  new BzzzError('BAD_USAGE', 'invalid claims', { why, hint });

/** Returns the claims that set the token's lifetime, or none if the input has a valid `exp`. */
function lifetimeClaims(
  { exp, iat }: Readonly<Record<string, unknown>>,
  ttl: string | undefined,
): Readonly<Record<string, number>> {
  const now = Math.floor(Date.now() / 1_000);
  if (ttl !== undefined) {
    if (exp !== undefined) throw invalidClaims('exp conflicts with --ttl', 'remove one of them');
    const seconds = Math.ceil(durationMs('--ttl', ttl) / 1_000);
    return { ...(iat === undefined ? { iat: now } : {}), exp: now + seconds };
  }
  const hint = 'set exp to a future Unix time in seconds, or omit it and use --ttl';
  if (exp === undefined) throw invalidClaims('a token must expire', hint);
  if (typeof exp === 'number' && exp > now && exp < MAX_EXP) return {};
  throw invalidClaims('exp is in the past, or is not a number of seconds', hint);
}

/**
 * Returns the payload. The text is edited instead of re-encoded, because `JSON.parse` rounds large
 * numbers. A random `jti` keeps others from guessing the token and looking up its signature.
 */
function payloadOf(input: Uint8Array, { file, ttl }: TokenOptions): string {
  const example = `specify claims such as '{"iss":"lab","sub":"ci"}'`;
  const source = file === undefined || file === '-' ? 'the input' : file;
  const text = fileText(input, `invalid claims: ${source}`);
  const value = parseJsonText(text, `invalid claims: ${source}`, 'BAD_USAGE', example);
  const problem = objectProblem(value, text);
  if (problem !== undefined) throw invalidClaims(`${source} ${problem}`, example);
  const claims = value as Readonly<Record<string, unknown>>;
  const added = {
    ...lifetimeClaims(claims, ttl),
    ...('jti' in claims ? {} : { jti: randomBytes(16).toString('base64url') }),
  };
  const compact = text.replaceAll(/("(?:[^"\\]|\\.)*")|\s+/g, '$1');
  const members = [compact, JSON.stringify(added)].map((object) => object.slice(1, -1));
  const payload = `{${members.filter((part) => part !== '').join(',')}}`;
  if (Buffer.byteLength(payload) <= MAX_CLAIMS_BYTES) return payload;
  throw new BzzzError('TOO_LARGE', `the claims are larger than ${limitText(MAX_CLAIMS_BYTES)}`, {
    hint: 'remove some claims',
  });
}

function signingKeyOf({ name, suite, publicKey }: FormatKey): Required<SigningKey> {
  if (isStandardSuite(suite)) return { suite, groupKey: Buffer.from(publicKey, 'hex') };
  throw new BzzzError('NOT_SUPPORTED', `key ${name} cannot sign tokens`, {
    why: `JWS has no algorithm for ${suite} keys`,
    hint: 'use an ed25519, ecdsa-p256 or ecdsa-secp256k1 key',
  });
}

function headerOf(key: Required<SigningKey>, requested: string | undefined): string {
  const algorithms = JWS_ALGORITHMS[key.suite];
  if (requested !== undefined && !algorithms.includes(requested)) {
    throw new BzzzError('BAD_USAGE', `${key.suite} keys cannot use --alg ${requested}`, {
      hint: `specify ${algorithms.join(' or ')}`,
    });
  }
  return JSON.stringify({ alg: requested ?? algorithms[0], kid: jwkThumbprint(key), typ: 'JWT' });
}

/** Reads and validates the claims. The signed token ends with a newline. */
export async function prepareToken(
  context: Context,
  dash: string | undefined,
  options: TokenOptions,
): Promise<PreparedSignature> {
  const input = await readMessage(options, dash, context.io.stdin);
  const payload = payloadOf(input, options);
  return async (view, sign) => {
    const key = signingKeyOf(view);
    const message = encodeJws(headerOf(key, options.alg), payload);
    if (parseJws({ ...key, message }) === undefined) {
      throw invalidClaims('aud has the wrong type', 'set aud to a string or an array of strings');
    }
    // JWS has no place for the recovery id of secp256k1.
    const signature = Buffer.from(await sign(message)).subarray(0, 64);
    return Buffer.from(`${Buffer.from(message)}.${signature.toString('base64url')}\n`);
  };
}

/** Signs the claims, and prints the token or writes it to `--out`. */
export async function signToken(
  context: Context,
  signer: SignRequest,
  dash: string | undefined,
  options: TokenOptions,
): Promise<void> {
  checkOptions('jws', options);
  signTimeouts(context);
  const out = options.out === '-' ? undefined : options.out;
  if (out !== undefined) {
    await requireSafeOverwrite(context, out, ({ head }) =>
      /^eyJ[\w-]+\./.test(Buffer.from(head).toString()),
    );
  }
  const create = await prepareToken(context, dash, options);
  const client = await context.client({ waitForStart: true });
  // A false public key only gives a signature that nobody accepts.
  const key = await client.viewOfKey(signer.key);
  let response: SignResponse | undefined;
  const line = await create(key, async (message) => {
    response = await requestSignature(
      context,
      client,
      { ...signer, publicKey: key.publicKey },
      message,
    );
    return Buffer.from(response.signature, 'hex');
  });
  const token = line.toString().trimEnd();
  if (out === undefined) {
    return context.result(
      { ...response, format: 'jws', text: token },
      () => `${token}\n`,
      () => [token],
    );
  }
  await writeOutput(context, out, line, { secret: true });
  context.result(
    { ...response, format: 'jws', file: out },
    ({ file }) => `written to ${visible(file)}\n`,
    ({ file }) => [file],
  );
}
