/**
 * Finds the signature at a result's address: in memory, on this host's disk, or else in the DHT.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { ResultResponse } from '../../mpc/api/responses.ts';
import type { ResultCache } from '../../mpc/protocols/sign/result-cache.ts';
import type { ResultAddress } from '../../ucxl/result-address.ts';
import type { Records } from './records.ts';

/** @throws BAD_REQUEST if the result is for another message; the errors of the store. */
export async function findResult(
  { localResults, resolver }: Pick<Records, 'localResults' | 'resolver'>,
  results: Pick<ResultCache, 'address' | 'read'>,
  target: ResultAddress,
  message?: Uint8Array,
): Promise<ResultResponse | undefined> {
  const { address, requestId } = target;
  if (address !== results.address(requestId)) return undefined;
  const local = await results.read(target, await localResults.read(address), message);
  if (local?.verified) return local;
  const replicas = await resolver.candidates(address, { fresh: true });
  const records = replicas.map(({ bytes }) => bytes);
  return (await results.read(target, records, message)) ?? local;
}

export const noResult = ({ address }: ResultAddress): BzzzError =>
  new BzzzError('NOT_FOUND', `no signature found at ${address}`, {
    why: 'this cluster has not signed the request, has evicted the result, or cannot reach its replicas',
    hint: 'check the address, or repeat the signing request',
  });
