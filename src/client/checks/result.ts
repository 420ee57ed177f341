/**
 * Verifies the result at an address. The address is a hash of the key's ID, the message's hash and
 * the request's options, and two witnesses confirm the public key. If the signature cannot be verified
 * without the message, two witnesses must vouch for it. A host vouches as the author of the record,
 * or by reporting that it has verified the signature itself. Merely storing a record does not count.
 * @module
 */
import { decodeField } from '../../base/api-input.ts';
import { toHex } from '../../base/bytes.ts';
import { contentPin } from '../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { openResult } from '../../mpc/protocols/sign/machine/result.ts';
import { examineSignature } from '../../mpc/protocols/sign/signed-request.ts';
import { parseResultAddress, type ResultAddress } from '../../ucxl/result-address.ts';
import type { HostClient, LoginState } from '../host-client.ts';
import { checkSameKey, knownKeyId, ownedKeyId } from '../known-names.ts';
import { cachedKey, lookUpKey } from '../pinned-key.ts';
import { mayTrustOne, sharedRefusal, tooFewWitnesses } from '../quorum-read.ts';
import { mostTelling } from '../retry-policy.ts';
import type { Result, Routes } from '../types.ts';

/** Derives every field from the record and the confirmed key. @throws BAD_MESSAGE. */
async function examineRecord(
  client: HostClient,
  login: LoginState,
  { address, cluster, requestId, pin }: ResultAddress,
  bytes: Uint8Array,
  message: Uint8Array | undefined,
): Promise<{ readonly author: string; readonly result: Result }> {
  const { author, record } = openResult(bytes, login.link.clusterId);
  const isSelected = pin === undefined || pin === contentPin(bytes);
  if (record.requestId !== requestId || cluster !== login.link.clusterName || !isSelected)
    throw falseResult(address);
  const { keyId } = record;
  const key = cachedKey(login, keyId) ?? (await lookUpKey(client, login, keyId));
  if (key.keyId !== keyId || key.suite !== record.suite || key.purpose !== record.purpose)
    throw falseResult(address);
  const { isValid, fields } = examineSignature(key, record, message);
  if (isValid === false) throw falseResult(address);
  const proof = { verified: isValid === true, record: toHex(bytes) };
  return { author, result: { address, requestId, key: key.name, keyId, ...fields, ...proof } };
}

/**
 * Returns a proven result. A program takes its `key` for the key that it uses under that name, so
 * a name that is pinned to another key is replaced by the ID.
 * @throws CONFLICT if it is pinned to another owned key; the errors of {@link provenResult}.
 */
export async function verifiedResult(
  ...[client, ...request]: Parameters<typeof provenResult>
): Promise<Result> {
  const result = await provenResult(client, ...request);
  const { key, keyId } = result;
  checkSameKey(key, keyId, ownedKeyId(client.login, key));
  return (knownKeyId(client.login, key) ?? keyId) === keyId ? result : { ...result, key: keyId };
}

/**
 * Asks all witnesses at once, and returns the first result that is proven.
 * @throws NO_QUORUM if a result exists but is unproven; BAD_MESSAGE; the hosts' errors.
 */
async function provenResult(
  client: HostClient,
  address: string,
  read: (host: HostClient) => Promise<Result>,
  signed?: Routes['POST /v1/results/verify']['body'],
): Promise<Result> {
  const { login } = client;
  const hosts = await client.witnesses();
  if (hosts === undefined || login === undefined) return read(client);
  if (hosts.length === 0) throw tooFewWitnesses(login);
  const target = parseResultAddress(address);
  const decided = new AbortController();
  const vouchers = new Map<string, readonly (string | undefined)[]>();
  const claimed: Result[] = [];
  const errors: BzzzError[] = [];
  let proven: Result | undefined;
  const ask = async (host: HostClient): Promise<void> => {
    const response = await read(host.until(decided.signal));
    const bytes = Buffer.from(String(response?.record), 'hex');
    const message = signed && decodeField('message', signed.message, signed.encoding ?? 'hex');
    const asker = client.until(decided.signal);
    const { author, result } = await examineRecord(asker, login, target, bytes, message);
    const ids = [...(vouchers.get(result.signature) ?? []), author];
    if (response.verified === true) {
      ids.push(host.peerId);
      claimed.push(result);
    }
    vouchers.set(result.signature, ids);
    if (!result.verified && hosts.filter(({ peerId }) => ids.includes(peerId)).length < 2) return;
    proven ??= { ...result, verified: true };
    decided.abort();
  };
  await Promise.all(
    hosts.map((host) => ask(host).catch((thrown) => errors.push(toBzzzError(thrown)))),
  );
  if (proven !== undefined) return proven;
  const refusal = errors.find(({ code }) => code === 'INTERRUPTED') ?? sharedRefusal(errors);
  if (refusal !== undefined || vouchers.size === 0) throw refusal ?? mostTelling(errors);
  const [only] = claimed;
  if (only === undefined || vouchers.size > 1 || !mayTrustOne(login)) {
    throw new BzzzError('NO_QUORUM', `cannot confirm the signature at ${target.address}`, {
      why: 'without the message, two hosts of your link must have verified the signature',
      hint: "start the key's other holders, or pass the message to `result` or `bzzz verify`",
    });
  }
  client.warn(`no other host of your link confirms the signature at ${target.address}`);
  return only;
}

const falseResult = (address: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', `a host returned a false result for ${address}`, {
    hint: 'start the other hosts and try again; one host may be compromised',
  });
