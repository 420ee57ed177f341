/** Streamed uploads and downloads through the CLI, HTTP and the client library. */
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { openAsBlob } from 'node:fs';
import { open, readdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable, Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { PROGRESS_TYPE } from '../../src/base/progress-lines.ts';
import { withBuffered } from '../../src/cli/commands/content/upload.ts';
import { run } from '../../src/cli/run.ts';
import type { Io } from '../../src/cli/terminal/context.ts';
import { connect } from '../../src/client/node/connect.ts';
import type { PutRequest } from '../../src/schemas/services.ts';
import { PEER_A } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from './harness.ts';

const MIB = 1_048_576;
const ADDRESS = 'ucxl://shared:files@lab:a/film';
const PUT = `/v1/records/put?address=${encodeURIComponent(ADDRESS)}`;
const bytes = randomBytes(3 * MIB + 5);
const hashOf = (content: Uint8Array): string => createHash('sha256').update(content).digest('hex');

let h: Harness;
let file: string;
/** The hashes of the complete uploads. */
let stored: string[];
beforeEach(async () => {
  h = await Harness.start();
  file = join(h.dir, 'film');
  stored = [];
  await writeFile(file, bytes);
  servePut();
});
afterEach(() => h.stop());

function servePut(replicate?: (options: PutRequest) => Promise<void>, onPart?: () => unknown) {
  h.node.set('put', async (address, source, options) => {
    const hash = createHash('sha256');
    for await (const part of source as AsyncIterable<Uint8Array>) {
      hash.update(part);
      await onPart?.();
    }
    stored.push(hash.digest('hex'));
    await replicate?.(options);
    return { address, version: 1, pin: 'bafkreia', ack: 'quorum', holders: [PEER_A], pending: 0 };
  });
}

/** Reports progress for about three seconds. */
async function replicateSlowly({ onProgress }: PutRequest): Promise<void> {
  onProgress?.(MIB);
  await new Promise((done) => setTimeout(done, 3_000));
}

const serveRead = (parts: () => AsyncIterator<Uint8Array>): void =>
  h.node.set('read', async () => ({ size: bytes.length, [Symbol.asyncIterator]: parts }));

const env = () => ({ BZZZ_CONTROL_SOCKET: h.path, BZZZ_GROUP_SOCKET: 'off', HOME: h.dir });
const cli = (args: string[], terminal = false) =>
  inProcess(args, { home: h.dir, env: env(), terminal });

async function withIo(args: string[], io: Partial<Io>) {
  let stderr = '';
  const err = { write: (text: string) => (stderr += text) };
  const rest = { out: { write() {} }, err, stdin: Readable.from([]), env: env() };
  return { ...(await run(args, { ...rest, ...io })), stderr };
}

/** A redirected stdin that must be read through its descriptor. */
async function redirected(skipped: number): Promise<Io['stdin']> {
  const handle = await open(file);
  onTestFinished(() => handle.close());
  await handle.read(Buffer.alloc(skipped));
  return Object.assign(Readable.from([]), { fd: handle.fd });
}

describe('put', () => {
  it('streams a file, and the unread part of a redirected stdin', async () => {
    expect((await cli(['put', ADDRESS, '--file', file])).code).toBe(0);
    expect((await withIo(['put', ADDRESS, '-'], { stdin: await redirected(7) })).code).toBe(0);
    expect(stored).toEqual([hashOf(bytes), hashOf(bytes.subarray(7))]);
  });

  it('refuses more than 1 GiB without sending it', async () => {
    await truncate(file, LIMITS.chunkedBytes + 1);
    const refused = { code: 2, stderr: expect.stringContaining('limit of 1 GiB') };
    expect(await cli(['put', ADDRESS, '--file', file])).toMatchObject(refused);
    expect(await withIo(['put', ADDRESS, '-'], { stdin: await redirected(0) })).toMatchObject(
      refused,
    );
    const headers = { 'content-length': String(LIMITS.chunkedBytes + 1) };
    expect((await h.call('POST', PUT, new Uint8Array(1), headers)).status).toBe(413);
    expect(stored).toEqual([]);
  });

  it('stores nothing if the file shrinks during the upload', async () => {
    await truncate(file, 32 * MIB);
    servePut(undefined, () => truncate(file, MIB));
    const { stderr } = await cli(['put', ADDRESS, '--file', file]);
    expect(stderr).toContain('was truncated while it was being read');
    expect(stored).toEqual([]);
  });

  it('stores nothing if the file is rewritten during the upload', async () => {
    await truncate(file, 32 * MIB);
    servePut(undefined, () => writeFile(file, 'new', { flag: 'r+' }));
    const { code, stderr } = await cli(['put', ADDRESS, '--file', file]);
    expect(stderr).toContain('changed while it was being read');
    expect([code, stored]).toEqual([1, []]);
  });

  it('shows an error that the daemon sends during the upload', async () => {
    await truncate(file, LIMITS.chunkedBytes);
    h.node.set('put', async (_, __, { size }) => {
      throw new BzzzError('TOO_LARGE', `no space for ${size} bytes`);
    });
    const { stderr } = await cli(['put', ADDRESS, '--file', file]);
    expect(stderr).toContain('no space for 1073741824 bytes');
  });

  it('outlasts its timeout while the daemon reports progress, as does the library', async () => {
    servePut(replicateSlowly);
    const bzzz = connect({ endpoints: [h.path], backend: 'real', outbox: join(h.dir, 'outbox') });
    onTestFinished(() => bzzz.close());
    const reports = new Map<string, number>();
    const onProgress = (phase: string, count: number) => void reports.set(phase, count);
    const [ran, written] = await Promise.all([
      cli(['put', ADDRESS, '--file', file, '--timeout', '2500ms'], true),
      bzzz.upload(ADDRESS, await openAsBlob(file), { timeoutMs: 2_500, onProgress }),
    ]);
    expect(ran.code).toBe(0);
    expect(ran.stderr).toContain('replicating: 1.0 MiB of 3.0 MiB (33%)');
    expect(written).toMatchObject({ queued: false, version: 1 });
    expect(Object.fromEntries(reports)).toEqual({ uploading: bytes.length, replicating: MIB });
    expect(stored).toEqual([hashOf(bytes), hashOf(bytes)]);
  });

  it('reports an error after progress, and sends progress only to clients that ask', async () => {
    servePut(async ({ onProgress }) => {
      onProgress?.(5);
      await new Promise((done) => setTimeout(done, 600));
      throw new BzzzError('NO_QUORUM', 'too few replicas');
    });
    const [ran, lines, plain] = await Promise.all([
      cli(['put', ADDRESS, '--file', file]),
      h.call('POST', PUT, bytes, { accept: PROGRESS_TYPE }),
      h.call('POST', PUT, bytes),
    ]);
    expect(ran).toMatchObject({ code: 5, stderr: expect.stringContaining('too few replicas') });
    expect([lines.status, plain.status]).toEqual([202, 503]);
    expect(lines.text).toMatch(/^(\{"progress":\{"replicatedBytes":5\}\}\n)+\{"error":.*\n$/);
  });

  it('buffers a long pipe in a file, and can read it twice', async () => {
    const parts = [0, 1, 2, 3].map((i) => bytes.subarray(i * MIB, (i + 1) * MIB));
    const hashes = await withBuffered(
      Readable.from(parts),
      async ({ size, read }) => {
        const copies = [createHash('sha256'), createHash('sha256')];
        for (const copy of copies) for await (const part of read()) copy.update(part);
        return [size, ...copies.map((copy) => copy.digest('hex'))];
      },
      { memoryBytes: MIB + 5 },
    );
    expect(hashes).toEqual([bytes.length, hashOf(bytes), hashOf(bytes)]);
  });
});

describe('get', () => {
  it('replaces the output file only if the content is complete', async () => {
    await writeFile(file, 'old');
    const before = await readdir(h.dir);
    serveRead(async function* () {
      yield bytes;
      throw new BzzzError('NOT_FOUND', 'failed to fetch a block');
    });
    expect((await cli(['get', ADDRESS, '--out', file])).stderr).toContain('lost the connection');
    expect([await readFile(file, 'utf8'), await readdir(h.dir)]).toEqual(['old', before]);
    serveRead(() => Readable.from([bytes])[Symbol.asyncIterator]());
    expect(await cli(['get', ADDRESS, '--out', file])).toMatchObject({ code: 0, stdout: '' });
    expect(hashOf(await readFile(file))).toBe(hashOf(bytes));
  });

  it('does not queue content for a slow reader', async () => {
    serveRead(() => Readable.from([bytes])[Symbol.asyncIterator]());
    let [most, total] = [0, 0];
    const out = new Writable({
      async write(part: Buffer, _, done) {
        total += part.length;
        for (let i = 0; i < 50; i++) await setImmediate();
        most = Math.max(most, this.writableLength);
        done();
      },
    });
    expect((await withIo(['get', ADDRESS], { out })).code).toBe(0);
    await expect.poll(() => total).toBe(bytes.length);
    expect(most).toBeLessThan(MIB);
  });

  it('fails if only a part of the last write to a redirected stdout fits', async () => {
    h.node.set('read', async () => ({
      size: 2_000,
      [Symbol.asyncIterator]: () =>
        Readable.from([bytes.subarray(0, 2_000)])[Symbol.asyncIterator](),
    }));
    const script = 'ulimit -f 1; exec bin/bzzz get "$0" > "$1"';
    const options = { env: { PATH: process.env.PATH, ...env() } };
    const ran = promisify(execFile)('sh', ['-c', script, ADDRESS, file], options);
    await expect(ran).rejects.toMatchObject({
      stderr: expect.stringContaining('cannot write stdout'),
    });
  });

  it('in the library fails if the download stalls or is aborted', async () => {
    const bzzz = connect({ endpoints: [h.path], backend: 'real', outbox: join(h.dir, 'outbox') });
    onTestFinished(() => bzzz.close());
    serveRead(async function* () {
      yield Uint8Array.of(1);
      await new Promise(() => {});
    });
    const abort = new AbortController();
    const { chunks } = await bzzz.download(ADDRESS, { signal: abort.signal });
    const aborted = Readable.from(chunks)
      .map(() => abort.abort())
      .toArray();
    await expect(aborted).rejects.toMatchObject({ code: 'INTERRUPTED' });
    const stalled = await bzzz.download(ADDRESS, { timeoutMs: 1_500 });
    await expect(buffer(stalled.chunks)).rejects.toMatchObject({ code: 'TIMEOUT' });
  });
});
