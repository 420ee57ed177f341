/** The `recovery` commands on real daemons, following docs/how-to/back-up.md. */
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { loseShare } from '../support/lost-share.ts';
import { steps } from '../support/pages.ts';

let cluster: Cluster;
let [attic, cellar, office] = [] as unknown as readonly [TestNode, TestNode, TestNode];
let keyId: string;

const file = (name: string): string => join(attic.home, name);
const format = (node: TestNode): string => readFileSync(join(node.dataDir, 'format'), 'utf8');

beforeAll(async () => {
  cluster = await Cluster.start(3);
  [attic, cellar, office] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const key = { name: 'release', suite: 'ed25519', threshold: 3, parties: 3 };
  ({ keyId } = await attic.post<KeyView>('/v1/keys', key));
  await attic.post('/v1/keys', { name: 'box', suite: 'x25519', threshold: 2, parties: 3 });
});
afterAll(() => cluster.stop());

it('protects existing keys, and saves a snapshot that a recovery key opens', async () => {
  await type(attic, steps('recovery:keygen', { attic: 'n1', cellar: 'n2', office: 'n3' }));
  for (const node of cluster.nodes) {
    copyFileSync(file('hosts.txt'), join(node.home, 'hosts.txt'));
    expect(await type(node, steps('recovery:set'))).not.toContain('warning');
    expect(format(node)).toContain('bzzz-data 3');
  }
  await attic.post('/v1/keys/release/refresh', {});
  for (const node of cluster.nodes) {
    await until(`${node.name} protects the key`, async () => {
      const { redundancy } = await node.get<KeyView>('/v1/keys/release');
      return redundancy?.protection?.state === 'protected';
    });
  }
  await type(attic, steps('snapshot:save'));
  expect(await type(attic, steps('snapshot:verify', { attic: 'n1' }))).toContain('release');
  const keys = { attic: 'n1', 'cellar.key': 'n2.key -i n3.key', 'app.tar.gz': 'hosts.txt' };
  await type(attic, steps('offline:snapshot', keys));
  await type(attic, 'bzzz verify release --file hosts.txt --signature-file app.sig');
});

it('refuses a wrong list, and keeps the current one', async () => {
  const shown = (await attic.cli(['recovery', 'show'])).stdout;
  const list = readFileSync(file('hosts.txt'), 'utf8');
  const box = (await attic.cli(['key', 'export', 'box', '--format', 'age'])).stdout.trim();
  const wrong: Readonly<Record<string, string>> = {
    'lists no hosts': '# nothing\n',
    'host "shed" not found': list.replace(/^n3/m, 'shed'),
    'belongs to another host': list.replace(/^n[12]/gm, (name) => (name === 'n1' ? 'n2' : 'n1')),
    'this is a private key': readFileSync(file('n1.key'), 'utf8'),
    'key box cannot be a recovery key': list.replace(/age1\w+/, box),
  };
  for (const [error, text] of Object.entries(wrong))
    expect((await attic.cli(['recovery', 'set', '-'], text)).stderr).toContain(error);
  expect((await attic.cli(['recovery', 'show'])).stdout).toBe(shown);
  expect((await attic.cli(['recovery', 'set', '-'], shown)).stdout).toBe(shown);
  const wrapped = await attic.cli(['recovery', 'keygen', 'n1', '--out', file('x'), '--to', box]);
  expect(wrapped.stderr).toContain('key box cannot protect a recovery key');
});

it('restores a damaged share of a key without a spare holder from its seal', async () => {
  await loseShare(attic, keyId, 'damage');
  await cluster.meshed();
  const other = await attic.cli(['recovery', 'unlock', '-i', file('n2.key')]);
  expect([other.code, other.stderr]).toEqual([2, expect.stringContaining('it belongs to n2')]);
  expect(await attic.get('/v1/recovery')).toMatchObject({ unlockedUntil: null });
  const printed = await type(attic, steps('recovery:unlock', { attic: 'n1' }));
  expect(printed).toMatch(/^share restored +release$/m);
  const signed = await cellar.post('/v1/sign', { key: 'release', message: '01' });
  expect(signed).toMatchObject({ signers: expect.arrayContaining([attic.peerId]) });
});

it('takes the share in a snapshot from a piped key, without consenting to a recovery', async () => {
  for (const node of [cellar, office])
    await node.json(['recovery', 'unlock', '-i', '-'], readFileSync(file(`${node.name}.key`)));
  const filled = { 'attic,cellar': 'n1,n2,n3', attic: 'n1' };
  const printed = await type(attic, steps('recovery:key-from-snapshot', filled));
  expect(printed).toMatch(/would be recovered/);
  expect(printed).not.toContain('has no share');
});

it('deletes the list only after confirmation, and returns to the previous data format', async () => {
  expect((await office.cli(['recovery', 'clear'])).code).toBe(2);
  const { cluster: name } = await office.get<{ cluster: string }>('/v1/roster');
  expect(await office.json(['recovery', 'clear', '--yes', name])).toMatchObject({ hosts: [] });
  expect(format(office)).toContain('bzzz-data 2');
});

it('counts the files that only a departing host can read, and decrypts them afterwards', async () => {
  const large = 'a secret line\n'.repeat(30_000);
  await office.json(['put', 'db/password', '-', '--for', 'self'], 'hunter2\n');
  await office.json(['put', 'db/dump', '-', '--for', 'self'], large);
  await office.json(['put', 'db/shared', '-', '--for', 'n2'], 'shared\n');
  await until('attic has the files', async () =>
    /^(?=.*db\/password)(?=.*db\/dump)/s.test(
      await type(attic, steps('readers:only-for', { office: 'n3' })),
    ),
  );
  const counted = /2 files are encrypted only for n3.*bzzz ls --only-for n3/;
  expect((await attic.cli(['roster', 'replace', 'n3', 'n2', '--dry-run'])).stdout).toMatch(counted);
  await expect(type(office, 'bzzz leave', 'wrong\n')).rejects.toThrow(counted);
  expect((await attic.cli(['roster', 'remove', 'n3'])).stderr).toMatch(counted);

  const lost = '2 files are encrypted only for hosts that are no longer members';
  await until('status warns', async () => (await type(attic, 'bzzz status')).includes(lost));
  expect((await attic.cli(['get', 'db/password'])).stderr).toContain('bzzz offline unseal');
  // The snapshot is incomplete, because key release needed all three hosts.
  await attic.cli(['snapshot', 'save', file('after.snap')]);
  const snapshot = file('after.snap.incomplete');
  expect((await attic.cli(['snapshot', 'verify', snapshot])).stderr).toContain(lost);
  const filled = { 'lab.snap': snapshot, 'cellar,attic': 'n2' };
  await expect(type(attic, steps('readers:unseal', { ...filled, office: 'n2' }))).rejects.toThrow(
    'encrypted only for n3',
  );
  await type(attic, steps('readers:unseal', { ...filled, office: 'n3' }));
  expect((await attic.cli(['get', 'db/password'])).stdout).toBe('hunter2\n');
  expect((await attic.cli(['ls', '--unreadable', '--quiet'])).stdout).toBe('db/dump\n');

  const list = readFileSync(file('hosts.txt'), 'utf8').replace(/^n3 .*\n/m, '');
  expect((await attic.cli(['recovery', 'set', '-'], list)).stderr).toMatch(
    /lack the identity of n3, which is needed to decrypt 1 file/,
  );
});
