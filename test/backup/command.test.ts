/**
 * Tests `bzzz backup` and `bzzz restore` against the control API, with large files and older
 * daemons.
 */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { BackupItem } from '../../src/backup/contents.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { streamOf } from '../../src/ucxl/content.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from '../cli/harness.ts';
import { fileOf, head, items, passphrase } from './contents.ts';

const MIB = 1_048_576;
let h: Harness;
beforeEach(async () => {
  h = await Harness.start();
  await writeFile(join(h.dir, 'pass'), passphrase, { mode: 0o600 });
});
afterEach(() => h.stop());

const run = (socket: string, ...args: string[]) =>
  inProcess([...args, '--json', '--passphrase-file', join(h.dir, 'pass'), '--socket', socket], {
    home: h.dir,
    env: { BZZZ_DATA_DIR: join(h.dir, 'restored') },
  });
const createdAt = new Date(head().createdAtMs).toISOString();

describe('bzzz backup', () => {
  it('streams a backup larger than the JSON limit, confirms it, and can restore it', async () => {
    const big = Array.from({ length: 140 }, (_, i): BackupItem => {
      return { table: 'keys', row: [`c/${i}`, new Uint8Array(130_000).fill(i)] };
    });
    const file = await fileOf([...big, ...items()], { maxV1Bytes: MIB });
    expect(file.length).toBeGreaterThan(17 * MIB);
    h.node.set('backupFile', async () => streamOf(file));
    const made = await run(h.path, 'backup', join(h.dir, 'b'));
    expect(made.code, made.stderr).toBe(0);
    expect(JSON.parse(made.stdout)).toEqual({
      peerId: head().self,
      cluster: 'lab',
      createdAt,
      shares: 2,
      ...{ keys: [], damaged: [], warnings: [] },
      file: join(h.dir, 'b'),
    });
    expect((await readFile(join(h.dir, 'b'))).equals(file)).toBe(true);
    expect(h.node.calls).toContainEqual(['keepBackup', createdAt]);
    const restored = await run(h.path, 'restore', join(h.dir, 'b'));
    expect(restored.code, restored.stderr).toBe(0);
  });

  it('refuses to restore a file that is not a backup', async () => {
    for (const content of ['#!/bin/sh', '\0\u0002ab', '\0', '']) {
      await writeFile(join(h.dir, 'b'), content);
      const ran = await run(h.path, 'restore', join(h.dir, 'b'));
      expect(ran.code).toBe(2);
      expect(ran.stderr).toContain('error: the file is not a valid bzzz backup\n');
      expect(ran.stderr).toContain('`bzzz backup`');
    }
  });

  it('does not overwrite an existing file, and does not call the daemon', async () => {
    await writeFile(join(h.dir, 'b'), 'mine');
    expect((await run(h.path, 'backup', join(h.dir, 'b'))).code).toBe(8);
    expect(h.node.calls).toEqual([]);
  });

  it('warns if the daemon has restarted since it sent the file', async () => {
    h.node.set('backupFile', async () => streamOf(await fileOf(items())));
    h.node.set('keepBackup', async () => {
      throw new BzzzError('NOT_FOUND', 'no record of this backup', { details: { createdAt } });
    });
    const made = await run(h.path, 'backup', join(h.dir, 'b'));
    expect(made.code, made.stderr).toBe(0);
    expect(JSON.parse(made.stdout).warnings).toEqual([expect.stringContaining('backup verify')]);
  });

  it('fails if a share cannot be decrypted', async () => {
    h.node.set('backupFile', async () => {
      throw new BzzzError('SHARE_CORRUPT', 'cannot open active share ab');
    });
    const made = await run(h.path, 'backup', join(h.dir, 'b'));
    expect([made.code, made.stderr]).toEqual([1, expect.stringContaining('SHARE_CORRUPT')]);
  });
});

describe('with an older daemon that is still running after an upgrade', () => {
  let home: string;
  let server: Server;
  beforeEach(async () => {
    home = await mkdtemp(join(tmpdir(), 'bzzz-older-'));
  });
  afterEach(async () => {
    await new Promise((done) => server.close(done));
    await rm(home, { recursive: true });
  });

  it('bzzz backup falls back to the JSON route', async () => {
    const backup = Buffer.from(await fileOf()).toString('base64');
    server = createServer((request, response) => {
      request.resume();
      response.setHeader('content-type', 'application/json');
      const isKnown = request.url === '/v1/backup';
      const [status, code] = request.url?.includes('?') ? [400, 'BAD_REQUEST'] : [404, 'NOT_FOUND'];
      response.statusCode = isKnown ? 200 : status;
      const error = { code, message: `cannot serve ${request.url}` };
      response.end(JSON.stringify(isKnown ? { backup } : { error }));
    });
    await new Promise<void>((done) => server.listen(join(home, 's'), done));
    const made = await run(join(home, 's'), 'backup', join(h.dir, 'b'));
    expect(made.code, made.stderr).toBe(0);
    expect(JSON.parse(made.stdout)).toMatchObject({ createdAt, shares: 2 });
  });
});
