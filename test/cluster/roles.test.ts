/** The delegate role on a real daemon. Its share exists only in memory and with its operator. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { fromHex } from '../../src/base/bytes.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { mountDisk, unmountDisk, whyNoDisk } from '../support/small-disk.ts';

let cluster: Cluster;
let delegate: TestNode;
const file = () => join(delegate.home, 'release.share');

beforeAll(async () => {
  cluster = await Cluster.start(2);
  // It joins as the host of a pool does, without an approval of its own.
  const invite = ['invite', '--hosts', '32', '--role', 'delegate', '--ttl', '30d'];
  const { invitation, id } = await cluster.founder.json<{ invitation: string; id: string }>(invite);
  const approve = steps('hosts:pool', { attic: 'n1' });
  expect(await type(cluster.node(1), `ID=${id}\n${approve}`)).toMatch(/^hosts left +32$/m);
  delegate = await cluster.create();
  delegate.peerId = (await delegate.json<{ peerId: string }>(['join', invitation])).peerId;
  await delegate.start({ BZZZ_PARTY_ROLE: 'delegate' });
  expect(await cluster.node(1).json(['roster'])).toMatchObject({
    approvedInvitations: [{ id, hostsLeft: 31 }],
  });
  expect(await cluster.node(1).json(['invite', 'revoke', id])).toMatchObject({
    isApprovalOnly: true,
  });
  await cluster.meshed();
});
afterAll(() => cluster?.stop());

const allFiles = (dir: string): string[] =>
  readdirSync(dir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));

/** Exports the share to a disk that has space for an empty file but not for the share. */
async function exportToFullDisk(): Promise<void> {
  const stick = join(cluster.home, 'stick');
  mkdirSync(stick);
  mountDisk(stick, 'size=4k');
  try {
    writeFileSync(join(stick, 'ballast'), Buffer.alloc(4_096));
    const refused = await delegate.cli(['key', 'share', 'release', '--out', join(stick, 'share')]);
    expect(refused.code).not.toBe(0);
    expect(readdirSync(stick)).toEqual(['ballast']);
  } finally {
    unmountDisk(stick);
  }
}

describe('a delegate', () => {
  it('exports its share once, signs with it, and leaves no trace of it on the host', async () => {
    const typed = steps('policy:delegate').split('\n');
    const [create = '', take = '', sign = ''] = typed;
    await type(cluster.founder, create);
    await until('held', async () => {
      const key = await delegate.get<{ status: string }>('/v1/keys/release');
      return key.status === 'active';
    });
    if (whyNoDisk() === undefined) await exportToFullDisk();
    await type(delegate, take);
    expect(statSync(file()).mode & 0o777).toBe(0o600);
    const again = await delegate.cli(['key', 'share', 'release', '--out', `${file()}.2`]);
    expect(again.code).toBe(4);
    expect(readdirSync(delegate.home)).not.toContain('release.share.2');
    await cluster.node(1).kill();
    writeFileSync(join(delegate.home, 'SHA256SUMS'), 'brought');
    const signed = JSON.parse(await type(delegate, `${sign} --json`)) as { signers: string[] };
    expect(signed.signers).toContain(delegate.peerId);
    const without = await delegate.cli(['sign', 'release', '--message', 'x', '--timeout', '3s']);
    expect(without.code).not.toBe(0);
    await delegate.kill('SIGTERM');
    const secret = fromHex(JSON.parse(readFileSync(file(), 'utf8')).signing_share);
    if (secret === undefined) throw new Error('no share in the file');
    const paths = [...allFiles(delegate.dataDir), delegate.logFile];
    expect(paths.length).toBeGreaterThan(5);
    for (const filePath of paths) {
      const bytes = readFileSync(filePath);
      expect(bytes.includes(Buffer.from(secret)), filePath).toBe(false);
      expect(bytes.includes(Buffer.from(secret).toString('hex')), filePath).toBe(false);
    }
  });
});
