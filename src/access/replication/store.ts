/**
 * The rows of a host's access lists.
 *
 * | key | value |
 * | --- | --- |
 * | `log/POSITION` | a `LogEntry`, so that startup decodes only the last list |
 * | `list/HASH` | a list with its signatures |
 * | `suspension` | a `Suspension` |
 * | `host/PEER` | the last address that a member reported |
 * @module
 */
import { z } from 'zod';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import type { KeyValue, KeyValueOp } from '../../base/ports.ts';
import { decodeSignedList, encodeSignedList } from '../list.ts';
import type { ListHash } from '../types.ts';
import type { LogEntry, Replica, Step } from './replica.ts';
import { type ApiAddress, addressSchema } from './wire.ts';

export const ACCESS_TABLE = 'access';

const ROW_BYTES = 16_384;
const SUSPENSION = 'suspension';

const entrySchema = z.strictObject({
  hash: field.hash(),
  parents: z.array(field.hash()),
  isInstalled: z.boolean(),
  isInherited: z.literal(true).exactOptional(),
});

const suspensionSchema = z.discriminatedUnion('cause', [
  z.strictObject({ cause: z.literal('restore'), peers: z.array(field.peerId).exactOptional() }),
  z.strictObject({ cause: z.literal('invitation'), hash: field.hash(), inviter: field.peerId }),
]);

const put = (key: string, value: Uint8Array): KeyValueOp => ({ type: 'put', key, value });

/** Returns the writes that make a step durable. */
export function rowsOf({ state: { log, suspension }, adopted }: Step): readonly KeyValueOp[] {
  const first = log.length - adopted.length;
  return [
    ...adopted.flatMap((list, i) => [
      put(`log/${String(first + i).padStart(10, '0')}`, encode(log[first + i])),
      put(`list/${list.hash}`, encodeSignedList(list)),
    ]),
    suspension ? put(SUSPENSION, encode(suspension)) : { type: 'del', key: SUSPENSION },
  ];
}

/** @throws STORE_CORRUPT if a list in the log is missing. */
export async function readList(kv: KeyValue, hash: ListHash): Promise<Uint8Array> {
  const bytes = await kv.get(`list/${hash}`);
  if (bytes !== undefined) return bytes;
  throw new BzzzError('STORE_CORRUPT', `access list ${hash} is missing from the database`);
}

/** @throws BAD_MESSAGE or STORE_CORRUPT. Skipping a damaged row could undo a removal. */
export async function loadReplica(
  kv: KeyValue,
  clusterId: ClusterId,
): Promise<Pick<Replica, 'current' | 'log' | 'suspension'>> {
  const log: LogEntry[] = await Array.fromAsync(kv.entries('log/'), ([, row]) =>
    decode('access list entry', entrySchema, row, ROW_BYTES),
  );
  const last = log.at(-1);
  const suspended = await kv.get(SUSPENSION);
  return {
    log,
    current: last && decodeSignedList(await readList(kv, last.hash), clusterId),
    suspension: suspended && decode(SUSPENSION, suspensionSchema, suspended, ROW_BYTES),
  };
}

export async function loadAddresses(kv: KeyValue): Promise<Map<PeerId, ApiAddress>> {
  const addresses = new Map<PeerId, ApiAddress>();
  for await (const [key, row] of kv.entries('host/')) {
    const peer = key.slice('host/'.length) as PeerId;
    addresses.set(peer, decode('API address', addressSchema, row, ROW_BYTES));
  }
  return addresses;
}

export const saveAddress = (kv: KeyValue, peer: PeerId, address: ApiAddress): Promise<void> =>
  kv.put(`host/${peer}`, encode(address));
