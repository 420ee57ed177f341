/** The `recovery` commands on real daemons, following docs/how-to/back-up.md. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { until } from '../support/cluster.ts';
import { type Machine, Machines } from '../support/guide-machines.ts';
import {
  HOSTS,
  setUpRecoveryKeys,
  setUpWithoutUsers,
  untilHeldBy,
  untilSettled,
} from '../support/guide-procedures.ts';
import { loseShare } from '../support/lost-share.ts';
import { guide, steps } from '../support/pages.ts';

let machines: Machines;
let laptop: Machine;
let [attic, cellar, office] = [] as unknown as readonly [Machine, Machine, Machine];
let keyId: string;

beforeAll(async () => {
  machines = await Machines.start(HOSTS);
  laptop = machines.get('laptop');
  [attic, cellar, office] = [machines.get('attic'), machines.get('cellar'), machines.get('office')];
  await setUpWithoutUsers(machines);
  const key = { name: 'release', suite: 'ed25519', threshold: 3, parties: 3 };
  ({ keyId } = await attic.post<KeyView>('/v1/keys', key));
  await attic.post('/v1/keys', { name: 'box', suite: 'x25519', threshold: 2, parties: 3 });
});
afterAll(() => machines?.stop());

it('protects existing keys, and saves a snapshot that a recovery key opens', async () => {
  expect(await setUpRecoveryKeys(machines)).not.toContain('warning');
  await attic.post('/v1/keys/release/refresh', {});
  await untilHeldBy(machines.hosts, 'release');
  await machines.follow(guide('snapshot:save'));
  expect(await machines.follow(guide('snapshot:verify'))).toContain('release');
  const keys = { 'cellar.key': 'cellar.key -i office.key', 'app.tar.gz': 'hosts.txt' };
  await laptop.sh(steps('offline:snapshot', keys));
  await machines.follow(`laptop$ scp app.sig attic:
    attic$ bzzz verify release --file hosts.txt --signature-file app.sig`);
});

it('refuses a wrong list, and keeps the current one', async () => {
  const shown = (await attic.cli(['recovery', 'show'])).stdout;
  const list = laptop.read('hosts.txt');
  const box = (await attic.cli(['key', 'export', 'box', '--format', 'age'])).stdout.trim();
  const wrong: Readonly<Record<string, string>> = {
    'lists no hosts': '# nothing\n',
    'host "shed" not found': list.replace(/^office/m, 'shed'),
    'belongs to another host': list.replace(/^(?:attic|cellar)/gm, (name) =>
      name === 'attic' ? 'cellar' : 'attic',
    ),
    'this is a private key': laptop.read('attic.key'),
    'key box cannot be a recovery key': list.replace(/age1\w+/, box),
  };
  for (const [error, text] of Object.entries(wrong))
    expect((await attic.cli(['recovery', 'set', '-'], text)).stderr).toContain(error);
  expect((await attic.cli(['recovery', 'show'])).stdout).toBe(shown);
  expect((await attic.cli(['recovery', 'set', '-'], shown)).stdout).toBe(shown);
  const wrapped = await attic.cli([
    'recovery',
    'keygen',
    'attic',
    '--out',
    join(attic.home, 'x'),
    '--to',
    box,
  ]);
  expect(wrapped.stderr).toContain('key box cannot protect a recovery key');
});

it('restores a damaged share of a key without a spare holder from its seal', async () => {
  await loseShare(attic, keyId, 'damage');
  await untilSettled(machines);
  const other = await attic.cli(['recovery', 'unlock', '-i', '-'], laptop.read('cellar.key'));
  expect([other.code, other.stderr]).toEqual([2, expect.stringContaining('it belongs to cellar')]);
  expect(await attic.get('/v1/recovery')).toMatchObject({ unlockedUntil: null });
  const printed = await machines.follow(guide('recovery:unlock'));
  expect(printed).toMatch(/^share restored +release$/m);
  const signed = await cellar.post('/v1/sign', { key: 'release', message: '01' });
  expect(signed).toMatchObject({ signers: expect.arrayContaining([attic.peerId]) });
});

it('takes the share in a snapshot from a pasted key, without consenting to a recovery', async () => {
  for (const node of [cellar, office])
    await node.json(['recovery', 'unlock', '-i', '-'], laptop.read(`${node.name}.key`));
  const filled = { 'attic,cellar': 'attic,cellar,office --dry-run' };
  await laptop.sh('scp lab.snap attic:');
  const printed = await machines.follow(guide('recovery:key-from-snapshot', filled));
  expect(printed).toMatch(/would be recovered/);
  expect(printed).not.toContain('has no share');
});

it('deletes the list only after confirmation', async () => {
  expect((await office.cli(['recovery', 'clear'])).code).toBe(2);
  const { cluster: name } = await office.get<{ cluster: string }>('/v1/roster');
  expect(await office.json(['recovery', 'clear', '--yes', name])).toMatchObject({ hosts: [] });
});

it('counts the files that only a departing host can read, and decrypts them afterwards', async () => {
  const large = 'a secret line\n'.repeat(30_000);
  await office.json(['put', 'db/password', '-', '--for', 'self'], 'hunter2\n');
  await office.json(['put', 'db/dump', '-', '--for', 'self'], large);
  await office.json(['put', 'db/shared', '-', '--for', 'cellar'], 'shared\n');
  await until('attic has the files', async () =>
    /^(?=.*db\/password)(?=.*db\/dump)/s.test(await attic.sh(steps('readers:only-for'))),
  );
  const counted = /2 files are encrypted only for office.*bzzz ls --only-for office/;
  expect((await attic.cli(['roster', 'replace', 'office', 'cellar', '--dry-run'])).stdout).toMatch(
    counted,
  );
  await expect(office.sh('bzzz leave', 'wrong')).rejects.toThrow(counted);
  await cellar.cli(['roster', 'remove', 'office', '--force']);
  expect((await attic.cli(['roster', 'remove', 'office', '--json'])).code).toBe(8);
  expect((await attic.cli(['roster', 'remove', 'office', '--force'])).stderr).toMatch(counted);

  const lost = '2 files are encrypted only for hosts that are no longer members';
  await until('status warns', async () => (await attic.sh('bzzz status')).includes(lost));
  expect((await attic.cli(['get', 'db/password'])).stderr).toContain('bzzz offline unseal');
  // The snapshot is incomplete, because key release needed all three hosts.
  await attic.attempt('bzzz snapshot save after.snap');
  await laptop.sh('scp attic:after.snap.incomplete lab.snap');
  expect((await laptop.attempt('bzzz snapshot verify lab.snap')).output).toContain(lost);
  const [get, unseal = '', put] = steps('readers:unseal', { 'cellar,attic': 'cellar' }).split('\n');
  await machines.follow(`attic$ ${get}\nlaptop$ scp attic:password.sealed .`);
  await expect(laptop.sh(unseal.replace('office', 'cellar'))).rejects.toThrow(
    'encrypted only for office',
  );
  await machines.follow(`laptop$ ${unseal}\nlaptop$ scp password attic:\nattic$ ${put}`);
  expect((await attic.cli(['get', 'db/password'])).stdout).toBe('hunter2\n');
  expect((await attic.cli(['ls', '--unreadable', '--quiet'])).stdout).toBe('db/dump\n');

  const list = laptop.read('hosts.txt').replace(/^office .*\n/m, '');
  expect((await attic.cli(['recovery', 'set', '-'], list)).stderr).toMatch(
    /lack the identity of office, which is needed to decrypt 1 file/,
  );
});
