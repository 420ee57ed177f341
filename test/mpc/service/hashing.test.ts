/**
 * Tests that each host hashes a message of up to 1 MiB only once, however many components need the
 * hash.
 */
import crypto, { createHash, type Hash } from 'node:crypto';
import { afterEach, expect, it, vi } from 'vitest';
import { forever, keyEverywhere, TestCluster, until } from './cluster.ts';

const SIZE = 1_048_576;

/**
 * Counts the SHA-256 passes over each host's copy of the message. Ignores the suites' own hashing:
 * SHA-512 for the signature and the tagged hashes of the verification cache.
 */
function countHashes(): ReadonlyMap<ArrayBufferLike, number> {
  const counts = new Map<ArrayBufferLike, number>();
  const count = (data: unknown): void => {
    if (data instanceof Uint8Array && data.length === SIZE)
      counts.set(data.buffer, (counts.get(data.buffer) ?? 0) + 1);
  };
  const { hash } = crypto;
  vi.spyOn(crypto, 'hash').mockImplementation((...args) => {
    if (args[0] === 'sha256') count(args[1]);
    return Reflect.apply(hash, crypto, args);
  });
  const begun = new WeakMap<Hash, unknown>();
  const prototype: Hash = Object.getPrototypeOf(createHash('sha256'));
  const { update, digest } = prototype;
  vi.spyOn(prototype, 'update').mockImplementation(function (this: Hash, ...args: unknown[]) {
    if (!begun.has(this)) begun.set(this, args[0]);
    return Reflect.apply(update, this, args);
  });
  vi.spyOn(prototype, 'digest').mockImplementation(function (this: Hash, ...args: unknown[]) {
    const value = Reflect.apply(digest, this, args);
    if (value.length === 32) count(begun.get(this));
    return value;
  });
  return counts;
}

let cluster: TestCluster;
afterEach(async () => {
  vi.restoreAllMocks();
  await cluster.stop();
});

it('hashes a message once on the requester and once on each holder', async () => {
  cluster = await TestCluster.start(3);
  const { party } = cluster.node(0);
  const key = { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 };
  await party.createKey(key, forever());
  await keyEverywhere(cluster);
  const message = new Uint8Array(SIZE).fill(1);
  const counts = countHashes();
  await party.sign({ key: 'release', message, fresh: false }, forever());
  await until('the sessions ended', () =>
    cluster.nodes.every((node) => node.party.runningSessions === 0),
  );
  expect(counts.get(message.buffer)).toBe(1);
  expect([...counts.values()]).toEqual([1, 1, 1]);
});
