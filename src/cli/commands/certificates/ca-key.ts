/**
 * The threshold key of a certificate authority (CA), managed or not.
 * @module
 */

import { randomBytes } from 'node:crypto';
import { BzzzError } from '../../../base/errors.ts';
import { newSerial } from '../../../ca/x509/serial.ts';
import type { SigningKey } from '../../../formats/types.ts';
import { publicKeyInfo } from '../../../formats/x509-key.ts';
import { checkMeta } from '../../../mpc/api/meta-text.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { requestSignature, signTimeouts } from '../signing/request-signature.ts';

export interface CaKey extends SigningKey {
  readonly suite: 'ed25519' | 'ecdsa-p256';
  readonly name: string;
  /** The key's SubjectPublicKeyInfo. */
  readonly publicKey: Uint8Array;
  readonly client: ControlClient;
  /** client/confirmed-key.ts lists the fields that can be trusted. */
  readonly view: KeyView;
  /** Requests a threshold signature, and verifies it. */
  rawSign(message: Uint8Array): Promise<Uint8Array>;
}

/** @throws NOT_SUPPORTED unless TLS software accepts the key's suite. */
export async function findCaKey(context: Context, key: string, meta?: string): Promise<CaKey> {
  const request = { key, meta: checkMeta(meta) };
  signTimeouts(context);
  const client = await context.client({ waitForStart: true });
  const view = await client.invoke('GET /v1/keys/{name}', { path: { name: key } });
  const { name, suite } = view;
  // The name becomes the default path of the certificate.
  if (String(name).includes('/'))
    throw new BzzzError('BAD_MESSAGE', 'the host sent an invalid key name');
  if (suite !== 'ed25519' && suite !== 'ecdsa-p256') {
    throw new BzzzError('NOT_SUPPORTED', `key ${name} cannot be a certificate authority`, {
      why: `its suite is ${suite}`,
      hint: 'create a key with --suite ecdsa-p256, or with --suite ed25519 if no browser has to accept the certificates',
    });
  }
  const signingKey = { suite, groupKey: Buffer.from(view.publicKey, 'hex') };
  const rawSign = async (body: Uint8Array): Promise<Uint8Array> => {
    const pinned = { ...request, publicKey: view.publicKey };
    const { signature } = await requestSignature(context, client, pinned, body);
    return Buffer.from(signature, 'hex');
  };
  return {
    ...signingKey,
    name,
    publicKey: publicKeyInfo(signingKey),
    client,
    view,
    rawSign,
  };
}

export const randomSerial = (): Uint8Array => newSerial({ bytes: randomBytes });
