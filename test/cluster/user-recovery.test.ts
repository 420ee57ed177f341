/** The access list reaches new hosts, and survives the restore of a host and of the whole site. */

import { globSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { formatHistory } from '../../src/access/history-file.ts';
import { nextList, type SignedList } from '../../src/access/list.ts';
import type { HostAddress } from '../../src/access/types.ts';
import { openSnapshot } from '../../src/backup/snapshot/read.ts';
import type { ClusterId } from '../../src/base/brands.ts';
import { admin, firstList, signedBy, user } from '../access/support.ts';
import { listBody, tryLogIn } from '../auth/user-client.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, run, type TestNode, until } from '../support/cluster.ts';
import { protect } from '../support/recovery.ts';

let cluster: Cluster;
let [attic, cellar, office] = [] as unknown as [TestNode, TestNode, TestNode];
let clusterId: ClusterId;
let recoveryKeys: ReadonlyMap<string, string>;
/** The addresses and pins from before any restore. */
let link: readonly HostAddress[];
const history: SignedList[] = [];

const file = (name: string): string => join(cluster.home, name);
const head = (): SignedList => history.at(-1)!;
const accessOf = (node: TestNode) =>
  node.get<{ mode: string; hash: string; clusterId: ClusterId; hosts: HostAddress[] }>(
    '/v1/access',
  );
const tokensOf = async (node: TestNode) =>
  (await node.get<{ name: string }[]>('/v1/tokens')).map(({ name }) => name);

const serves = (node: TestNode) =>
  until(`${node.name} serves the last list`, async () => {
    const { mode, hash, hosts } = await accessOf(node);
    return (
      mode === 'serving' && hash === head().hash && hosts.some(({ name }) => name === node.name)
    );
  });

async function logIn({ peerId, port }: TestNode, name: string): Promise<string> {
  const { pin } = link.find((host) => host.peerId === peerId)!;
  const { status, text } = await tryLogIn({ clusterId, peerId, port, pin }, name);
  return status === 200 ? 'ok' : text;
}

async function remove(name: string): Promise<void> {
  const users = head().list.users.filter((one) => one.name !== name);
  history.push(signedBy(nextList([head()], { users }), 'lead'));
  await attic.post('/v1/access', listBody(head()));
}

async function lose(node: TestNode): Promise<void> {
  await node.kill();
  rmSync(node.dataDir, { recursive: true });
}

beforeAll(async () => {
  cluster = await Cluster.start(1);
  attic = cluster.founder;
  ({ clusterId } = await accessOf(attic));
  const users = ['ann', 'ben', 'cat', 'dan', 'eve'].map((name) => user(name));
  history.push(firstList([admin('lead'), ...users], { clusterId }));
});
afterAll(() => cluster?.stop());

it('gives the list to an invited host, and advises one whose invitation is older', async () => {
  office = await cluster.prepare();
  await attic.post('/v1/access/init', listBody(head()));
  // `cellar` joins first, because a host without the list cannot approve one that has it.
  cellar = await cluster.add();
  await serves(cellar);
  await office.start();
  // `office` seals its state before it has a list or a TLS key.
  recoveryKeys = await protect(cluster);
  await until('a warning', async () => {
    const { warnings } = await attic.get<{ warnings: string[] }>('/v1/status');
    return warnings.join().includes(`${office.name} has no access list`);
  });
  expect((await office.cli(['doctor'])).stdout).toMatch(/this host has no access list.*--from/s);
  await office.post('/v1/access/init', listBody(head()));
  await attic.post('/v1/keys', {
    name: 'ca',
    suite: 'ed25519',
    threshold: 2,
    parties: 3,
    guard: null,
  });
  link = await until('all addresses', async () => {
    const { hosts } = await accessOf(attic);
    return hosts.length === 3 && hosts;
  });
});

it('updates a removed host that rejoins', async () => {
  await until('the removal', () => cluster.change(attic, 'remove', cellar));
  await cellar.kill();
  await remove('ann');
  const { invitation } = await until('a voter', () =>
    Promise.any(
      [attic, office].map((node) => node.post<{ invitation: string }>('/v1/invitations')),
    ),
  );
  expect((await cellar.cli(['join', invitation])).stderr).toContain('includes an access list');
  cellar.spawn();
  await cluster.approve(cellar);
  await serves(cellar);
  expect(await logIn(cellar, 'ann')).toContain('no user of this cluster');
});

it('resumes a host from an old backup once the others confirm its list', async () => {
  for (const name of ['ben', 'ci']) await cellar.post('/v1/tokens', { name, may: ['read'] });
  writeFileSync(file('pass'), 'five random words are better', { mode: 0o600 });
  const backup = [file('cellar.backup'), '--passphrase-file', file('pass')];
  await backUp(cellar, file('cellar.backup'), file('pass'));
  await lose(cellar);
  await remove('ben');
  await cellar.json(['restore', ...backup]);
  await cellar.start();
  await serves(cellar);
  expect(await logIn(cellar, 'eve')).toBe('ok');
  expect(await logIn(cellar, 'ben')).toContain('no user of this cluster');
  await until('the revocation', async () => (await tokensOf(cellar)).join() === 'ci');
  // The owner may have been shown the list just before the others confirmed it.
  const items = [{ kind: 'access', id: head().hash }];
  expect(await cellar.post('/v1/resume', { items })).toEqual({ resumed: [] });
});

it('saves a snapshot after a change of the list', async () => {
  for (const name of ['cat', 'dan', 'ci']) await office.post('/v1/tokens', { name, may: ['read'] });
  await cluster.meshed();
  await attic.json(['snapshot', 'save', file('lab.snap')]);
  await office.kill();
  mkdirSync(file('snapshots'));
  writeFileSync(join(attic.dataDir, 'config.yaml'), `snapshot: {dir: ${file('snapshots')}}\n`);
  process.kill(attic.pid, 'SIGHUP');
  const saved = () =>
    until(
      'an automatic snapshot',
      async () => {
        const all = await Promise.all(
          globSync(file('snapshots/*.snap')).map((path) => openSnapshot(path)),
        );
        return all.some(({ accessLists }) => accessLists.at(-1)?.hash === head().hash);
      },
      180_000,
      500,
    );
  await saved();
  await remove('cat');
  await saved();
  await attic.json(['snapshot', 'save', file('lab.snap')]);
  const { stdout } = await attic.cli(['snapshot', 'verify', file('lab.snap')]);
  expect(stdout).toMatch(/access list:? +version 4 \(\S+\), 3 users/);
});

it('refuses users after a site restore, until the owner has applied a history and resumed', async () => {
  await remove('dan');
  await Promise.all(cluster.nodes.map(lose));
  const restore = [
    'snapshot',
    'restore',
    file('lab.snap'),
    '--hosts',
    `${attic.name},${office.name}`,
    '--yes',
    'lab',
  ];
  for (const node of [attic, office])
    await node.json([...restore, '-i', recoveryKeys.get(node.name)!]);
  // The seal of `office` predates the removal of cat, and the snapshot predates that of dan.
  await office.start();
  await until('the listener', async () => (await logIn(office, 'dan')).includes('was restored'));
  expect((await tokensOf(office)).sort()).toEqual(['ci', 'dan']);
  const { stdout } = await office.cli(['resume', '--list']);
  expect(stdout).toMatch(/access:list \(version 4, 3 users.*\n {2}dan: .*may lack removals/s);

  writeFileSync(file('outdated'), formatHistory(history.slice(0, 2)));
  expect((await office.cli(['resume', file('outdated')])).stderr).toMatch(
    /applied 0 .*requires confirmation/s,
  );

  const forged = signedBy(nextList([history[3]!], {}), 'dan');
  writeFileSync(file('forged'), formatHistory([forged]));
  await expect(office.json(['resume', file('forged'), '--yes'])).rejects.toThrow(
    'does not continue',
  );
  await expect(office.post('/v1/resume/lists', { lists: [listBody(forged).list] })).rejects.toThrow(
    'does not continue',
  );

  writeFileSync(
    file('history'),
    `\ufeff${formatHistory(history).replaceAll('\n', '\r\n')}`,
    'utf16le',
  );
  expect(await office.json(['resume', file('history'), '--yes'])).toMatchObject({
    applied: 1,
    resumed: [{ kind: 'access', id: head().hash }, { name: 'ci' }],
  });
  await attic.start();
  await serves(office);
  expect(await logIn(office, 'eve')).toBe('ok');
  expect(await logIn(office, 'dan')).toContain('no user of this cluster');
  expect(await accessOf(attic)).toMatchObject({ mode: 'suspended' });
});

it('keeps the users out of support bundles', async () => {
  await attic.json(['bundle', '--out', file('bundle.tar.gz')]);
  const { stdout } = await run('tar', ['-xzOf', file('bundle.tar.gz')]);
  expect(stdout).toContain('access-suspended');
  expect(stdout).not.toMatch(/\beve\b|SHA256:/);
});
