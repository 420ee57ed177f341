/**
 * `bzzz doctor` finds the cause of each misconfiguration, and reports nothing on a healthy cluster.
 * Each test undoes its misconfiguration.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Cluster, projectRoot, TestNode, until } from '../support/cluster.ts';
import { type Findings, runDoctor } from '../support/diagnosis.ts';
import { Lan, lanMissing } from '../support/netns.ts';
import { mountDisk, unmountDisk, whyNoDisk } from '../support/small-disk.ts';

const missing = lanMissing() ?? whyNoDisk();
if (missing !== undefined) console.warn(`skipped: ${missing}`);

/** LAN indexes of a joining host and a host with its own cluster. Hosts 0 to 2 are members. */
const [JOINER, LONER] = [3, 4];
let lan: Lan;
let cluster: Cluster;
let loner: TestNode;

const ip = (host: number, ...args: string[]): Buffer =>
  execFileSync('ip', ['-n', lan.namespace(host), ...args], { stdio: 'pipe' });

/** Checks the first finding and ignores any others. */
async function expectCause(found: Promise<Findings>, id: string, text: string): Promise<void> {
  const [first] = await found;
  expect([first?.id, first?.text]).toEqual([id, expect.stringContaining(text)]);
}

describe.skipIf(missing !== undefined)('bzzz doctor', () => {
  beforeAll(async () => {
    lan = new Lan(5);
    cluster = await Cluster.start(3, {}, (i) => lan.place(i));
    const home = join(cluster.home, 'loner');
    mkdirSync(home, { mode: 0o700 });
    loner = new TestNode('loner', home, 4750, {}, lan.place(LONER));
    await loner.json(['init', '--cluster', 'own']);
  });
  afterAll(async () => {
    if (loner?.running) await loner.kill();
    await cluster?.stop();
    lan?.remove();
  });

  const member = (i: number): Promise<Findings> => runDoctor(cluster.node(i), lan.namespace(i));

  it('finds nothing in a healthy cluster', async () => {
    expect(await member(0)).toEqual([]);
    expect(await member(1)).toEqual([]);
  });

  describe('without a daemon', () => {
    const look = (env: NodeJS.ProcessEnv = {}, before: readonly string[] = []) =>
      runDoctor(loner, lan.namespace(LONER), env, before);

    it('it was never started', () => expectCause(look(), 'daemon-down', 'is not running'));

    it('there is no node', async () => {
      const env = { BZZZ_DATA_DIR: join(loner.home, 'none') };
      await expectCause(look(env), 'no-cluster', 'is not a member of a cluster');
    });

    it('the configuration file is invalid', async () => {
      const file = join(loner.home, 'mistake.yaml');
      writeFileSync(file, 'node.listn: /ip4/0.0.0.0/tcp/4750\n', { mode: 0o600 });
      await expectCause(look({ BZZZ_CONFIG: file }), 'settings', 'node.listn');
    });

    it('other users can access the data directory', async () => {
      chmodSync(loner.dataDir, 0o755);
      await expectCause(look(), 'permissions', 'is accessible to other users');
      chmodSync(loner.dataDir, 0o700);
    });

    it('there is no passphrase file', async () => {
      const env = { BZZZ_KEY_PASSPHRASE_FILE: join(loner.home, 'none') };
      await expectCause(
        look(env),
        'passphrase',
        `passphrase file ${env.BZZZ_KEY_PASSPHRASE_FILE} not found`,
      );
    });

    it('the listen address is not on any interface', async () => {
      const env = { BZZZ_LISTEN: '/ip4/10.99.0.1/tcp/4750' };
      await expectCause(look(env), 'no-address-to-listen', '10.99.0.1');
    });

    it('another program uses the port', async () => {
      const other = listener();
      await once(other.stdout ?? other, 'data');
      await expectCause(look(), 'port-taken', `(pid ${other.pid})`);
      other.kill('SIGKILL');
      await once(other, 'exit');
    });

    it('the disk is full, and then read-only', async () => {
      const disk = join(loner.home, 'disk');
      mkdirSync(disk);
      mountDisk(disk, 'size=17m,mode=700');
      try {
        cpSync(loner.dataDir, disk, { recursive: true });
        writeFileSync(join(disk, 'large'), Buffer.alloc(4 * 1_048_576));
        await expectCause(look({ BZZZ_DATA_DIR: disk }), 'disk-full', 'is full');
        execFileSync('mount', ['-o', 'remount,ro', disk]);
        await expectCause(look({ BZZZ_DATA_DIR: disk }), 'read-only', 'is read-only');
      } finally {
        unmountDisk(disk);
      }
    });

    it('it listens on another socket, or on one that this user may not open', async () => {
      const run = join(cluster.home, 'run');
      chmodSync(cluster.home, 0o711);
      mkdirSync(run, { mode: 0o750 });
      const BZZZ_GROUP_SOCKET = join(run, 'control.sock');
      await loner.start({ BZZZ_GROUP_SOCKET });
      const env = { BZZZ_CONTROL_SOCKET: join(loner.home, 'other.sock') };
      await expectCause(look(env), 'other-socket', loner.socketPath);
      const outsider = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'];
      const own = { HOME: '/nonexistent', BZZZ_DATA_DIR: undefined, BZZZ_GROUP_SOCKET };
      await expectCause(look(own, outsider), 'no-access', BZZZ_GROUP_SOCKET);
    });

    it('it was killed', async () => {
      await loner.kill('SIGKILL');
      await expectCause(look(), 'daemon-killed', 'was killed');
    });
  });

  describe('on a joining host', () => {
    let joiner: TestNode;
    let peers: string;
    const look = () => runDoctor(joiner, lan.namespace(JOINER));

    beforeAll(async () => {
      joiner = await cluster.prepare();
      peers = join(joiner.home, 'peers');
      writeFileSync(peers, '');
      joiner.setEnv({ BZZZ_BOOTSTRAP_FILE: peers, BZZZ_MDNS_ENABLED: 'true' });
      // Map the members' addresses to a MAC address that no host has.
      for (const host of [0, 1, 2]) {
        const nobody = ['lladdr', '02:00:00:00:00:01', 'nud', 'permanent', 'dev', 'eth0'];
        ip(JOINER, 'neigh', 'replace', lan.address(host), ...nobody);
      }
      joiner.spawn();
      await until('it answers', () => joiner.get('/v1/status'));
    });

    it('the inviting host does not respond', () =>
      expectCause(look(), 'not-admitted', `no response from ${lan.address(0)}:4750`));

    it('its interface has multicast disabled', async () => {
      ip(JOINER, 'link', 'set', 'eth0', 'multicast', 'off');
      await expectCause(look(), 'no-multicast', 'eth0');
      ip(JOINER, 'link', 'set', 'eth0', 'multicast', 'on');
    });

    it('the bootstrap node is down, or its name does not resolve', async () => {
      writeFileSync(peers, '10.77.0.99:4750\n');
      await expectCause(look(), 'bootstrap-silent', '10.77.0.99:4750');
      writeFileSync(peers, 'nobody.invalid:4750\n');
      await expectCause(look(), 'bootstrap-name', 'nobody.invalid:4750');
      writeFileSync(peers, '');
    });

    it('the others are on another network', async () => {
      // The invitation has the address of every member.
      const members = [0, 1, 2].map((host) => `${lan.address(host)}/32`);
      for (const member of members) ip(JOINER, 'route', 'add', 'blackhole', member);
      await expectCause(look(), 'other-network', `no route to ${lan.address(0)}`);
      for (const member of members) ip(JOINER, 'route', 'del', 'blackhole', member);
    });

    it('no interface has an address', async () => {
      ip(JOINER, 'addr', 'flush', 'dev', 'eth0');
      await expectCause(look(), 'no-network', 'no interface');
      lan.readdress(JOINER, lan.address(JOINER));
    });

    it('the invitation has expired', async () => {
      await joiner.kill();
      const { invitation } = await cluster.founder.json<{ invitation: string }>([
        ...['invite', '--ttl', '1s'],
      ]);
      ip(JOINER, 'neigh', 'flush', 'all');
      ip(JOINER, 'neigh', 'flush', 'nud', 'permanent');
      rmSync(joiner.dataDir, { recursive: true });
      await joiner.json(['join', invitation]);
      // Let the invitation expire, however fast the daemon starts.
      await sleep(1_500);
      joiner.spawn();
      await until('it is refused', async () => {
        const { warnings } = await joiner.get<{ warnings: string[] }>('/v1/status');
        return warnings.join().includes('the join request was rejected:');
      });
      await expectCause(look(), 'invitation', 'expired');
      await joiner.kill();
      rmSync(cluster.nodes.pop()?.home ?? '', { recursive: true });
    });
  });

  describe('on a member', () => {
    /** Restarts a member. */
    async function restart(i: number, env: NodeJS.ProcessEnv, program?: string): Promise<void> {
      const node = cluster.node(i);
      await node.kill('SIGTERM');
      node.setEnv(env);
      if (program !== undefined) node.program = program;
      await node.start();
      await cluster.meshed();
    }

    it('two hosts have the same name', async () => {
      // The cluster would ignore a name with which another member joined.
      for (const i of [1, 2]) await restart(i, { BZZZ_NODE_NAME: 'twin' });
      await until('the name is known', async () => {
        await expectCause(member(0), 'equal-names', '2 hosts are named twin');
        return true;
      });
      for (const i of [1, 2]) await restart(i, { BZZZ_NODE_NAME: `n${i + 1}` });
    });

    it("its own or another member's clock is wrong", async () => {
      const shift = join(projectRoot, 'test/support/clock-shift.mjs');
      await restart(2, { NODE_OPTIONS: `--import ${shift}`, TEST_CLOCK_SHIFT_MS: '125000' });
      await expectCause(member(2), 'clock', 'this host is 2m');
      await expectCause(member(0), 'clock-elsewhere', 'on n3 is 2m');
      await restart(2, { NODE_OPTIONS: '', TEST_CLOCK_SHIFT_MS: '0' });
    });

    it('a member runs an older version', async () => {
      const old = join(cluster.home, 'old');
      for (const part of ['bin', 'dist']) {
        cpSync(join(projectRoot, part), join(old, part), { recursive: true });
      }
      symlinkSync(join(projectRoot, 'node_modules'), join(old, 'node_modules'));
      writeFileSync(join(old, 'package.json'), '{"version":"0.7.9","type":"module"}');
      const { program } = cluster.node(2);
      await restart(2, {}, join(old, 'bin/bzzz'));
      await expectCause(member(0), 'versions', 'n3 0.7.9');
      await restart(2, {}, program);
    });

    it('its port is blocked for inbound connections', async () => {
      // Drop the replies from the port, which looks like a firewall that drops the requests.
      const rule = ['ipproto', 'tcp', 'sport', '4750', 'blackhole'];
      ip(1, 'rule', 'add', ...rule);
      // The connections that the others had opened are now dead, so let it open new ones.
      await restart(1, {});
      await expectCause(member(1), 'closed-port', 'other hosts cannot connect to this host');
      await expectCause(
        member(0),
        'one-way',
        'n2 can connect to this host, but this host cannot connect to n2',
      );
      ip(1, 'rule', 'del', ...rule);
      await cluster.meshed();
    });

    it('large packets are lost on the way to it', async () => {
      lan.narrow(1, 600);
      await expectCause(member(0), 'small-packets', 'on the path to n2');
      await expectCause(member(1), 'small-packets', 'are dropped');
      lan.narrow(1, 1_500);
      await cluster.meshed();
    });

    it('its passphrase file has the wrong passphrase', async () => {
      const node = cluster.node(2);
      const [right, wrong] = ['right', 'wrong'].map((word) => {
        const file = join(node.home, word);
        writeFileSync(file, `${word} horse battery staple`, { mode: 0o600 });
        return file;
      });
      await restart(2, { BZZZ_KEY_PASSPHRASE_FILE: right });
      await cluster.founder.json(['key', 'create', 'all', '--threshold', '2', '--parties', '3']);
      await node.kill('SIGTERM');
      node.setEnv({ BZZZ_KEY_PASSPHRASE_FILE: wrong });
      expect((await node.cli(['daemon'])).code).toBe(7);
      await expectCause(member(2), 'passphrase', 'passphrase');
      node.setEnv({ BZZZ_KEY_PASSPHRASE_FILE: right });
      await node.start();
      await cluster.meshed();
    });

    it('it was removed from the roster', async () => {
      const node = await cluster.add();
      await cluster.change(cluster.founder, 'remove', node);
      await until(
        'it knows',
        async () => (await node.get<{ role: unknown }>('/v1/status')).role === null,
      );
      await expectCause(member(3), 'removed', 'was removed');
      await node.kill();
      rmSync(cluster.nodes.pop()?.home ?? '', { recursive: true });
    });

    it('another member is offline, then most voters are, and then it is isolated', async () => {
      await cluster.node(2).kill();
      await expectCause(member(0), 'member-away', 'n3 is offline: the machine is up');
      await cluster.node(1).kill();
      await expectCause(member(0), 'no-majority', '2 of 3 voters are offline');
      lan.split([0]);
      await expectCause(member(0), 'cut-off', 'none of the 2 other hosts');
      lan.heal();
      await Promise.all([1, 2].map((i) => cluster.node(i).start()));
    });

    it('two daemons have the same identity', async () => {
      const twin = new TestNode('twin', join(loner.home, 'twin'), 4750, {}, lan.place(LONER));
      const { BZZZ_KEY_PASSPHRASE_FILE } = cluster.node(2).env;
      twin.setEnv({ BZZZ_KEY_PASSPHRASE_FILE });
      // This test must be last, because a duplicate identity is reported for two more minutes.
      await cluster.node(2).kill('SIGTERM');
      cpSync(cluster.node(2).dataDir, twin.dataDir, { recursive: true });
      chmodSync(twin.dataDir, 0o700);
      await cluster.node(2).start();
      twin.spawn();
      await until('it is noticed', async () => (await member(0))[0]?.id === 'identity-copied');
      await twin.kill();
    });
  });

  /** Starts a process that only occupies the port. */
  function listener(): ChildProcess {
    const code = "require('net').createServer().listen(4750, () => console.log('listening'))";
    const args = ['netns', 'exec', lan.namespace(LONER), process.execPath, '-e', code];
    return spawn('ip', args, { stdio: ['ignore', 'pipe', 'inherit'] });
  }
});
