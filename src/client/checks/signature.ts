/**
 * Checks the response to a signing request against the request and the confirmed key.
 * @module
 */

import type { KeyId } from '../../base/brands.ts';
import { sha256, toBase32, toHex } from '../../base/bytes.ts';
import { BzzzError, isBadMessage, toBzzzError } from '../../base/errors.ts';
import { parseOptions } from '../../mpc/policy/request-options.ts';
import { examineSignature } from '../../mpc/protocols/sign/signed-request.ts';
import { requestIdOf } from '../../mpc/request-id.ts';
import { wireOptions } from '../../mpc/signing-options.ts';
import { isDecryptionSuite } from '../../threshold/suite-names.ts';
import { messageDigest } from '../../threshold/suites/ecdsa-encoding.ts';
import type { HostChoice } from '../dispatcher.ts';
import type { HostClient, LoginState } from '../host-client.ts';
import { isTransient } from '../retry-policy.ts';
import type { Signature, SignOptions } from '../types.ts';
import { type SigningKey, signingKey } from './signing-key.ts';

export interface SignRequest extends Pick<SignOptions, 'hash' | 'path' | 'fresh'> {
  readonly key: string;
  readonly message: Uint8Array;
}

function isGenuine(
  { link: { clusterId, clusterName } }: LoginState,
  key: SigningKey,
  { message, hash, path }: SignRequest,
  signed: Signature,
): boolean {
  const { suite, purpose } = key;
  if (isDecryptionSuite(suite)) return false;
  const options = parseOptions(key, { hash, path });
  const request = {
    clusterId,
    keyId: key.keyId as KeyId,
    purpose,
    messageHash: sha256(message),
    ...wireOptions(options),
  };
  const signature = Buffer.from(String(signed?.signature), 'hex');
  const { isValid, fields } = examineSignature(key, { ...request, signature }, message);
  if (!isValid) return false;
  const requestId = requestIdOf(request);
  const address =
    signed.address === null
      ? null
      : `ucxl://mpc:sign@${clusterName}:${toBase32(Buffer.from(requestId, 'hex'))}/result`;
  const digest = options.hash && toHex(messageDigest(options.hash, message));
  return Object.entries({
    hash: undefined,
    path: undefined,
    ...fields,
    requestId,
    address,
    digest,
  }).every(([name, value]) => signed[name as keyof Signature] === value);
}

/**
 * @param mayFallBack only warns if too few witnesses are available.
 * @throws BAD_MESSAGE if the signature, its key or its address is false; the errors of `quorumRead`.
 */
async function checkSignature(
  client: HostClient,
  request: SignRequest,
  signed: Signature,
  mayFallBack: boolean,
): Promise<void> {
  const { login } = client;
  if (login === undefined || (await client.witnesses()) === undefined) return;
  // The cached key is outdated if its name has been reused.
  for (const age of [{}, { maxAgeMs: 0 }]) {
    const key = await signingKey(client, login, request.key, { mayFallBack, ...age });
    if (isGenuine(login, key, request, signed)) return;
  }
  throw new BzzzError('BAD_MESSAGE', `a host returned a false signature for key ${request.key}`, {
    why: 'the response does not match the request, or the key that the other hosts report',
    hint: 'name a host that you trust with --endpoint NAME or the `endpoints` option',
  });
}

/**
 * Signs, and tries each host in turn after a false response, unless the request is `fresh`. It ignores
 * `requireQuorum`, with which released programs sign through one reachable host.
 */
export async function checkedSignature(
  client: HostClient,
  request: SignRequest,
  sign: (choice: HostChoice) => Promise<Signature>,
  mayFallBack = true,
): Promise<Signature> {
  const attempt = async (choice: HostChoice): Promise<Signature> => {
    const signed = await sign(choice);
    await checkSignature(client, request, signed, mayFallBack);
    return signed;
  };
  try {
    return await attempt({});
  } catch (first) {
    if (!isBadMessage(first) || request.fresh) throw first;
    for (const { peerId } of client.allHosts()) {
      try {
        const signed = await attempt({ isEligible: (host) => host.peerId === peerId });
        client.warn(`ignored a false signature for key ${request.key}; a host may be compromised`);
        return signed;
      } catch (thrown) {
        if (!isBadMessage(thrown) && !isTransient(toBzzzError(thrown))) throw thrown;
      }
    }
    throw first;
  }
}
