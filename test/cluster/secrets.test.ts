/**
 * Shares at rest on real daemons. They are never stored in plaintext. A wrong passphrase, loose
 * file permissions and a tampered share are refused. Fewer disks than the threshold do not reveal
 * the key.
 */
import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ed25519 } from '@noble/curves/ed25519.js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ClusterId, KeyId } from '../../src/base/brands.ts';
import { passphraseFile } from '../../src/mpc/keys/keyfile.ts';
import { openStore } from '../../src/storage/store.ts';
import { reveal } from '../../src/threshold/secret.ts';
import type { KeyShare } from '../../src/threshold/types.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { storedShare } from '../support/stored-share.ts';

interface Key {
  readonly keyId: KeyId;
  readonly publicKey: string;
}

let cluster: Cluster;
let keys: Readonly<Record<'main' | 'all', Key>>;
let keyId: KeyId;
let clusterId: ClusterId;
const passphrase = () => join(cluster.node(2).home, 'passphrase');

beforeAll(async () => {
  cluster = await Cluster.start(3);
  const third = cluster.node(2);
  // A new host can still be given a passphrase, because its store is created at first start.
  await third.kill();
  writeFileSync(passphrase(), 'correct horse battery staple\n', { mode: 0o600 });
  const fresh = await cluster.prepare();
  fresh.setEnv({ BZZZ_KEY_PASSPHRASE_FILE: passphrase() });
  await fresh.start();
  fresh.peerId = (await fresh.json<{ peerId: string }>(['status'])).peerId;
  await cluster.meshed();
  const create = (name: string, threshold: number): Promise<Key> => {
    const requestArgs = ['--suite', 'ed25519', '--threshold', `${threshold}`, '--parties', '3'];
    return cluster.founder.json<Key>(['key', 'create', name, ...requestArgs]);
  };
  keys = { main: await create('main', 2), all: await create('all', 3) };
  keyId = keys.main.keyId;
  const status = await cluster.founder.json<{ clusterId: ClusterId }>(['status']);
  clusterId = status.clusterId;
  await cluster.founder.json(['sign', 'main', '--message', 'canary']);
});
afterAll(() => cluster?.stop());

const holders = (): TestNode[] => [cluster.node(0), cluster.node(1), cluster.node(3)];

const shareOf = (node: TestNode, id = keyId): Promise<KeyShare> =>
  storedShare(
    node,
    clusterId,
    id,
    node === cluster.node(3) ? passphraseFile(passphrase()) : undefined,
  );

/** Interpolates the secret from shares, as an attacker with the disks and passphrases could. */
function interpolated(shares: readonly KeyShare[]): bigint {
  const { Fn } = ed25519.Point;
  return shares.reduce((sum, { index, signingShare }) => {
    const others = shares.filter((other) => other.index !== index).map((other) => other.index);
    const weight = others.reduce(
      (product, other) => Fn.mul(product, Fn.div(BigInt(other), Fn.create(BigInt(other - index)))),
      Fn.ONE,
    );
    return Fn.add(sum, Fn.mul(weight, Fn.fromBytes(reveal(signingShare))));
  }, Fn.ZERO);
}

/** Returns all combinations of `count` elements. */
function choices<T>(all: readonly T[], count: number): readonly (readonly T[])[] {
  if (count === 0) return [[]];
  return all.flatMap((one, i) =>
    choices(all.slice(i + 1), count - 1).map((rest) => [one, ...rest]),
  );
}

/**
 * Returns the encodings in which a secret could be stored: either byte order, raw, hex or base64.
 */
function encodingsOf(secret: Uint8Array): readonly Buffer[] {
  return [secret, Uint8Array.from(secret).reverse()].flatMap((bytes) => {
    const b = Buffer.from(bytes);
    return [b, Buffer.from(b.toString('hex')), Buffer.from(b.toString('base64').slice(0, 42))];
  });
}

function files(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}

