/**
 * Implements `key export --format openpgp`. An OpenPGP key includes a self-signature over its user
 * id, which this file requests from the cluster. Every host makes the same request, and equal
 * requests return the same signature, so all hosts export identical bytes.
 * @module
 */

import { createHash } from 'node:crypto';
import { BzzzError } from '../../../base/errors.ts';
import { quorumRead } from '../../../client/quorum-read.ts';
import { openPgpKey, userIdOf } from '../../../formats/files/openpgp-write.ts';
import type { StatusResponse } from '../../../schemas/schemas.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { requestSignature } from './request-signature.ts';

/**
 * Returns the ASCII-armoured key.
 * @throws NOT_SUPPORTED unless it is an Ed25519 key.
 */
export async function openPgpExport(
  context: Context,
  client: ControlClient,
  name: string,
): Promise<string> {
  const key = await client.invoke('GET /v1/keys/{name}', { path: { name } });
  if (key.suite !== 'ed25519') {
    throw new BzzzError('NOT_SUPPORTED', `cannot export a ${key.suite} key in OpenPGP format`, {
      why: 'OpenPGP export only supports Ed25519 keys',
      hint: 'create a key with --suite ed25519',
    });
  }
  const { cluster } = await quorumRead(
    client,
    async (host) => (await host.invoke('GET /v1/status')) as StatusResponse,
    (status) => status.cluster,
  );
  const publicKey = Buffer.from(key.publicKey, 'hex');
  const { preimage, text } = openPgpKey(publicKey, userIdOf(key.name, cluster));
  const digest = createHash('sha512').update(preimage).digest();
  const { signature } = await requestSignature(
    context,
    client,
    { key: name, publicKey: key.publicKey },
    digest,
    preimage,
  );
  return text(Buffer.from(signature, 'hex'));
}
