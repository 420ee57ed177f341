/**
 * Checks the response to a signing request against the request and the pinned key.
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
import type { PinnedKey } from '../known-names.ts';
import { isTransient } from '../retry-policy.ts';
import type { Signature, SignOptions } from '../types.ts';

export interface SignRequest extends Pick<SignOptions, 'hash' | 'path' | 'fresh'> {
  readonly message: Uint8Array;
}

function isGenuine(
  { link: { clusterId, clusterName } }: LoginState,
  key: PinnedKey,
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
 * Signs, and tries each host in turn after a false response, unless the request is `fresh`.
 * @param key is absent if the user trusts the host.
 * @throws BAD_MESSAGE if the signature, its key or its address is false.
 */
export async function checkedSignature(
  client: HostClient,
  key: PinnedKey | undefined,
  request: SignRequest,
  sign: (choice: HostChoice) => Promise<Signature>,
): Promise<Signature> {
  const { login } = client;
  if (login === undefined || key === undefined) return sign({});
  const attempt = async (choice: HostChoice): Promise<Signature> => {
    const signed = await sign(choice);
    if (isGenuine(login, key, request, signed)) return signed;
    throw new BzzzError('BAD_MESSAGE', `a host returned a false signature for key ${key.name}`, {
      why: 'the response does not match the request, or the key that the other hosts report',
      hint: 'name a host that you trust with --endpoint NAME or the `endpoints` option',
    });
  };
  try {
    return await attempt({});
  } catch (first) {
    if (!isBadMessage(first) || request.fresh) throw first;
    for (const { peerId } of client.allHosts()) {
      try {
        const signed = await attempt({ isEligible: (host) => host.peerId === peerId });
        client.warn(`ignored a false signature for key ${key.name}; a host may be compromised`);
        return signed;
      } catch (thrown) {
        if (!isBadMessage(thrown) && !isTransient(toBzzzError(thrown))) throw thrown;
      }
    }
    throw first;
  }
}
