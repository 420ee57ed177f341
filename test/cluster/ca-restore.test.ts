/** Managed CAs survive the loss of a host, and then of the site. The tests are consecutive stages. */

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { AuthorityView, CertificatePage } from '../../src/ca/api-schemas.ts';
import { pemText } from '../../src/ca/x509/pem.ts';
import { testCsr } from '../ca/support.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { protect } from '../support/recovery.ts';

const WAIT_MS = 90_000;
/** A recovery session that fails under load is retried only after it expires, which takes 60 s. */
const RECOVERY_MS = 2 * WAIT_MS;

let cluster: Cluster;
let a: TestNode;
let b: TestNode;
let c: TestNode;
let saved: AuthorityView;
let serial: string;

const at = (name: string): string => join(cluster.home, name);
/** `@name` is a file in the cluster's directory. */
const args = (line: string): string[] => line.replaceAll('@', `${cluster.home}/`).split(' ');
const caOn = (node: TestNode, name = 'tls') => node.get<AuthorityView>(`/v1/ca/${name}`);
const inventoryOn = async (node: TestNode) =>
  (await node.get<CertificatePage>('/v1/ca/tls/certificates')).entries;

async function revoke(name: string, ...serials: string[]): Promise<Buffer> {
  const { list } = await a.post<{ list: string }>(`/v1/ca/${name}/revoke`, { serials });
  return Buffer.from(list, 'base64');
}

async function destroy(node: TestNode): Promise<void> {
  await node.kill();
  rmSync(node.dataDir, { recursive: true });
}

beforeAll(async () => {
  cluster = await Cluster.start(3);
  [a, b, c] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await protect(cluster);
  await a.json(args('cert init tls --names *.lab --max 3000d --out @tls.crt'));
  await a.json(args('cert init staff --principals deploy --out @staff.pub'));
  writeFileSync(at('db.csr'), testCsr(['db.lab']));
  await a.json(args('cert issue --ca tls --csr @db.csr --out @db.crt'));
  serial = (await inventoryOn(a))[0]!.serial;
  const view = await caOn(a);
  // Each host has its own quotas, and the certificates from a snapshot count as replicas.
  saved = { ...view, usage: { ...view.usage, fraction: expect.any(Number) } };
  await until(
    'the snapshot has every seal',
    async () => {
      const { code, stderr } = await a.cli(args('snapshot save @lab.snap'));
      return code === 0 && !/seal|confirmed/.test(stderr);
    },
    WAIT_MS,
  );
  writeFileSync(at('pass'), 'five random words', { mode: 0o600 });
  await backUp(c, `${cluster.home}/c.backup`, `${cluster.home}/pass`);
  const crl = await revoke('tls', serial);
  writeFileSync(at('tls.crl'), crl);
  writeFileSync(at('tls.pem'), pemText('revocation list', crl));
  writeFileSync(at('forged.crl'), crl.with(-1, ~crl.at(-1)!));
  const text = `\ufeff${await revoke('staff', '7')}`.replaceAll('\n', '\r\n');
  writeFileSync(at('staff.revoked'), text, 'utf16le');
}, 240_000);
afterAll(() => cluster?.stop());

it('lets a host that was restored from a backup catch up by itself', async () => {
  await destroy(c);
  await c.json(args('restore @c.backup --passphrase-file @pass'));
  await Promise.all([a.kill(), b.kill()]);
  await c.start();
  expect(await caOn(c)).toEqual({ ...saved, isWaiting: true });
  await Promise.all([a.start(), b.start()]);
  await until('it has caught up', async () => !(await caOn(c)).isWaiting, WAIT_MS);
  expect((await caOn(c)).list?.entries).toBe(1);
});

it('signs no list after the site is restored from a snapshot', async () => {
  await Promise.all(cluster.nodes.map(destroy));
  for (const node of [a, b]) {
    await node.json(
      args(`snapshot restore @lab.snap -i @${node.name}.key --hosts n1,n2 --yes lab`),
    );
    await node.start();
  }
  for (const node of [a, b]) {
    let restore: { done: boolean }[] = [];
    await until(
      () => `${node.name} has recovered the keys: ${JSON.stringify(restore)}`,
      async () => {
        ({ restore } = await node.get<{ restore: typeof restore }>('/v1/resume'));
        return restore.every(({ done }) => done);
      },
      RECOVERY_MS,
      250,
    );
  }
  await expect(revoke('tls', 'aa')).rejects.toThrow('may lack recent revocations');
  expect(await caOn(b)).toEqual({ ...saved, isWaiting: true });
  expect(JSON.stringify(await b.get('/v1/doctor'))).toContain('ca-restored');
  expect(await b.control(30_000).text('GET', '/metrics')).toContain(
    'bzzz_ca_problems{problem="restored"} 2',
  );
  expect((await a.cli(args('resume --list'))).stdout).toMatch(
    /ca:tls \(newest list from .*, 0 revocations\)\n.* 1 certificate; those issued after 2\d+-/,
  );
});

it.each([
  ['forged.crl', 'was not signed by any'],
  ['db.crt', 'has the wrong format'],
])('changes nothing if resume is also given %s', async (file, text) => {
  const ran = await a.cli(args(`resume @tls.crl @${file} --yes`));
  expect(ran).toMatchObject({ code: 2, stderr: expect.stringContaining(`${file} ${text}`) });
  expect(await caOn(a)).toMatchObject({ isWaiting: true, list: saved.list });
});

it("brings the revocations back from clients' lists", async () => {
  const resumed = await a.json(args('resume @tls.pem @tls.crl @staff.revoked --yes'));
  expect(resumed).toMatchObject({ merged: 2, suspended: [] });
  await revoke('tls', 'aa');
  await revoke('staff', '8');
  for (const name of ['tls', 'staff']) expect((await caOn(b, name)).list?.entries).toBe(2);
  expect(await inventoryOn(b)).toMatchObject([{ serial, state: 'revoked' }]);
});
