/** Changes of the members, and their approvals, with real daemons. The tests of each cluster build on each other. */

import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { COMPAT_DIR } from '../../scripts/release/recordings.ts';
import { parseLink } from '../../src/access/link.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { encodeInvitation, parseInvitation } from '../../src/roster/invitation.ts';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { testArchive } from '../support/archive-checks.ts';
import { bzzzPath, Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { oldReleaseMissing, openOldRelease } from '../support/old-release.ts';
import { steps } from '../support/pages.ts';
import { patchedLaunchOptions } from '../support/patched-daemon.ts';
import { protect } from '../support/recovery.ts';
import { Users } from '../support/users.ts';
import { type Receiver, startReceiver } from '../support/webhook-receiver.ts';

const rosterOf = (node: TestNode) => node.get<RosterResponse>('/v1/roster');
const namesOn = async (node: TestNode, only = (_: RosterResponse['members'][number]) => true) =>
  (await rosterOf(node)).members
    .filter(only)
    .map(({ name }) => name)
    .sort()
    .join();
const hasVoters = (node: TestNode, names: string) =>
  until(
    `the voters are ${names}`,
    async () => (await namesOn(node, ({ voter }) => voter)) === names,
  );
const hasWarning = (node: TestNode, text: string) =>
  until(`${node.name} warns: ${text}`, async () =>
    (await node.get<{ warnings: string[] }>('/v1/status')).warnings.some((one) =>
      one.includes(text),
    ),
  );

/** Starts a host with an invitation, without waiting for its admission. */
async function knock(
  cluster: Cluster,
  inviter: TestNode,
  env: NodeJS.ProcessEnv = {},
  alter = (invitation: string) => invitation,
): Promise<TestNode> {
  const invitation = alter((await inviter.json<{ invitation: string }>(['invite'])).invitation);
  const node = await cluster.create();
  node.peerId = (await node.json<{ peerId: string }>(['join', invitation])).peerId;
  if (env.CHANGE) node.program = join(import.meta.dirname, '../support/patched-daemon.ts');
  node.spawn(env);
  node.program = bzzzPath;
  return node;
}

async function admit(
  cluster: Cluster,
  inviter: TestNode,
  approver: Pick<TestNode, 'json'>,
  env = {},
): Promise<TestNode> {
  const node = await knock(cluster, inviter, env);
  await approver.json(['roster', 'approve', node.peerId]);
  await node.ready();
  return node;
}

async function expectWaiting(node: TestNode, ...words: string[]): Promise<string> {
  const { code, stderr } = await node.cli(words);
  expect({ code, stderr }).toMatchObject({
    code: 7,
    stderr: expect.stringContaining('APPROVAL_REQUIRED'),
  });
  return stderr;
}

describe('a new cluster', () => {
  let cluster: Cluster;
  let users: Users;
  let receiver: Receiver;
  let [a, b, m, spare] = [] as unknown as [TestNode, TestNode, TestNode, TestNode];
  let trigger: string;

  beforeAll(async () => {
    receiver = await startReceiver();
    const patched = await patchedLaunchOptions();
    cluster = await Cluster.start(
      1,
      { BZZZ_NOTIFY_URL: receiver.url, BZZZ_LOG_LEVEL: 'debug' },
      (i) => (i === 2 ? patched : undefined),
    );
    a = cluster.founder;
    trigger = join(cluster.home, 'compromised');
  });
  afterAll(async () => {
    await cluster?.stop();
    receiver?.close();
  });

  it('is hardened without users, and admits its second host alone', async () => {
    expect(await rosterOf(a)).toMatchObject({ hardened: true, epoch: 1 });
    await Users.init(cluster);
    b = await cluster.add();
  });

  it('tells everyone how to approve the third host, and then has three voters', async () => {
    const CHANGE = join(import.meta.dirname, '../support/faulty/lone-endorser.ts');
    m = await knock(cluster, a, { CHANGE, COMPROMISED: trigger });
    const command = `sudo bzzz roster approve ${m.peerId}`;
    for (const node of [a, b, m]) await hasWarning(node, command);
    await until('the webhook', async () =>
      receiver.bodies.some(({ text }) => text.includes(`${command}\` on n2`)),
    );
    expect(await a.json(['roster', 'approve', m.peerId])).toMatchObject({ state: 'waiting' });
    expect((await b.cli(['roster', 'approve', 'n3'])).stderr).toContain('not a full peer ID');
    await type(b, steps('hosts:approve', { 'PEER-ID': m.peerId }));
    await hasVoters(a, 'n1,n2,n3');
    await cluster.meshed();
  });

  it('lets one administrator add a host and change the voters', async () => {
    users = await Users.init(cluster);
    await users.admin.json(['key', 'create', 'release']);
    spare = await admit(cluster, a, users.admin);
    await cluster.meshed();
    await users.admin.json(['roster', 'promote', 'n4']);
    await users.admin.json(['roster', 'demote', 'n4']);
    await hasVoters(b, 'n1,n2,n3');
  });

  it('does not admit an approved host whose invitation names another access list', async () => {
    const node = await knock(cluster, m, {}, (text) =>
      encodeInvitation({ ...parseInvitation(text), accessList: 'a'.repeat(64) }),
    );
    await hasWarning(a, 'has other users or an outdated or forged roster');
    expect(await a.json(['roster', 'approve', node.peerId])).toMatchObject({ state: 'waiting' });
    await node.kill();
    // A genuine invitation does not cure the host.
    const { invitation } = await b.json<{ invitation: string }>(['invite']);
    await node.json(['join', invitation]);
    node.spawn();
    await hasWarning(node, `roster approve ${node.peerId}`);
    expect(await namesOn(a)).not.toContain(node.name);
    await node.kill();
  });

  it('lets a compromised leader change no member and use no key', async () => {
    const { epoch } = await rosterOf(a);
    const refusals = () => readFileSync(a.logFile, 'utf8').split('required endorsements').length;
    async function attempt(attack: () => Promise<unknown>): Promise<void> {
      // A new term ends the leader's earlier attempt.
      for (const leader of [b, m]) {
        await until(`${leader.name} leads`, async () => {
          await b.cli(['leader', 'transfer', leader.name]);
          return (await a.get<{ peerId: string }>('/v1/leader')).peerId === leader.peerId;
        });
      }
      writeFileSync(trigger, '');
      const before = refusals();
      await attack();
      await until('a voter refuses the entry', async () => {
        if (refusals() > before) return true;
        // On a busy machine, the host can lose the leadership again before it has proposed the change.
        if ((await a.get<{ peerId: string }>('/v1/leader')).peerId === m.peerId) return false;
        await b.cli(['leader', 'transfer', m.name]);
        await attack();
        return false;
      });
      expect((await rosterOf(a)).epoch).toBe(epoch);
    }
    for (const [verb, host] of [
      ['remove', 'n1'],
      ['promote', 'n4'],
      ['demote', 'n2'],
    ] as const) {
      await attempt(() => m.cli(['roster', verb, host]));
      await m.json(['roster', 'deny', host]);
    }
    let own: TestNode | undefined;
    await attempt(async () => {
      own ??= await knock(cluster, m);
    });
    await own?.kill();
    const signed = await m.cli(['sign', 'release', '--message', 'forged']);
    expect(signed).toMatchObject({ code: 7, stderr: expect.stringMatching(/n[12]/) });
  }, 600_000);

  it('lets the other two operators replace that leader, which commits nothing', async () => {
    expect((await a.get<{ peerId: string }>('/v1/leader')).peerId).toBe(m.peerId);
    const replace = ['roster', 'replace', 'n3', 'n4'];
    await a.json([...replace, '--yes', 'n3', '--no-wait']);
    await a.cli([...replace, '--deny']);
    expect(await a.json(['roster', 'deny', 'n3'])).toEqual({ withdrawn: [] });
    await a.json([...replace, '--yes', 'n3', '--no-wait']);
    expect(await namesOn(a)).toBe('n1,n2,n3,n4');
    await hasWarning(b, `sudo bzzz roster replace n3 ${spare.peerId}`);
    await b.json(['roster', 'replace', 'n3', 'n4', '--yes', 'n3']);
    await hasVoters(a, 'n1,n2,n4');
    await m.kill();
    rmSync(trigger);
    const history = await a.get<{ change: string }[]>('/v1/roster/history');
    expect(history.map(({ change }) => change)).not.toContain('recover');
    const { parties } = await spare.get<KeyView>('/v1/keys/release');
    expect(parties.map(({ peerId }) => peerId).sort()).toEqual(
      [a, b, spare].map(({ peerId }) => peerId).sort(),
    );
  });

  it("makes the new host a witness of the administrator's old link", async () => {
    const { link } = await users.admin.json<{ link: string }>(['access', 'link']);
    const { hardened, hosts } = parseLink(link);
    expect([hardened, hosts.map(({ name }) => name).sort()]).toEqual([true, ['n1', 'n2', 'n4']]);
  });

  it('lets a host leave, and the survivor of two continue alone', async () => {
    await spare.json(['leave']);
    await spare.kill();
    await until('the host has left', async () => (await namesOn(a)) === 'n1,n2');
    await b.kill();
    expect(await expectWaiting(a, 'roster', 'remove', 'n2', '--force')).toContain(
      'roster recover --voters',
    );
    await a.json(['roster', 'recover', '--voters', 'n1', '--yes', 'lab']);
    await hasWarning(a, 'can change the members alone');
    await a.json(['roster', 'remove', 'n2', '--force']);
    await cluster.add();
  });
});

describe.skipIf(oldReleaseMissing())('a cluster that the previous release has not hardened', () => {
  let cluster: Cluster;
  afterAll(() => cluster?.stop());

  it('is hardened by two owners, and continues from a snapshot', async () => {
    cluster = await Cluster.start(3, {}, undefined, openOldRelease().program);
    const live = [...cluster.nodes];
    const [a, b, c] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    const recoveryKeys = await protect(cluster);
    await Users.init(cluster);
    await a.post('/v1/keys', { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 });
    const mole = await cluster.add();
    const participants = [a.peerId, b.peerId, mole.peerId];
    await a.post('/v1/keys', { name: 'planted', suite: 'ed25519', threshold: 2, participants });
    await a.json(['roster', 'remove', mole.name, '--yes', mole.name]);
    await mole.kill();
    cluster.program = bzzzPath;
    for (const node of [a, b, c]) {
      await node.kill('SIGTERM');
      node.program = bzzzPath;
      await node.start();
    }
    await cluster.meshed();
    expect((await a.cli(['harden'])).stderr).toContain(`members ${mole.peerId}: planted`);
    expect(await a.json(['harden', '--yes', 'lab'])).toMatchObject({
      state: 'waiting',
      unguarded: ['planted', 'release'],
      unverified: [{ name: 'planted', holders: [mole.peerId] }],
    });
    expect(await b.json(['harden', '--yes', 'lab'])).toMatchObject({ state: 'done' });
    await until('the entry', async () => (await rosterOf(a)).hardened);
    const snapshot = join(a.home, 'lab.snap');
    await a.json(['snapshot', 'save', snapshot]);
    await Promise.all(live.map((node) => node.kill()));

    const copies = [await cluster.create(), await cluster.create()] as const;
    for (const [i, copy] of copies.entries()) {
      const { name } = cluster.node(i);
      copy.setEnv({
        BZZZ_NODE_NAME: name,
        BZZZ_DHT_BOOTSTRAP_NODES: `127.0.0.1:${copies[0].port}`,
      });
      const [file, list] = [join(copy.home, 'lab.snap'), join(copy.home, 'hosts.txt')];
      copyFileSync(snapshot, file);
      copyFileSync(join(cluster.home, 'hosts.txt'), list);
      const options = ['--recovery-list', list, '-i', '-', '--hosts', 'n1,n2', '--yes', 'lab'];
      const key = readFileSync(`${recoveryKeys.get(name)}`);
      await copy.json(['snapshot', 'restore', file, ...options], key);
    }
    await Promise.all(copies.map((copy) => copy.start()));
    const [first, second] = copies;
    for (const copy of copies) await hasVoters(copy, 'n1,n2');
    expect((await rosterOf(first)).hardened).toBe(true);
    // The restored hosts vote again after a restart.
    await Promise.all(copies.map(async (copy) => copy.kill('SIGTERM').then(() => copy.start())));
    const added = await admit(cluster, first, second);
    await until('the new host is a member', async () =>
      (await namesOn(first)).includes(added.name),
    );
    // The loss of n3 casts no doubt on `release`.
    const notes = async () => (await first.cli(['doctor', '--json'])).stdout;
    expect(await notes()).toContain(`key planted is not verified, because ${mole.peerId} held`);
    await first.json(['config', 'set', 'sessions.trusted_former_hosts', mole.peerId]);
    expect(await notes()).not.toContain('key-unverified');
  }, 600_000);
});

describe('the users, keys and CAs of release 0.4.0, after hardening', () => {
  testArchive(join(COMPAT_DIR, 'data-deb4b5b4-users.tar.gz'), { hardens: true });
});
