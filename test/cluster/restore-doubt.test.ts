/** Restores a genuine snapshot that was saved while the recovery list was being changed. */
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { loadTlsIdentity } from '../../src/auth/listener/tls-identity.ts';
import { bzzzPath, Cluster, run } from '../support/cluster.ts';
import { steps } from '../support/pages.ts';
import { protect } from '../support/recovery.ts';

let cluster: Cluster;
afterAll(() => cluster?.stop());

it('restores the TLS key of a seal that is in doubt only with --no-strict', async () => {
  cluster = await Cluster.start(2);
  const a = cluster.founder;
  const file = (name: string): string => join(cluster.home, name);
  const { pin, authority } = await loadTlsIdentity({ dataDir: a.dataDir });
  await protect(cluster);
  await a.post('/v1/keys', { name: 'release', suite: 'ed25519', threshold: 2, parties: 2 });
  const keygen = ['recovery', 'keygen', 'n2', '--out', file('new.key')];
  const { recipient, passKey } = await a.json<{ recipient: string; passKey: string }>(keygen);
  const list = readFileSync(file('hosts.txt'), 'utf8');
  writeFileSync(file('hosts.txt'), list.replace(/^n2 .*/m, `n2 ${recipient} ${passKey}`));
  await a.json(['recovery', 'set', file('hosts.txt')]);

  const dataDir = mkdtempSync(file('data-'));
  const bzzz = (line: string, dir = dataDir) =>
    run(bzzzPath, line.split(' '), { cwd: cluster.home, env: { ...a.env, BZZZ_DATA_DIR: dir } });
  await bzzz('snapshot save lab.snap', a.dataDir);
  const snapshot = existsSync(file('lab.snap')) ? 'lab.snap' : 'lab.snap.incomplete';
  const line = `snapshot restore ${snapshot} -i n1.key`;
  expect((await bzzz(line)).stderr).toContain('unlisted recovery key');
  writeFileSync(file('short.txt'), list.replace(/^n2 .*/m, ''));
  const short = await bzzz(`${line} --recovery-list short.txt`);
  expect([short.code, short.stderr]).toEqual([8, expect.stringContaining('your list omits: n2')]);
  const { code, stderr } = await bzzz(`${line} --recovery-list hosts.txt`);
  expect(code).toBe(0);
  expect(stderr).toContain('API tokens may be forged');
  expect(stderr).toContain(`the TLS key with the hash ${pin} may be forged, and is not restored`);
  expect(existsSync(join(dataDir, 'http.key'))).toBe(false);
  const again = await bzzz(`${line} --recovery-list hosts.txt --force --no-strict --yes lab`);
  expect(again.stderr).toContain('delete http.key');
  expect((await loadTlsIdentity({ dataDir })).pin).toBe(pin);

  writeFileSync(file('attic.pem'), authority);
  const printed = await run('bash', ['-c', steps('snapshot:pin')], { cwd: cluster.home });
  expect(printed.stdout.trim()).toBe(pin);
});
