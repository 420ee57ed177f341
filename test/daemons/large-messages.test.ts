/** Real daemons sign a 100 MiB file, and openssl verifies the signature. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { SignResponse } from '../../src/mpc/api/responses.ts';
import { type Cluster, until } from '../support/cluster.ts';
import { MIB, watchMemory, writeNoise } from '../support/large-file.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const openssl = spawnSync('openssl', ['version']).status === 0;
if (!openssl) console.warn('openssl is missing: it verifies no signature of a large file');

let cluster: Cluster;
let file: string;

/** Counts the unlinked spool files that a process has open. */
const spooled = (pid: number): number =>
  spawnSync('ls', ['-l', `/proc/${pid}/fd`], { encoding: 'utf8' })
    .stdout.split('\n')
    .filter((line) => line.includes('/spool (deleted)')).length;

beforeAll(async () => {
  cluster = await sharedCluster();
  file = join(cluster.home, 'image.bin');
  writeNoise(file, 100 * MIB + 1, 'image');
  const participants = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
  const terms = ['--threshold', '2', '--participants', participants];
  await cluster.founder.json(['key', 'create', 'images', ...terms]);
});

describe('a file of 100 MiB', () => {
  it('is signed without being loaded into memory, and leaves no spool file', async () => {
    const pids = [0, 1, 2].map((i) => cluster.node(i).pid);
    // Warm up first: the first request allocates memory regardless of the file size.
    const other = join(cluster.home, 'other.bin');
    writeNoise(other, 25 * MIB, 'other');
    const warm = watchMemory(pids);
    await cluster.founder.json(['sign', 'images', '--file', other, '--timeout', '10m']);
    const before = warm();
    const watched = watchMemory(pids);
    const out = join(cluster.home, 'image.sig');
    const args = ['sign', 'images', '--file', file, '--out', out, '--timeout', '10m'];
    const signed = await cluster.founder.json<SignResponse>(args);
    const most = watched();
    const hash = createHash('sha256').update(readFileSync(file)).digest('hex');
    expect(signed).toMatchObject({ messageHash: hash, cached: false });
    // V8 accumulates about 60 MiB of buffers before collecting, regardless of the file size.
    const grown = most.map((mib, i) => mib - (before[i] ?? 0));
    expect(Math.max(...grown), `grown by ${grown.map(Math.round)} MiB`).toBeLessThan(80);
    await until('the files are gone', async () => pids.every((pid) => spooled(pid) === 0));
  });

  describe('has a signature', () => {
    const signature = () => join(cluster.home, 'image.sig');
    const changed = () => {
      const bytes = readFileSync(file);
      bytes[70 * MIB]! ^= 1;
      const path = join(cluster.home, 'changed.bin');
      writeFileSync(path, bytes);
      return path;
    };

    it.skipIf(!openssl)('that openssl accepts, for these bytes only', async () => {
      const { stdout: pem } = await cluster.founder.cli(['key', 'export', 'images']);
      const key = join(cluster.home, 'images.pem');
      writeFileSync(key, pem);
      const verify = (path: string) => {
        const input = ['-pubin', '-inkey', key, '-rawin', '-in', path, '-sigfile', signature()];
        return spawnSync('openssl', ['pkeyutl', '-verify', ...input]).status;
      };
      expect([verify(file), verify(changed())]).toEqual([0, 1]);
    });

    it('that `bzzz verify` accepts, for these bytes only', async () => {
      const verify = async (path: string) => {
        const args = ['verify', 'images', '--file', path, '--signature-file', signature()];
        return (await cluster.founder.cli(args)).code;
      };
      expect([await verify(file), await verify(changed())]).toEqual([0, 1]);
    });
  });

  it('is refused while the spool is full', async () => {
    const open = [1, 2].map((n) => unfinished(n, 127));
    await Promise.all(open.map(({ sent }) => sent));
    const small = join(cluster.home, 'small.bin');
    writeNoise(small, 3 * MIB, 'small');
    const args = ['sign', 'images', '--file', small, '--json'];
    const { code, stdout } = await cluster.founder.cli(args);
    expect(code).not.toBe(0);
    expect(JSON.parse(stdout).error.code).toBe('BUSY');
    for (const { upload } of open) upload.destroy();
    await until('there is room again', async () => (await cluster.founder.cli(args)).code === 0);
  });
});

/**
 * Starts an upload that never finishes.
 * @param mib the amount to send, in MiB.
 */
function unfinished(n: number, mib: number) {
  const upload = request({
    socketPath: cluster.founder.socketPath,
    path: '/v1/sign?key=images',
    method: 'POST',
    headers: { 'content-type': 'application/octet-stream' },
  });
  // The test destroys the request when it ends.
  upload.on('error', () => {});
  const send = async (): Promise<void> => {
    for (let i = 0; i < mib; i++) {
      if (!upload.write(Buffer.alloc(MIB, n))) await once(upload, 'drain');
    }
  };
  return { upload, sent: send() };
}
