/**
 * Writes keys and files directly into the stores of stopped hosts, which is much faster than
 * creating them through the daemons. Every host gets a share of each key and a replica of each file.
 */
import { randomBytes } from 'node:crypto';
import { entryName, type FileEntry, type FileItem } from '../src/backup/snapshot/files.ts';
import { importFiles } from '../src/backup/snapshot/files-import.ts';
import type { ClusterId, KeyId } from '../src/base/brands.ts';
import { compareText } from '../src/base/bytes.ts';
import { contentPin, encode } from '../src/base/codec.ts';
import { createSigner } from '../src/base/envelope.ts';
import { assert } from '../src/base/errors.ts';
import { LIMITS } from '../src/base/limits.ts';
import type { Signer } from '../src/base/ports.ts';
import { signStatement } from '../src/dht/blocks/keep-statement.ts';
import { encodeBlockList } from '../src/dht/blocks/list.ts';
import { Keystore } from '../src/mpc/keys/keystore.ts';
import { prepareDataDir } from '../src/storage/datadir.ts';
import { loadIdentity } from '../src/storage/identity.ts';
import { keySource } from '../src/storage/shares.ts';
import { openStore } from '../src/storage/store.ts';
import { systemRandom as random } from '../src/system/system.ts';
import { encodedEd25519 } from '../src/threshold/groups/encoded-sodium.ts';
import { sodiumField } from '../src/threshold/groups/sodium-field.ts';
import { Secret } from '../src/threshold/secret.ts';
import { addressOfPath } from '../src/ucxl/file-paths.ts';
import { signVersion } from '../src/ucxl/versions/store/version.ts';
import type { Cluster } from '../test/support/cluster.ts';
import { type Dealt, keyRow, manyCertificates } from '../test/support/many-keys.ts';
import { quietLogger } from '../test/support/world.ts';

/** Shamir sharing of a new Ed25519 key with a threshold of 2, by a trusted dealer. */
function dealKey(parties: number): Dealt {
  const { multiplyBase } = encodedEd25519;
  const secret = sodiumField.reduce(random.bytes(64));
  const slope = sodiumField.reduce(random.bytes(64));
  const scalars: Uint8Array[] = [];
  while (scalars.length < parties) scalars.push(sodiumField.add(scalars.at(-1) ?? secret, slope));
  const groupKey = multiplyBase(secret);
  const commitments = [groupKey, multiplyBase(slope)];
  return {
    outcome: { groupKey, commitments, verifyingShares: scalars.map(multiplyBase) },
    shares: scalars.map((scalar, i) => ({ index: i + 1, signingShare: new Secret(scalar) })),
  };
}

/**
 * Yields the same files on every call: copies of `content`, with the file's number in each block to
 * prevent deduplication. The hosts take turns as the author, because each has a quota.
 */
async function* fileEntries(
  clusterId: ClusterId,
  signers: readonly Signer[],
  { count, content, timeMs }: { count: number; content: Uint8Array; timeMs: number },
): AsyncGenerator<FileEntry> {
  const size = content.length;
  const isLarge = size > LIMITS.contentBytes;
  let entries = 0;
  for (let n = 0; n < count; n++) {
    const signer = signers[n % signers.length];
    assert(signer !== undefined, 'the cluster has a host');
    const copy = Buffer.from(content);
    const chunks: string[] = [];
    for (let offset = 0; offset < size; offset += LIMITS.chunkBytes) {
      const block = copy.subarray(offset, offset + LIMITS.chunkBytes);
      block.writeUInt32BE(n);
      chunks.push(contentPin(block));
      if (isLarge) yield { name: entryName(entries++, 'block'), bytes: block };
    }
    const bytes = isLarge ? encodeBlockList({ size, chunks }) : copy;
    const [pin, by] = [contentPin(bytes), signer.peerId];
    const keep = signStatement(clusterId, signer, { root: pin, keep: true, at: timeMs });
    const at = addressOfPath(`bench/${n}`);
    const body = { at, seq: 1, parents: [], timeMs, pin, size, type: 'application/octet-stream' };
    const items: FileItem[] = [
      isLarge ? { t: 'large', bytes, by, statements: [keep.bytes] } : { t: 'small', bytes, by },
      { t: 'version', bytes: signVersion(signer, clusterId, body).envelope },
    ];
    yield { name: entryName(entries++, 'pack'), bytes: encode(items) };
  }
}

export async function fillStores(
  { nodes }: Cluster,
  clusterId: ClusterId,
  sizes: Record<'keys' | 'files' | 'fileBytes', number>,
): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const hosts = [];
  for (const node of nodes.toSorted((a, b) => compareText(a.peerId, b.peerId))) {
    const paths = await prepareDataDir(node.dataDir);
    const identity = await loadIdentity(paths);
    assert(identity !== undefined, 'the host has an identity');
    const signer = createSigner(identity);
    const store = await openStore(paths.db, 'existing', { isBulkLoad: true });
    const { root } = cleanup.adopt(store, () => store.close());
    const source = keySource(paths, undefined, random);
    const deps = { kv: root.sub('shares'), clusterId, self: signer.peerId, random, source };
    hosts.push({ signer, root, files: store.blockFiles, keystore: await Keystore.open(deps) });
  }
  const signers = hosts.map(({ signer }) => signer);
  const now = Date.now();
  const keys = Array.from({ length: sizes.keys }, () => dealKey(hosts.length)).flatMap(
    ({ outcome, shares }) =>
      [...manyCertificates(1, clusterId, signers, random, { outcome })].map((key) => ({
        ...key,
        shares,
      })),
  );
  for (const [i, { root, keystore }] of hosts.entries()) {
    const writes = keys.map(async ({ keyId, certificate, shares }) => {
      const share = shares[i];
      assert(share !== undefined, 'each host has a share');
      await root.sub('keys').put(...keyRow(certificate, clusterId, now));
      const stored = { share, epoch: 0, attached: new Uint8Array() };
      await keystore.restore(keyId as KeyId, stored, () => true);
    });
    await Promise.all(writes);
  }
  const content = randomBytes(sizes.fileBytes);
  for (const { signer, root, files } of hosts) {
    const entries = fileEntries(clusterId, signers, { count: sizes.files, content, timeMs: now });
    const deps = { view: { clusterId }, self: signer.peerId, random, log: quietLogger, files };
    await importFiles(root, entries, deps);
  }
}
