/** The snapshot container, and how it is stored. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { unpackTar } from 'modern-tar';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ArchiveReader, ArchiveWriter } from '../../../src/backup/snapshot/format.ts';
import { storeSnapshot } from '../../../src/backup/snapshot/save.ts';
import type { ClusterId } from '../../../src/base/brands.ts';
import { sha256, toHex } from '../../../src/base/bytes.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import { testSigner } from '../../support/world.ts';

const signer = await testSigner('attic');
const clusterId = 'ab'.repeat(32) as ClusterId;
const head = { clusterId, clusterName: 'lab', savedBy: signer.peerId, createdAtMs: 1.8e12 };
const files = {
  addresses: 0,
  versions: 0,
  contents: 0,
  bytes: 0,
  missing: 0,
  missingExamples: [],
  isStale: false,
};

function archiveOf(sizes: readonly number[], by = signer): Buffer {
  const writer = new ArchiveWriter(head);
  return Buffer.concat([
    writer.start(),
    ...sizes.map((size) => writer.add({ name: `files/${size}`, bytes: Buffer.alloc(size, 7) })),
    writer.finish({ problems: [], warnings: [], keys: 0, files }, by).bytes,
  ]);
}
const archive = archiveOf([0, 3, 512]);

async function* streamOf(parts: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield* parts;
}

const verdictOn = (parts: Iterable<Uint8Array>): Promise<string> =>
  new ArchiveReader(streamOf(parts), 'x').manifest().then(
    ({ digest }) => digest,
    (thrown) => `${toBzzzError(thrown).message}: ${toBzzzError(thrown).reason}`,
  );

describe('an archive', () => {
  it('is a valid tar file whose digest covers everything before the signature', async () => {
    const entries = await unpackTar(new Uint8Array(archive), { strict: true });
    expect(entries.slice(1, -2).map(({ data }) => data?.length)).toEqual([0, 3, 512]);
    const singleBytes = [...archive].map((byte) => Uint8Array.of(byte));
    expect(await verdictOn(singleBytes)).toBe(toHex(sha256(archive.subarray(0, -2_048))));
  });

  it('is rejected if any byte is modified', async () => {
    for (const [at, byte] of archive.entries()) {
      const verdict = await verdictOn([archive.with(at, byte ^ (1 << (at % 8)))]);
      expect(verdict, `byte ${at}`).toMatch(/was modified|not a bzzz snapshot/);
    }
  });

  it('is rejected if it is truncated anywhere', async () => {
    for (const at of archive.keys()) {
      const expected = at < 'bzzz-snapshot.json'.length ? 'not a bzzz snapshot' : 'is truncated';
      expect(await verdictOn([archive.subarray(0, at)])).toContain(expected);
    }
  });

  it('is rejected with appended data, without one entry, or from another signer', async () => {
    expect(await verdictOn([archive, new Uint8Array(1)])).toContain('unexpected data');
    const mismatch = 'signature does not match';
    expect(await verdictOn([archive.subarray(0, 1_024), archive.subarray(1_536)])).toContain(
      mismatch,
    );
    expect(await verdictOn([archiveOf([], await testSigner('cellar'))])).toContain(mismatch);
  });

  it('is rejected before an oversized entry is read', async () => {
    const header = Buffer.from(archive.subarray(1_536, 2_048));
    // The same digits as in the size 3, so the checksum stays valid.
    header.write('30000000000', 124);
    expect(await verdictOn([archive.subarray(0, 1_536), header])).toContain('entry at byte 1536');
  });

  it('is rejected if the entries that a reader buffers are too large in total', async () => {
    const writer = new ArchiveWriter(head);
    const start = writer.start();
    const entry = writer.add({ name: 'keys/x', bytes: new Uint8Array(1_048_576) });
    expect(await verdictOn([start, ...Array(300).fill(entry)])).toContain('exceed 256 MiB');
  });
});

describe('storing a snapshot', () => {
  function scratch(): { dir: string; path: string } {
    const dir = mkdtempSync(join(tmpdir(), 'bzzz-snapshot-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    return { dir, path: join(dir, 'lab.snap') };
  }

  it('keeps the previous file if the stream ends early', async () => {
    const { dir, path } = scratch();
    await storeSnapshot(path, streamOf([archive]), head);
    const cut = streamOf([archiveOf([9]).subarray(0, -1)]);
    await expect(storeSnapshot(path, cut, head)).rejects.toThrow('truncated');
    expect([readdirSync(dir), readFileSync(path)]).toEqual([['lab.snap'], archive]);
  });

  it('keeps a file that appears during the transfer', async () => {
    const { dir, path } = scratch();
    async function* parts(): AsyncGenerator<Uint8Array> {
      writeFileSync(path, 'notes');
      yield archive;
    }
    await expect(storeSnapshot(path, parts(), head)).rejects.toThrow('refusing to overwrite');
    expect([readdirSync(dir), readFileSync(path, 'utf8')]).toEqual([['lab.snap'], 'notes']);
  });

  it('explains a destination that is a directory, or in a missing one', async () => {
    const { dir, path } = scratch();
    const store = (to: string) => expect(storeSnapshot(to, streamOf([archive]), head)).rejects;
    await store(dir).toMatchObject({ why: 'it is not a regular file' });
    await store(join(path, 'x')).toMatchObject({ why: 'the directory does not exist' });
  });
});
