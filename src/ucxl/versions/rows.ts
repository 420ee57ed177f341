/**
 * The rows in which a host keeps versions.
 *
 * | key | value |
 * | --- | --- |
 * | `f/<n>` | the id and the envelope of the version that arrived as number n |
 * | `i/<id>` | n |
 * | `h/<series id>/<seq>/<id>` | n |
 * | `o/<series id>/<seq>/<id>` | n; only while it is open, and with the highest first |
 * | `a/<project>/<task>/<agent>:<role>/<path>` | the newest version, and the number of open ones |
 * | `r/<request>` | the highest version with that request |
 * | `q/<hash>` | the same by address, and by address and content; only if a request has several |
 * | `t/<hash>` | the highest of some twins, and whether another version was built on one |
 * | `s/<first byte of id>` | number and sum of such ids |
 * | `u/<author>` | bytes of its versions |
 * | `runs` | names of the feed, one for each run of the daemon; see feed-names.ts |
 * | `p/<peer>` | how far its versions were followed |
 * | `pc/<peer>` | the last checkpoint that it signed; see feed-checkpoints.ts |
 * | `pr/<peer>/<life>` | nothing; the peer has proved that this host lost a part of that run |
 * | `total` | number of addresses, and of those with several open versions |
 * @module
 */
import type { PeerId, VersionId } from '../../base/brands.ts';
import { taggedHash, toHex, utf8Bytes } from '../../base/bytes.ts';
import { decode, field } from '../../base/codec.ts';
import type { KeyValue } from '../../base/ports.ts';
import type { Address } from '../address.ts';
import type { Arrived, Rank, Version } from './version.ts';

/** Digits of the largest safe integer, so that numbers sort as text. */
const DIGITS = 16;
export const padded = (n: number): string => `${n}`.padStart(DIGITS, '0');
/** Sorts the highest number first. */
export const falling = (n: number): string => padded(Number.MAX_SAFE_INTEGER - n);
/** Sorts the highest id first: each bit is the other one. */
const mirrored = (id: string): string => {
  const bytes = Buffer.from(id, 'hex');
  for (const [i, byte] of bytes.entries()) bytes[i] = 0xff ^ byte;
  return bytes.toString('hex');
};

export const RUNS_KEY = 'runs';
export const TOTAL_KEY = 'total';

/** What a version says about its content. */
export type Content = Pick<Version, 'pin' | 'type'>;

export const rowKeys = {
  feed: (n: number) => `f/${padded(n)}`,
  id: (id: VersionId | string) => `i/${id}`,
  ofSeq: (sid: string, seq: number) => `h/${sid}/${padded(seq)}/`,
  ranked: (sid: string, { seq, id }: Rank) => `h/${sid}/${padded(seq)}/${id}`,
  openOf: (sid: string) => `o/${sid}/`,
  open: (sid: string, { seq, id }: Rank) => `o/${sid}/${falling(seq)}/${mirrored(id)}`,
  place: ({ agent, role, project, task, path }: Address) =>
    `a/${project}/${task}/${agent}:${role}/${path}`,
  request: (request: string) => `r/${request}`,
  sharedRequest: (request: string, at: string, content?: Content) => {
    const parts = [request, at, ...(content ? [content.pin ?? '', content.type] : [])];
    return `q/${toHex(taggedHash('ucxl/version/request', ...parts.map(utf8Bytes)))}`;
  },
  twins: ({ at, pin, request = '' }: Pick<Version, 'at' | 'pin' | 'request'>) =>
    `t/${toHex(taggedHash('ucxl/version/twins', ...[at, pin ?? '', request].map(utf8Bytes)))}`,
  sum: (byte: string) => `s/${byte}`,
  author: (peer: PeerId) => `u/${peer}`,
  followed: (peer: PeerId) => `p/${peer}`,
  checkpoint: (peer: PeerId) => `pc/${peer}`,
  rollback: (peer: PeerId, life: string) => `pr/${peer}/${life}`,
} as const;

/** The value of a row that has a number alone. @throws BAD_MESSAGE. */
export const readNumber = (row: Uint8Array): number => decode('number', field.uint, row, 16);

/** Bytes by author. @param prefix in front of each author. */
export async function readUsed(kv: KeyValue, prefix: 'b/' | 'u/'): Promise<Map<PeerId, number>> {
  const used = new Map<PeerId, number>();
  for await (const [key, row] of kv.entries(prefix)) {
    used.set(key.slice(prefix.length) as PeerId, readNumber(row));
  }
  return used;
}

const ID_BYTES = 32;

export const encodeArrived = ({ id, envelope }: Arrived): Uint8Array =>
  new Uint8Array(Buffer.concat([Buffer.from(id, 'hex'), envelope]));

export const decodeArrived = (row: Uint8Array): Arrived => ({
  id: toHex(row.subarray(0, ID_BYTES)) as VersionId,
  envelope: row.slice(ID_BYTES),
});
