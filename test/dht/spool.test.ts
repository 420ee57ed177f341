/** The spool for large messages that are being signed: access control, capacity and cleanup. */
import { existsSync, readdirSync } from 'node:fs';
import { mkdtemp, mkdtempDisposable, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { toBzzzError } from '../../src/base/errors.ts';
import { decodeMessageList } from '../../src/dht/blocks/list.ts';
import { Spool } from '../../src/dht/blocks/spool.ts';
import { blockFiles } from '../../src/storage/block-files.ts';
import { spoolFiles } from '../../src/storage/spool-file.ts';
import {
  type BlockNode,
  blockCluster,
  digest,
  drain,
  inParts,
  MIB,
  randomContent,
} from './blocks-support.ts';

const message = randomContent('a message', 3 * MIB + 5);
const anybody = (): boolean => true;
const nothing = (): void => {};
const signal = new AbortController().signal;
const codeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'none',
    (thrown) => toBzzzError(thrown).code,
  );

describe('spooled messages', () => {
  let nodes: readonly BlockNode[];
  const node = (i: number): BlockNode => nodes[i]!;
  beforeAll(async () => {
    nodes = await blockCluster(3);
  });
  afterAll(() => Promise.all(nodes.map((one) => one.stop())));
  const spool = (i: number): Spool => node(i).spool;

  it('are transferred intact, chunk by chunk, from a host that has them', async () => {
    const own = await spool(0).add(inParts(message), anybody, nothing);
    const taken: Uint8Array[] = [];
    const take = (part: Uint8Array): void => void taken.push(part.slice());
    const there = await spool(1).fetch(own.list, [node(0).id], anybody, take, signal);
    expect(digest(Buffer.concat(taken))).toBe(digest(message));
    expect(await drain(there.read())).toEqual({ size: message.length, hash: digest(message) });
    await own.release();
    // The first host has released the message, so the third gets it from the second.
    const from = [node(0).id, node(1).id];
    const third = await spool(2).fetch(own.list, from, anybody, nothing, signal);
    expect((await drain(third.read())).hash).toBe(digest(message));
    await Promise.all([there.release(), third.release()]);
    expect(nodes.map((one) => one.spool.usedBytes)).toEqual([0, 0, 0]);
  });

  it('are served only to the permitted members', async () => {
    const own = await spool(0).add(inParts(message), (peer) => peer === node(1).id, nothing);
    const ask = (i: number) => spool(i).fetch(own.list, [node(0).id], anybody, nothing, signal);
    expect(await codeOf(ask(2))).toBe('NOT_FOUND');
    await (await ask(1)).release();
    // The message is not in the block store, so no peer can request a proof for it.
    expect(node(0).blocks.status().usedBytes).toBe(0);
    await own.release();
    expect(await codeOf(ask(1))).toBe('NOT_FOUND');
  });
});

describe('the spool', () => {
  let dir: string;
  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'bzzz-spool-'));
  });
  afterAll(() => rm(dir, { recursive: true }));
  const noFetch = async function* (): AsyncGenerator<Uint8Array> {};
  const made: Spool[] = [];
  const spoolOf = (maxBytes?: number): Spool => {
    const spool = new Spool({ open: spoolFiles(join(dir, 'spool')), fetch: noFetch }, maxBytes);
    made.push(spool);
    return spool;
  };
  afterEach(() => {
    for (const spool of made.splice(0)) expect(spool.usedBytes).toBe(0);
  });

  it('has a size limit, and a rejected message leaves nothing behind', async () => {
    const spool = spoolOf(5 * MIB);
    const first = await spool.add(inParts(message), anybody, nothing);
    expect(await codeOf(spool.add(inParts(message), anybody, nothing))).toBe('BUSY');
    expect(decodeMessageList(first.list).size).toBe(message.length);
    expect(spool.usedBytes).toBe(message.length);
    await first.release();
    const second = await spool.add(inParts(message), anybody, nothing);
    await second.release();
    await second.release();
  });

  it('rejects an empty message, and one whose client disconnects', async () => {
    const spool = spoolOf();
    expect(await codeOf(spool.add(inParts(new Uint8Array()), anybody, nothing))).toBe(
      'BAD_REQUEST',
    );
    const broken = async function* () {
      yield message;
      throw toBzzzError(new Error('gone'), 'INTERRUPTED');
    };
    expect(await codeOf(spool.add(broken(), anybody, nothing))).toBe('INTERRUPTED');
  });

  it('leaves no named file, even while it holds a message', async () => {
    const spool = spoolOf();
    // A file left by a process that was killed while opening it.
    await writeFile(join(dir, 'spool'), '');
    const both = await Promise.all(
      ['a', 'b'].map((name) => spool.add(inParts(randomContent(name, 2 * MIB)), anybody, nothing)),
    );
    expect(readdirSync(dir)).toEqual([]);
    expect(existsSync(join(dir, 'spool'))).toBe(false);
    const hashes = await Promise.all(both.map((one) => drain(one.read())));
    expect(hashes.map(({ hash }) => hash)).toEqual(
      ['a', 'b'].map((name) => digest(randomContent(name, 2 * MIB))),
    );
    await Promise.all(both.map((one) => one.release()));
    expect(await codeOf(drain(both[0]!.read()))).toBe('DISK_FAILED');
  });

  it('reports a disk failure', async () => {
    const spool = new Spool({ open: spoolFiles(join(dir, 'none', 'spool')), fetch: noFetch });
    expect(await codeOf(spool.add(inParts(message), anybody, nothing))).toBe('DISK_FAILED');
  });
});

it('many uploads leave threads for reads, because a stalled disk would block them', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'bzzz-threads-'));
  const ids = Array.from({ length: 40 }, (_, i) => i + 1);
  const [blocks, open] = [blockFiles(folder.path), spoolFiles(join(folder.path, 'spool'))];
  const spools = await Promise.all(ids.map(open));
  const bytes = new Uint8Array(1);
  await blocks.write(0, [bytes]);
  const pending = () => process.getActiveResourcesInfo().filter((one) => one === 'FSReqPromise');
  const before = pending().length;
  const writes = [
    ...ids.map((id) => blocks.write(id, [bytes])),
    ...spools.map((file) => file.write(bytes, 0)),
  ];
  // No write can complete before the next turn of the event loop.
  await new Promise((done) => process.nextTick(done));
  const started = pending().length - before;
  await Promise.all(writes);
  await Promise.all(spools.map((file) => file.close()));
  expect(started).toBeGreaterThan(0);
  expect(started).toBeLessThan(8);
});
