/** P5: a leader whose file system is frozen says so, steps aside, and returns after the thaw. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { chmodSync, closeSync, mkdirSync, openSync, readFileSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { PeerResponse, StatusResponse } from '../../src/schemas/schemas.ts';
import { bzzzPath, Cluster, type TestNode, until } from '../support/cluster.ts';
import { whyNoDisk } from '../support/small-disk.ts';

const run = (program: string, ...args: string[]): void =>
  void execFileSync(program, args, { stdio: 'pipe' });
const canFreeze = (): boolean =>
  whyNoDisk() === undefined &&
  spawnSync('sh', ['-c', 'losetup -f && command -v mkfs.ext4 && command -v fsfreeze']).status === 0;

const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';
const put = (node: TestNode, bytes: string) =>
  node.post('/v1/records/put', { address: PAGE, bytes, encoding: 'utf8' });
const sign = (node: TestNode, message: string) =>
  node.post('/v1/sign', { key: 'release', message, encoding: 'utf8' });
const status = (node: TestNode) => node.get<StatusResponse>('/v1/status');
const leaderOn = async (node: TestNode) =>
  (await node.get<{ peerId: string }>('/v1/leader')).peerId;

it.skipIf(!canFreeze())('a leader with a frozen disk steps aside, and returns', async () => {
  const cluster = await Cluster.start(2, { BZZZ_MIN_TERM: '1s' });
  const { founder } = cluster;
  const { invitation } = await founder.json<{ invitation: string }>(['invite']);
  const node = await cluster.create();
  const [image, disk] = [join(node.home, 'disk.img'), node.dataDir];
  let stopDaemon = async (): Promise<void> => {};
  onTestFinished(async () => {
    // These fail if the test has already thawed the disk, or could not mount it.
    spawnSync('fsfreeze', ['--unfreeze', disk]);
    await stopDaemon();
    spawnSync('umount', [disk]);
    await cluster.stop();
  });
  mkdirSync(disk);
  run('truncate', '-s', '512M', image);
  run('mkfs.ext4', '-q', image);
  run('mount', '-o', 'loop', image, disk);
  rmdirSync(join(disk, 'lost+found'));
  chmodSync(disk, 0o700);
  const { peerId: peer } = await node.json<{ peerId: string }>(['join', invitation]);
  // The log is on the same disk, so that a blocking write of a line would freeze the whole daemon.
  const log = openSync(join(disk, 'daemon.log'), 'a', 0o600);
  const env = { ...process.env, ...node.env };
  const daemon = spawn(bzzzPath, ['daemon'], { env, stdio: ['ignore', 'ignore', log] });
  closeSync(log);
  const exit = new Promise((resolve) => daemon.once('exit', resolve));
  stopDaemon = async () => {
    daemon.kill('SIGKILL');
    await exit;
  };
  await cluster.node(1).post('/v1/roster/approve', { change: 'admit', peer });
  const { peerId } = await until('it is ready', async () => {
    const now = await status(node);
    return now.ready && now;
  });
  const seen = async () =>
    (await founder.get<PeerResponse[]>('/v1/peers')).find((peer) => peer.peerId === peerId);
  const leads = () =>
    until('it leads', async () => {
      if ((await leaderOn(founder)) === peerId) return true;
      await founder.post('/v1/leader/transfer', { to: peerId });
      return false;
    });
  await leads();
  await founder.json(['key', 'create', 'release', '--threshold', '2', '--parties', '3']);
  await until('it signs', () => sign(node, 'before'));

  run('fsfreeze', '--freeze', disk);
  const waiting = await Promise.allSettled([sign(node, 'waiting'), put(node, 'waiting')]);
  expect(waiting).toMatchObject(Array(2).fill({ reason: { code: 'DISK_FAILED' } }));
  const unsent = { code: 'DISK_FAILED', details: { sent: false } };
  await expect(sign(node, 'refused')).rejects.toMatchObject(unsent);
  const readiness = spawnSync('curl', [
    '-s',
    '--unix-socket',
    node.socketPath,
    'http://bzzz/readyz',
  ]);
  expect(String(readiness.stdout)).toContain('the disk has not responded');
  expect((await status(node)).warnings.join()).toContain('leader election on this host stopped');
  expect((await node.cli(['doctor'])).stdout).toContain('the disk has not responded');

  await until('the others know', async () => (await seen())?.ready === false);
  expect((await founder.cli(['peers'])).stdout).toContain('disk stalled');
  for (const command of ['status', 'doctor'])
    expect((await founder.cli([command])).stdout).toContain('the disk of n3 is stalled');
  await until('another leader', async () => (await leaderOn(founder)) !== peerId);
  await Promise.all([sign(founder, 'meanwhile'), put(founder, 'meanwhile')]);

  run('fsfreeze', '--unfreeze', disk);
  await until('it is ready again', async () => (await status(node)).ready && (await seen())?.ready);
  expect((await seen())?.disk).toBeUndefined();
  await Promise.all([sign(node, 'after'), put(node, 'after')]);
  await leads();
  daemon.kill('SIGTERM');
  expect(await exit).toBe(0);
  const lines = readFileSync(join(disk, 'daemon.log'), 'utf8');
  expect(lines).toMatch(/not ready: cannot write.*passing again.*"stopped"/s);
});
