/** Signing requests for random messages. node:crypto verifies the results, and noble those of Taproot. */
import assert from 'node:assert/strict';
import { createPublicKey, type KeyObject, randomBytes, verify } from 'node:crypto';
import { schnorr } from '@noble/curves/secp256k1.js';
import { derivePublicKey } from '../../src/client/wallets/addresses.ts';
import type { KeyView, SignResponse } from '../../src/mpc/api/responses.ts';
import { bodyOf, type ServerAddress } from '../http.ts';
import type { Check, Request } from './contest.ts';

export type Suite = 'ed25519' | 'secp256k1-tr' | 'ecdsa-p256';

type Verifier = (message: Uint8Array, signature: Uint8Array) => boolean;

const INVALID = 'the signature is invalid';

export const newMessage = (): Buffer => randomBytes(32);

export function ed25519Verifier(publicKey: Uint8Array): Verifier {
  const x = Buffer.from(publicKey).toString('base64url');
  const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } });
  return (message, signature) => verify(null, message, key, signature);
}

/** These take the public key as the transit API returns it. */
const VERIFIERS: Readonly<Record<Suite, (text: string) => Verifier>> = {
  ed25519: (text) => ed25519Verifier(Buffer.from(text, 'base64')),
  'secp256k1-tr': (text) => (message, signature) =>
    schnorr.verify(signature, message, Buffer.from(text, 'base64')),
  'ecdsa-p256'(text) {
    const key: KeyObject = createPublicKey(text);
    return (message, signature) => verify('sha256', message, key, signature);
  },
};

export const checkOf =
  (verifier: Verifier, message: Uint8Array, signature: Uint8Array): Check =>
  () =>
    assert(verifier(message, signature), INVALID);

interface TransitResult {
  readonly signature?: string;
  readonly error?: string;
}

/**
 * Signs through the transit API of bzzz or Vault.
 * @param batchItems the length of `batch_input`. Without it, a request has one `input`.
 */
export async function transitSigner(
  api: ServerAddress,
  key: string,
  suite: Suite,
  batchItems?: number,
): Promise<Request> {
  const transit = async <T>(route: string, json?: object): Promise<T> =>
    (await bodyOf<{ data: T }>(api, `/v1/transit/${route}/${key}`, json)).data;
  const { keys } = await transit<{ keys: { 1: { public_key: string } } }>('keys');
  const verifier = VERIFIERS[suite](keys[1].public_key);

  return async () => {
    const messages = Array.from({ length: batchItems ?? 1 }, newMessage);
    const inputs = messages.map((message) => ({ input: message.toString('base64') }));
    const data = await transit<TransitResult & { batch_results?: TransitResult[] }>(
      'sign',
      batchItems === undefined ? inputs[0] : { batch_input: inputs },
    );
    const results = data.batch_results ?? [data];
    return messages.map((message, i) => {
      const { signature, error = 'an item has no signature' } = results[i] ?? {};
      if (signature === undefined) throw new Error(error);
      return checkOf(verifier, message, Buffer.from(signature.replace(/^.*:/, ''), 'base64'));
    });
  };
}

/** Signs with an Ed25519 key and a new path each time, which the transit API cannot express. */
export async function pathSigner(api: ServerAddress, key: string): Promise<Request> {
  const root = await bodyOf<KeyView>(api, `/v1/keys/${key}`);
  let index = 0;
  return async () => {
    const [message, path] = [newMessage(), `m/0/${index++}`];
    const json = { key, path, message: message.toString('hex') };
    const { signature } = await bodyOf<SignResponse>(api, '/v1/sign', json);
    const verifier: Verifier = (...signed) =>
      ed25519Verifier(derivePublicKey('solana', root, path).publicKey)(...signed);
    return [checkOf(verifier, message, Buffer.from(signature, 'hex'))];
  };
}

/** Uses the requests in turn. */
export function roundRobin(requests: readonly Request[]): Request {
  let next = 0;
  return () => requests[next++ % requests.length]!();
}
