/**
 * Writes host backups, which bzzz still reads but no longer creates. It is for the scenarios that the
 * backups in test/compat do not have.
 */
import { createCipheriv, type KeyObject } from 'node:crypto';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { privateKeyToProtobuf } from '@libp2p/crypto/keys';
import { ACCESS_TABLE, loadReplica } from '../../src/access/replication/store.ts';
import { SUSPENDED_TOKENS } from '../../src/auth/token-store.ts';
import { suspendedRows } from '../../src/backup/access-lists.ts';
import type { BackupHead, BackupItem, BackupShare } from '../../src/backup/contents.ts';
import { rechunk } from '../../src/backup/legacy/chunks.ts';
import { deriveBackupKey, MAGIC } from '../../src/backup/legacy/key.ts';
import { listenerKey } from '../../src/backup/legacy/restore.ts';
import { decode, encode, field } from '../../src/base/codec.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { CA_NAMES_TABLE, CA_TABLE } from '../../src/ca/state/rows.ts';
import { KDF } from '../../src/mpc/keys/kdf.ts';
import { readPassphrase } from '../../src/mpc/keys/keyfile.ts';
import { Keystore, type StoredShare } from '../../src/mpc/keys/keystore.ts';
import { encrypt } from '../../src/mpc/keys/sharefile.ts';
import { RECOVERY_TABLE } from '../../src/mpc/protection/protection.ts';
import { SEALS_TABLE } from '../../src/mpc/redundancy/seal-rows.ts';
import { loadGenesis } from '../../src/storage/cluster.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { readHostKey } from '../../src/storage/host-keys.ts';
import { loadIdentity, peerIdOf } from '../../src/storage/identity.ts';
import { keySource } from '../../src/storage/shares.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemRandom as random } from '../../src/system/system.ts';
import { reveal } from '../../src/threshold/secret.ts';
import { streamOf } from '../../src/ucxl/content.ts';

const TABLES = [
  ...['roster', 'keys', 'stopped', 'changes', 'network'],
  ...[RECOVERY_TABLE, SEALS_TABLE, CA_NAMES_TABLE, CA_TABLE],
];

/** The rows and shares that a backup has of a host's store. */
export async function backupItems(store: KeyValue, keystore: Keystore): Promise<BackupItem[]> {
  const items: BackupItem[] = [];
  const addRows = async (table: string, prefix = ''): Promise<void> => {
    for await (const [key, value] of store.sub(table).entries(prefix))
      items.push({ table, row: [key, new Uint8Array(value)] });
  };
  const addSession = async (sid: string): Promise<void> => {
    await addRows('sessions', `s/${sid}`);
  };
  const addShare = async (
    state: BackupShare['state'],
    id: string,
    read: Promise<StoredShare | undefined>,
  ): Promise<void> => {
    // A backup leaves out a corrupt share.
    const stored = await read.catch((error: { code?: string }) =>
      error.code === 'SHARE_CORRUPT' ? undefined : Promise.reject(error),
    );
    if (stored === undefined) return;
    const { share, epoch, attached } = stored;
    items.push({ share: { state, id, epoch, ...share, attached } });
  };
  // The host's promises, with the sessions that they refer to.
  for (const prefix of ['k/', 'r/']) await addRows('sessions', prefix);
  for await (const [key] of store.sub('sessions').entries('k/')) await addSession(key.slice(2));
  for (const table of TABLES) await addRows(table);
  for (const sid of await keystore.pendingSessions()) {
    await addShare('pending', sid, keystore.pending(sid));
    await addSession(sid);
  }
  for (const id of await keystore.activeKeys()) await addShare('active', id, keystore.share(id));
  for (const id of await keystore.disabledKeys())
    await addShare('active', id, keystore.disabledShare(id));
  return items;
}

/** The rows that a backup has for the TLS key, the tokens and the access list. */
export async function clientItems(
  store: KeyValue,
  { identity, clusterId }: BackupHead,
  listener: { readonly tlsKey: Uint8Array | null; readonly settings: object },
): Promise<BackupItem[]> {
  const value = encrypt(listenerKey(identity), encode(listener), new Uint8Array(), random);
  const items: BackupItem[] = [{ table: 'node', row: ['listener', value] }];
  for (const table of ['tokens', 'decrypt-tokens', SUSPENDED_TOKENS]) {
    for await (const [id, token] of store.sub(table).entries())
      items.push({ table: SUSPENDED_TOKENS, row: [id, new Uint8Array(token)] });
  }
  const { current } = await loadReplica(store.sub(ACCESS_TABLE), clusterId);
  for (const [key, list] of suspendedRows(current ? [current] : []))
    items.push({ table: ACCESS_TABLE, row: [key, new Uint8Array(list)] });
  return items;
}

const revealed = (share: BackupShare) => ({ ...share, signingShare: reveal(share.signingShare) });

