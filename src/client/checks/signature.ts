/**
 * Verifies the response to a signing request in Node.js, for the library, the command line and the
 * agents. With a pinned key, the public key and the result's address must follow from that key.
 * @module
 */

import { createPublicKey, verify } from 'node:crypto';
import type { KeyId } from '../../base/brands.ts';
import { sha256, toBase32 } from '../../base/bytes.ts';
import { isBadMessage, toBzzzError } from '../../base/errors.ts';
import { requestIdOf } from '../../mpc/request-id.ts';
import type { HostChoice } from '../dispatcher.ts';
import type { Host } from '../host.ts';
import type { HostClient, LoginState } from '../host-client.ts';
import type { PinnedKey } from '../known-names.ts';
import { isTransient } from '../retry-policy.ts';
import {
  answersRequest,
  falseSignature,
  type SignRequest,
  type Verifier,
} from '../signed-response.ts';
import type { Signature } from '../types.ts';

/** The default suite needs no curve library, whose loading would double the time of `bzzz sign`. */
const ED25519: Verifier = {
  digest: (_, message) => sha256(message),
  verify({ publicKey, message, signature }) {
    if (publicKey.length !== 32) return false;
    const x = Buffer.from(publicKey).toString('base64url');
    const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x } });
    return verify(null, message, key, signature);
  },
};

/** A program that runs for long calls this early, because an upgrade may delete the files. */
export const loadSuites = () => import('./all-suites.ts');

async function isFromKey(
  { link: { clusterId, clusterName } }: LoginState,
  key: PinnedKey,
  { message, hash, path, publicKey = key.publicKey }: SignRequest,
  signed: Signature,
): Promise<boolean> {
  if (signed.suite !== key.suite || publicKey.toLowerCase() !== key.publicKey) return false;
  const request = {
    clusterId,
    keyId: key.keyId as KeyId,
    purpose: key.purpose,
    messageHash: sha256(message),
  };
  const needsCurves = key.suite !== 'ed25519' || hash !== undefined || path !== undefined;
  const expected = needsCurves
    ? (await loadSuites()).expectedFields(key, request, { hash, path })
    : { publicKey: key.publicKey, requestId: requestIdOf(request) };
  const name = toBase32(Buffer.from(expected.requestId, 'hex'));
  return (
    signed.publicKey === expected.publicKey &&
    signed.requestId === expected.requestId &&
    [null, `ucxl://mpc:sign@${clusterName}:${name}/result`].includes(signed.address)
  );
}

/**
 * Signs, and tries each host in turn after a false response, unless the request is `fresh`.
 * @param key its name if the user trusts the host, which then also vouches for the public key.
 * @param sign gets a host after a false response. Its client and the choice select the same host.
 * @throws BAD_MESSAGE if the signature, its key or its address is false.
 */
export async function checkedSignature(
  client: HostClient,
  key: PinnedKey | string,
  request: SignRequest,
  sign: (choice: HostChoice, host: HostClient) => Promise<Signature>,
): Promise<Signature> {
  const { login } = client;
  const name = typeof key === 'string' ? key : key.name;
  const attempt = async (choice: HostChoice, host: HostClient): Promise<Signature> => {
    const signed: Signature = Object(await sign(choice, host));
    const verifier = signed.suite === 'ed25519' ? ED25519 : (await loadSuites()).ALL_SUITES;
    const isGenuine =
      answersRequest(request, signed, verifier) &&
      (typeof key === 'string' || (login && (await isFromKey(login, key, request, signed))));
    if (isGenuine) return signed;
    throw falseSignature(name);
  };
  try {
    return await attempt({}, client);
  } catch (first) {
    const hosts = client.allHosts();
    if (!isBadMessage(first) || request.fresh || hosts.length < 2) throw first;
    for (const host of hosts) {
      const isEligible = (one: Host): boolean =>
        host.peerId === undefined ? one.name === host.name : one.peerId === host.peerId;
      try {
        const signed = await attempt({ isEligible }, host);
        client.warn(`ignored a false signature for key ${name}; a host may be compromised`);
        return signed;
      } catch (thrown) {
        if (!isBadMessage(thrown) && !isTransient(toBzzzError(thrown))) throw thrown;
      }
    }
    throw first;
  }
}
