/** Counts the bytes that are hashed, and checks that fewer hashes miss no corruption. */
import { createCipheriv, Hash } from 'node:crypto';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import * as bytes from '../../src/base/bytes.ts';
import { nativeSodium } from '../../src/base/native-sodium.ts';
import { storageProof } from '../../src/dht/blocks/storage-proof.ts';
import { type BlockNode, blockCluster, digest, drain, MIB } from './blocks-support.ts';
import { stopAll } from './support.ts';

const SIZE = 2 * MIB;
const cipher = () => createCipheriv('chacha20-poly1305', Buffer.alloc(32), Buffer.alloc(12));
const contentOf = (seed: number): Buffer => cipher().update(Buffer.alloc(SIZE, seed));

/** Returns how often the work hashes `SIZE` bytes, on all nodes together. */
async function passesOf(work: () => Promise<unknown>) {
  const hashed = { sha256: 0, poly1305: 0 };
  const spies = (
    [
      ['sha256', bytes, 'sha256'],
      ['sha256', Hash.prototype, 'update'],
      ['poly1305', Object.getPrototypeOf(cipher()), 'setAAD'],
    ] as const
  ).map(([name, prototype, method]) => {
    const original = prototype[method];
    return vi.spyOn(prototype, method).mockImplementation(function (this: unknown, ...args) {
      hashed[name] += Buffer.byteLength(args[0] as Uint8Array);
      return original.apply(this, args);
    });
  });
  await work();
  for (const spy of spies) spy.mockRestore();
  const passes = (count: number) => Number((count / SIZE).toFixed(1));
  return { sha256: passes(hashed.sha256), poly1305: passes(hashed.poly1305) };
}

let nodes: readonly BlockNode[];
beforeAll(async () => {
  nodes = await blockCluster(3);
});
afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await stopAll();
});

async function store(content: Uint8Array) {
  const added = await nodes[0]!.blocks.add([content]);
  expect((await nodes[0]!.blocks.ensure(added.root)).holders).toHaveLength(3);
  return added;
}

it('computes SHA-256 once on each host that stores a file', async () => {
  // Poly1305: each host writes, reads back and proves, and the writer reads for two holders.
  expect(await passesOf(() => store(contentOf(1)))).toEqual({ sha256: 3, poly1305: 11 });
});

it('computes SHA-256 for a read only once after a restart', async () => {
  const { list } = await store(contentOf(2));
  const read = () => passesOf(() => Array.fromAsync(nodes[1]!.blocks.read(list)));
  expect(await read()).toEqual({ sha256: 0, poly1305: 1 });
  await nodes[1]!.restart();
  expect(await read()).toEqual({ sha256: 1, poly1305: 1 });
  expect(await read()).toEqual({ sha256: 0, poly1305: 1 });
});

it('fetches a repeated block only once for a reader that remembers it', async () => {
  const { list } = await nodes[0]!.blocks.add([new Uint8Array(SIZE)]);
  const seen: string[] = [];
  for await (const { cid } of nodes[1]!.blocks.readBlocks(list, undefined, (one) =>
    seen.includes(one),
  ))
    seen.push(cid);
  expect(seen).toHaveLength(1);
});

it.each([false, true])('notices and repairs a flipped bit (restarted: %s)', async (isRestarted) => {
  const content = contentOf(3);
  const { root, list } = await store(content);
  const node = nodes[2]!;
  if (isRestarted) await node.restart();
  const { read } = node.level.blockFiles;
  const spy = vi
    .spyOn(node.level.blockFiles, 'read')
    .mockImplementationOnce(async (id, at, into) => {
      const isRead = await read(id, at, into);
      into[into.length - 1]! ^= 1;
      return isRead;
    });
  onTestFinished(() => spy.mockRestore());
  expect(await drain(node.blocks.read(list))).toEqual({ size: SIZE, hash: digest(content) });
  expect(node.blocks.status()).toMatchObject({ damaged: 1, incomplete: 1 });
  await node.blocks.ensure(root);
  expect(node.blocks.status().incomplete).toBe(0);
});

it('proves storage with the Poly1305 tag of all blocks', async () => {
  const nonce = new Uint8Array(16).fill(9);
  const list = { size: 11, chunks: ['first', 'second'] };
  const key = Buffer.from(digest(nonce), 'hex');
  const [tag, empty, content] = [new Uint8Array(16), new Uint8Array(), Buffer.from('firstsecond')];
  const sodium = nativeSodium().addon!;
  sodium.crypto_aead_chacha20poly1305_ietf_encrypt(
    tag,
    empty,
    content,
    null,
    new Uint8Array(12),
    key,
  );
  const proof = await storageProof(nonce, list, async (cid) => Buffer.from(cid));
  expect(proof).toEqual(tag);
});