describe('shares at rest', () => {
  it('K3: no file of any node, logs included, has a share in plain bytes, hex or base64', async () => {
    await Promise.all(holders().map((node) => node.kill('SIGTERM')));
    const shares = await Promise.all(holders().map((node) => shareOf(node)));
    const all = cluster.nodes.flatMap((node) => files(node.home));
    expect(all.length).toBeGreaterThan(20);
    for (const { signingShare } of shares) {
      const forms = encodingsOf(reveal(signingShare));
      for (const file of all) {
        const content = readFileSync(file);
        for (const form of forms) expect(content.includes(form), file).toBe(false);
      }
    }
    // Positive control: the same search finds the key id.
    const id = Buffer.from(keyId);
    expect(all.some((file) => readFileSync(file).includes(id))).toBe(true);
  });

  it.each([
    ['main', 2],
    ['all', 3],
  ] as const)(
    'K5: %s: the disks of %i holders reveal the key, and fewer do not',
    async (name, t) => {
      const { keyId: id, publicKey } = keys[name];
      const shares = await Promise.all(holders().map((node) => shareOf(node, id)));
      const { BASE, Fn } = ed25519.Point;
      const found = (few: readonly KeyShare[]): boolean =>
        BASE.multiply(interpolated(few)).toHex() === publicKey;
      expect(choices(shares, t).map(found)).toEqual(choices(shares, t).map(() => true));
      expect(choices(shares, t - 1).map(found)).toEqual(choices(shares, t - 1).map(() => false));
      // The full private key is in no file either, because no host ever had it.
      const secret = encodingsOf(Fn.toBytes(interpolated(shares)));
      for (const file of cluster.nodes.flatMap((node) => files(node.home))) {
        const content = readFileSync(file);
        for (const form of secret) expect(content.includes(form), file).toBe(false);
      }
    },
  );

  it('the files of a data directory are private to their owner', () => {
    for (const node of holders()) {
      expect(statSync(node.dataDir).mode & 0o077, node.dataDir).toBe(0);
      for (const name of ['identity.key', 'share.key', 'genesis.cbor']) {
        const file = join(node.dataDir, name);
        if (name === 'share.key' && node === cluster.node(3)) continue;
        expect(statSync(file).mode & 0o077, file).toBe(0);
      }
    }
  });

  /** Starts a daemon that must fail to start, and returns its output. */
  async function refuses(node: TestNode): Promise<string> {
    const ran = await node.cli(['daemon']);
    expect(ran.code).not.toBe(0);
    expect(ran.stderr).toMatch(/^error: .+\nwhy: .+\ntry: .+/m);
    return ran.stderr;
  }

  it('a wrong passphrase is refused, and the right one is accepted', async () => {
    const node = cluster.node(3);
    writeFileSync(passphrase(), 'wrong horse\n', { mode: 0o600 });
    expect(await refuses(node)).toMatch(/WRONG_PASSPHRASE/);
    writeFileSync(passphrase(), 'correct horse battery staple\n', { mode: 0o600 });
    await cluster.founder.start();
    await node.start();
    await cluster.meshed();
    await node.json(['sign', 'main', '--message', 'opened again']);
    await node.kill('SIGTERM');
  });

  it('loose permissions on the identity, key file, passphrase file or directory are refused', async () => {
    const [plain, secret] = [cluster.node(1), cluster.node(3)];
    const loose: [TestNode, string, number, number][] = [
      [plain, join(plain.dataDir, 'identity.key'), 0o644, 0o600],
      [plain, join(plain.dataDir, 'share.key'), 0o640, 0o600],
      [secret, passphrase(), 0o604, 0o600],
      [plain, plain.dataDir, 0o755, 0o700],
    ];
    for (const [node, path, bad, good] of loose) {
      chmodSync(path, bad);
      expect(await refuses(node), path).toMatch(/LOOSE_PERMISSIONS/);
      chmodSync(path, good);
    }
  });

  it('a tampered share is reported as lost, and the node keeps running', async () => {
    const node = cluster.node(1);
    const store = await openStore(join(node.dataDir, 'db'), 'existing');
    const shares = store.root.sub('shares');
    const stored = await shares.get(`a/${keyId}`);
    if (stored === undefined) throw new Error('no stored share');
    const bad = new Uint8Array(stored);
    bad[bad.length - 5] = (bad[bad.length - 5] ?? 0) ^ 1;
    await shares.put(`a/${keyId}`, bad, { sync: true });
    await store.close();
    await node.start();
    await until(
      'connected',
      async () => (await node.json<{ peers: number }>(['status'])).peers > 0,
    );
    expect(await node.json(['key', 'show', 'main'])).toMatchObject({ status: 'lost' });
    expect((await node.json<{ ready: boolean }>(['status'])).ready).toBe(true);
  });
});
