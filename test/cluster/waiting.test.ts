/** `bzzz daemon --wait` on a host that has no cluster yet, with real daemons and system users. */
import { execFile } from 'node:child_process';
import { chmodSync, globSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { parseInvitation } from '../../src/roster/invitation.ts';
import type { RecoveryListView } from '../../src/schemas/recovery-schemas.ts';
import type { StatusResponse } from '../../src/schemas/schemas.ts';
import { loadGenesis } from '../../src/storage/cluster.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { loadIdentity, peerIdOf } from '../../src/storage/identity.ts';
import { initNode } from '../../src/storage/setup.ts';
import { bzzzPath, type RunResult, TestNode, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';

let home: string;
let groupSocket: string;
let node: TestNode;
const others: TestNode[] = [];

beforeEach(async () => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-wait-'));
  // Let members of the group reach the directory of the group socket.
  chmodSync(home, 0o711);
  mkdirSync(join(home, 'run'));
  chmodSync(join(home, 'run'), 0o750);
  groupSocket = join(home, 'run', 'control.sock');
  node = new TestNode('fresh', home, await freePort(), { BZZZ_GROUP_SOCKET: groupSocket });
  node.options = ['--wait'];
  node.spawn();
  await until('it waits', async () => (await status()).cluster === null);
});
afterEach(async () => {
  for (const one of [node, ...others.splice(0)]) if (one.running) await one.kill();
  rmSync(home, { recursive: true, force: true });
});

const status = (): Promise<Omit<StatusResponse, 'cluster'> & { cluster: string | null }> =>
  node.get('/v1/status');

/** Checks that the identity in the data directory belongs to the cluster's founder. */
async function expectFounderIdentity(cluster: string): Promise<void> {
  const paths = dataDirPaths(node.dataDir);
  const [key, genesis] = [await loadIdentity(paths), await loadGenesis(paths)];
  expect(genesis?.name).toBe(cluster);
  expect(key && peerIdOf(key)).toBe(genesis?.founder);
  expect(await status()).toMatchObject({ cluster, peerId: genesis?.founder });
}

/** Starts the founder of cluster `lab`, which can issue invitations. */
async function startFounder(): Promise<TestNode> {
  const founder = new TestNode('founder', join(home, 'founder'), await freePort(), {});
  others.push(founder);
  mkdirSync(founder.home, { mode: 0o700 });
  await founder.json(['init', '--cluster', 'lab']);
  await founder.start();
  return founder;
}

/** Runs a command as another user, who has no data directory. */
function asUser(uid: number, gid: number, args: readonly string[]): Promise<RunResult> {
  const env = { PATH: process.env.PATH, HOME: '/nowhere', BZZZ_GROUP_SOCKET: groupSocket };
  return new Promise((done) => {
    const options = { uid, gid, env, cwd: '/', encoding: 'utf8' } as const;
    const child = execFile(bzzzPath, args, options, (_, stdout, stderr) =>
      done({ code: child.exitCode, stdout, stderr, elapsedMs: 0 }),
    );
  });
}

describe('a daemon without a cluster', () => {
  it('reports its state and the next command, and exits with 0 when stopped', async () => {
    const shown = await node.cli(['status']);
    expect(shown.code).toBe(0);
    expect(shown.stdout).toMatch(/cluster +none\nready +no\n[\s\S]*`bzzz init --cluster NAME`/);
    const refused = await node.cli(['peers']);
    expect([refused.code, refused.stderr]).toEqual([3, expect.stringContaining('bzzz join')]);
    expect(await node.kill('SIGTERM')).toBe(0);
  });

  it('creates a cluster for a member of the group, and continues as its node', async ({ skip }) => {
    const gid = process.getgid?.() ?? 0;
    const probe = await asUser(65_534, gid, ['version']).catch((thrown: Error) => thrown);
    if (probe instanceof Error || probe.code !== 0) {
      console.warn('skipped: this user cannot run the program as another one');
      skip();
    }
    const { pid } = node;
    const outsider = await asUser(65_534, 65_534, ['init', '--cluster', 'lab']);
    expect([outsider.code, outsider.stderr]).toEqual([7, expect.stringContaining('sudo adduser')]);
    const made = await asUser(65_534, gid, ['init', '--cluster', 'lab', '--json']);
    expect(made.code, made.stderr).toBe(0);
    expect(JSON.parse(made.stdout)).toMatchObject({ dataDir: node.dataDir, created: true });
    // Invite immediately, as in `bzzz init && bzzz invite`.
    const invited = await asUser(65_534, gid, ['invite']);
    expect([invited.code, invited.stdout]).toEqual([0, expect.stringMatching(/^bzzz1/)]);
    await node.ready();
    expect(node.pid).toBe(pid);
    await expectFounderIdentity('lab');
    const again = await asUser(65_534, gid, ['init', '--cluster', 'lab', '--json']);
    expect(JSON.parse(again.stdout)).toEqual({ ...JSON.parse(made.stdout), created: false });
    const leaving = await asUser(65_534, gid, ['leave']);
    expect([leaving.code, leaving.stderr]).toEqual([
      7,
      expect.stringMatching(/(?:run:|sudo) bzzz leave/),
    ]);
  });

  it('joins a cluster, with the same output as a join without a daemon', async () => {
    const founder = await startFounder();
    const { invitation } = await founder.json<{ invitation: string }>(['invite']);
    const bad = await node.cli(['join', `${invitation}x`]);
    expect([bad.code, bad.stderr]).toEqual([2, expect.stringContaining('INVALID_INVITATION')]);
    expect((await status()).cluster).toBeNull();
    const joined = await node.json<object>(['join', invitation]);
    // The host is already a member when the next command runs.
    expect(await status()).toMatchObject({ role: 'persistent' });
    const alone = new TestNode('alone', join(home, 'alone'), 0, {});
    expect(Object.keys(joined)).toEqual(Object.keys(await alone.json(['join', invitation])));
    await node.ready();
    expect(await status()).toMatchObject({ cluster: 'lab', role: 'persistent' });
    const again = await node.cli(['join', invitation]);
    expect([again.code, again.stdout]).toEqual([0, expect.stringContaining('already a member')]);
  });
});

it('creates a cluster with an administrator, whose recovery list takes effect as its hosts join', async () => {
  const list = join(home, 'hosts.txt');
  const keygen = ['recovery', 'keygen', 'fresh', 'cellar', 'office', '--out-dir', home];
  writeFileSync(list, (await node.cli(keygen)).stdout);
  const fingerprint = `SHA256:${'A'.repeat(43)}`;
  const init = ['init', '--cluster', 'lab', '--admin', `ada=${fingerprint}`, '--recovery', list];
  const group = new ControlClient({ socketPath: groupSocket, timeoutMs: 30_000 });
  const admins = [{ name: 'ada', sshKeys: [fingerprint] }];
  const recovery = [{ host: 'fresh', recipient: 'age1', passKey: 'bzzzpass1' }];
  for (const [path, json] of [
    ['/v1/setup/init', { cluster: 'lab', admins }],
    ['/v1/setup/join', { invitation: 'any', recovery }],
  ] as const) {
    await expect(group.call('POST', path, { json })).rejects.toThrow('restricted to the user');
  }

  await node.json(init);
  expect(await status()).toMatchObject({ hardened: true });
  const sameList = ['access', 'init', 'ada', '--ssh-key', fingerprint];
  expect(await node.json(sameList)).toMatchObject({ status: 'unchanged' });
  const listOf = async (host: TestNode) => {
    const { hosts, warnings } = await host.get<RecoveryListView>('/v1/recovery');
    return [hosts.map(({ name }) => name).join(), warnings.length];
  };
  expect(await listOf(node)).toEqual(['fresh', 2]);
  await node.kill();
  await node.start();
  expect(await node.json(init)).toMatchObject({ created: false });

  const invited = await node.json<{ invitation: string }>(['invite']);
  expect(invited).toMatchObject({ hasRecoveryList: true });
  const cellar = new TestNode('cellar', join(home, 'cellar'), await freePort(), {});
  others.push(cellar);
  await cellar.json(['join', invited.invitation, '--recovery', list]);
  await cellar.start();
  for (const host of [node, cellar])
    await expect.poll(() => listOf(host)).toEqual(['fresh,cellar', 1]);
  await expect
    .poll(() => globSync('snapshots/*.snap', { cwd: node.dataDir }), { timeout: 90_000 })
    .not.toEqual([]);

  await cellar.json(['recovery', 'clear', '--yes', 'lab']);
  await cellar.kill();
  await cellar.start();
  expect(await listOf(cellar)).toEqual(['', 0]);
}, 240_000);

it('hardens a cluster that was created without a daemon before its first invitation', async () => {
  const founder = new TestNode('founder', join(home, 'founder'), await freePort(), {});
  others.push(founder);
  await founder.json(['init', '--cluster', 'lab', '--admin', `ada=SHA256:${'A'.repeat(43)}`]);
  founder.spawn();
  const { invitation } = await until('an invitation', () =>
    founder.post<{ invitation: string }>('/v1/invitations'),
  );
  const { checkpoint, accessList } = parseInvitation(invitation);
  expect([checkpoint.epoch, typeof accessList]).toEqual([1, 'string']);
});

it('joins again without a restart after it was refused or removed', async () => {
  const founder = await startFounder();
  const invite = async (): Promise<string> =>
    (await founder.json<{ invitation: string }>(['invite'])).invitation;
  const { pid } = node;
  const late = await invite();
  const [{ id = '' } = {}] = await founder.json<{ id: string }[]>(['invite', 'ls']);
  await founder.json(['invite', 'revoke', id]);
  expect((await node.cli(['join', late])).stderr).toContain('revoked');
  await node.json(['join', await invite()]);
  await node.ready();
  const { peerId } = await status();
  await node.cli(['roster', 'remove', peerId]);
  await founder.json(['roster', 'remove', peerId]);
  await until('it knows', async () => (await status()).warnings.join().includes('removed'));
  await node.json(['join', await invite()]);
  await node.ready();
  expect(await status()).toMatchObject({ peerId, role: 'persistent' });
  expect(node.pid).toBe(pid);
});

describe('racing setup requests leave one complete identity or none', () => {
  it('only one of several concurrent requests succeeds', async () => {
    const names = ['lab', 'home', 'den', 'attic'];
    const ran = await Promise.allSettled(
      names.map((cluster) => node.post<{ cluster: string }>('/v1/setup/init', { cluster })),
    );
    const made = ran.flatMap((one) => (one.status === 'fulfilled' ? [one.value.cluster] : []));
    expect(made).toHaveLength(1);
    const refused = ran.filter(({ status: how }) => how === 'rejected');
    for (const one of refused) {
      expect(one).toMatchObject({ reason: { code: 'ALREADY_INITIALISED', exit: 8 } });
    }
    await node.ready();
    await expectFounderIdentity(made[0] ?? '');
  });

  it('a request completes even if its client disconnects', async () => {
    const body = JSON.stringify({ cluster: 'lab' });
    const socket = connect(node.socketPath);
    const head = 'POST /v1/setup/init HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n';
    socket.write(`${head}Content-Length: ${body.length}\r\n\r\n${body}`, () => socket.destroy());
    await node.ready();
    await expectFounderIdentity('lab');
  });

  it('after a failed request, the daemon keeps waiting and accepts the next', async () => {
    writeFileSync(join(node.dataDir, 'db'), 'in the way');
    expect((await node.cli(['init', '--cluster', 'home'])).code).toBe(1);
    expect((await status()).cluster).toBeNull();
    rmSync(join(node.dataDir, 'db'));
    await node.json(['init', '--cluster', 'lab']);
    await node.ready();
    await expectFounderIdentity('lab');
  });

  it('the daemon picks up a data directory that was initialized without it', async () => {
    await initNode(node.dataDir, 'lab', 'fresh');
    await node.ready();
    await expectFounderIdentity('lab');
  });
});
