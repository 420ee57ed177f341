/**
 * Fixtures for backup tests: the contents of a small node's backup, and helpers to encrypt them.
 */
import { privateKeyToProtobuf } from '@libp2p/crypto/keys';
import type { BackupHead, BackupItem, BackupShare } from '../../src/backup/contents.ts';
import type { FileSource } from '../../src/backup/file-io.ts';
import type { ClusterId, KeyId, SessionId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { peerIdOf } from '../../src/storage/identity.ts';
import { Secret } from '../../src/threshold/secret.ts';
import { encryptBackup } from '../support/backups.ts';
import { testKey } from '../support/world.ts';

export const clusterId = 'ab'.repeat(32) as ClusterId;
export const keyId = '01'.repeat(32) as KeyId;
export const sid = '02'.repeat(32) as SessionId;
/** The value of every share, so that tests can search for it. */
export const canary = new Uint8Array(32).fill(0x5a);
export const identity = await testKey('ann');
export const passphrase = utf8Bytes('five random words are better');

export const share = (state: BackupShare['state'], id: string, epoch: number): BackupItem => ({
  share: {
    state,
    id,
    epoch,
    index: 2,
    signingShare: new Secret(canary.slice()),
    attached: utf8Bytes('a'),
  },
});

export const items = (): BackupItem[] => [
  { table: 'roster', row: ['entry/0000000001', utf8Bytes('first')] },
  { table: 'sessions', row: [`r/${sid}`, utf8Bytes('never')] },
  share('active', keyId, 3),
  share('pending', sid, 0),
];

export const head = (): BackupHead => ({
  createdAtMs: Date.UTC(2026, 0, 1),
  self: peerIdOf(identity),
  clusterId,
  clusterName: 'lab',
  boot: 7,
  identity: new Uint8Array(privateKeyToProtobuf(identity)),
  genesis: utf8Bytes('genesis'),
});

export async function* stream<T>(values: Iterable<T>): AsyncGenerator<T> {
  yield* values;
}

/** Copies a streamed value, whose producer may wipe it as soon as the next one is requested. */
function copyOf(value: unknown): unknown {
  const { share } = value as { readonly share?: BackupShare };
  if (share === undefined) return structuredClone(value);
  return { share: { ...share, signingShare: share.signingShare.copy() } };
}

export async function all<T>(values: AsyncIterable<T>): Promise<T[]> {
  const out: T[] = [];
  for await (const value of values) out.push(copyOf(value) as T);
  return out;
}

/** Encrypts the items into a complete file. */
export const fileOf = (
  values: readonly BackupItem[] = items(),
  {
    words = passphrase,
    version = 1,
  }: { readonly words?: Uint8Array; readonly version?: 1 | 2 } = {},
): Promise<Uint8Array> => encryptBackup(head(), values, words, version);

/** Streams a file in parts whose size is not aligned with any chunk boundary. */
export const sourceOf = (file: Uint8Array, size = 100_003): FileSource =>
  async function* () {
    for (let at = 0; at < file.length; at += size) yield file.subarray(at, at + size);
  };