function withLength(bytes: Uint8Array, size: number): Buffer {
  const length = Buffer.alloc(size);
  length.writeUIntBE(bytes.length, 0, size);
  return Buffer.concat([length, bytes]);
}

async function encryptChunks(key: KeyObject, aad: Uint8Array, plain: Buffer): Promise<Buffer[]> {
  const chunks: Buffer[] = [];
  for await (const { bytes, last } of rechunk(streamOf(plain), 1_048_576)) {
    const nonce = Buffer.alloc(12, 0).fill(last ? 1 : 0, 11);
    nonce.writeUInt32BE(chunks.length, 7);
    const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(aad);
    chunks.push(Buffer.concat([cipher.update(bytes), cipher.final(), cipher.getAuthTag()]));
  }
  return chunks;
}

/** Returns a backup file in one of the two formats. The passphrase is used exactly as given. */
export async function encryptBackup(
  head: BackupHead,
  items: readonly BackupItem[],
  passphrase: Uint8Array,
  v: 1 | 2 = 2,
): Promise<Uint8Array> {
  const kdf = { ...KDF, salt: new Uint8Array(random.bytes(16)) };
  const key = await deriveBackupKey(passphrase, kdf);
  if (v === 1) {
    const rows = items.filter((item) => 'row' in item);
    const tables = [...Map.groupBy(rows, ({ table }) => table)].map(([name, own]) => ({
      name,
      rows: own.map(({ row }) => row),
    }));
    const shares = items.flatMap((item) => ('share' in item ? revealed(item.share) : []));
    const aad = encode([MAGIC, v, kdf.name, kdf.salt, kdf.memoryKiB, kdf.passes]);
    const body = encrypt(key, encode({ ...head, tables, shares }), aad, random);
    return encode({ v, magic: MAGIC, kdf, body });
  }
  const header = encode({ v, magic: MAGIC, kdf });
  const entries = items.map((item) => ('share' in item ? { share: revealed(item.share) } : item));
  const plain = Buffer.concat([head, ...entries].map((entry) => withLength(encode(entry), 4)));
  const chunks = await encryptChunks(key, header, plain);
  return new Uint8Array(Buffer.concat([withLength(header, 2), ...chunks]));
}

interface Host {
  readonly dataDir: string;
  readonly env?: NodeJS.ProcessEnv;
}

/** Backs up a host from a copy of its database, so its daemon may be running, but must be idle. */
export async function backUp(host: Host, file: string, passphraseFile: string): Promise<void> {
  const paths = dataDirPaths(host.dataDir);
  const source = keySource(paths, host.env?.BZZZ_KEY_PASSPHRASE_FILE, random);
  const [key, genesis] = [await loadIdentity(paths, source), await loadGenesis(paths)];
  if (key === undefined || genesis === undefined) throw new Error(`no host in ${host.dataDir}`);
  using cleanup = new DisposableStack();
  const copy = mkdtempSync(join(tmpdir(), 'bzzz-backup-'));
  cleanup.defer(() => rmSync(copy, { recursive: true }));
  cpSync(paths.db, join(copy, 'db'), { recursive: true });
  const store = await openStore(join(copy, 'db'), 'existing');
  try {
    const { root } = store;
    const [self, { clusterId }] = [peerIdOf(key), genesis];
    const head = {
      createdAtMs: Date.now(),
      self,
      clusterId,
      clusterName: genesis.name,
      boot: decode('boot', field.uint, (await root.sub('node').get('boot')) ?? encode(0), 16),
      identity: new Uint8Array(privateKeyToProtobuf(key)),
      genesis: genesis.bytes,
    };
    const kv = root.sub('shares');
    const keystore = await Keystore.open({ kv, clusterId, self, random, source });
    const tlsKey = (await readHostKey(paths, 'httpKey', source)) ?? null;
    const items = [
      ...(await backupItems(root, keystore)),
      ...(await clientItems(root, head, { tlsKey, settings: {} })),
    ];
    const [passphrase = new Uint8Array()] = await readPassphrase(passphraseFile);
    writeFileSync(file, await encryptBackup(head, items, passphrase), { mode: 0o600 });
  } finally {
    await store.close();
  }
}

/** {@link backUp} as a shell command for root. It copies the service's files, which bzzz owns. */
export const backUpService = (file: string, passphraseFile: string): string => `
  copy=$(mktemp -d); cp -r --preserve=mode /var/lib/bzzz/. $copy
  key=$(find /run/credentials -type f -exec install -m 600 {} $copy/key \\; -printf $copy/key || true)
  ${process.execPath} --input-type=module -e "
    const { backUp } = await import('${import.meta.url}');
    const env = { BZZZ_KEY_PASSPHRASE_FILE: '$key' || undefined };
    await backUp({ dataDir: '$copy', env }, '${file}', '${passphraseFile}');"
  rm -r $copy`;
