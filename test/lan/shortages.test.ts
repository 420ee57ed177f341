/**
 * Temporary shortages on the leader and on a follower of one cluster. The daemon must name each,
 * and afterwards sign, store and vote without a restart.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { root } from '../../scripts/root.ts';
import { Cluster } from '../blackbox/harness/cluster.ts';
import type { Repair } from '../blackbox/harness/disk.ts';
import { buildAt, type Host } from '../blackbox/harness/host.ts';
import { waitFor } from '../blackbox/harness/poll.ts';
import { must } from '../blackbox/history.ts';
import { moveAway, remove, SHORTAGES } from '../blackbox/shortages.ts';
import { lanMissing } from '../support/netns.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: shortages: ${missing}`);

interface Case {
  readonly cause: (host: Host) => Repair;
  readonly log: RegExp;
  /** Omitted if the daemon repairs the damage by itself. */
  readonly doctor?: RegExp;
}

const CASES: Readonly<Record<string, Case>> = {
  'a full disk': {
    cause: SHORTAGES.space,
    log: /not ready.*(?:full|no space)/i,
    doctor: /is full/,
  },
  // If LevelDB fails first, its error only says "no space", and a later line names the inodes.
  'a lack of inodes': { cause: SHORTAGES.inodes, log: /not ready.*inodes/s, doctor: /inodes/ },
  'a read-only disk': {
    cause: SHORTAGES['read-only'],
    log: /not ready: cannot write/,
    doctor: /is read-only/,
  },
  'a lack of descriptors': {
    cause: SHORTAGES.descriptors,
    log: /out of file descriptors/,
    doctor: /out of file descriptors/,
  },
  'removed sockets': { cause: SHORTAGES.sockets, log: /recreated the socket \S+agent.sock/ },
  'a moved data directory': {
    cause: SHORTAGES.directory,
    log: /db was removed.*identity.key was removed/s,
    doctor: /bzzz was moved or removed/,
  },
  'a removed log, lock and block folder': {
    cause: (host) => remove(host, 'db/{*.log,LOCK,blocks}'),
    log: /blocks were removed/,
  },
};

let cluster: Cluster;
let logs: string;

const logOf = (host: Host): string => readFileSync(join(logs, `${host.name}.log`), 'utf8');
const leaderOn = async (host: Host) =>
  must(await host.get<{ peerId: string; term: number }>('/v1/leader'));
const sign = (host: Host) =>
  host.post('/v1/sign', { key: 'all', message: randomUUID(), encoding: 'utf8', timeoutMs: 5_000 });
const put = (host: Host, size: number) =>
  host.post('/v1/records/put', {
    address: `ucxl://shared:check@lab:files/${randomUUID()}`,
    bytes: randomBytes(size / 2).toString('hex'),
    encoding: 'utf8',
    ack: 'quorum',
  });

async function putLargeFile(host: Host): Promise<boolean> {
  const file = join(host.home, 'large');
  writeFileSync(file, randomBytes(3_000_000));
  return Boolean(must(await host.command('put', randomUUID(), '--file', file)));
}

async function doctor(host: Host): Promise<string> {
  const outcome = await host.command('doctor', '--json', '--timeout', '8s');
  return outcome.result === 'ok' ? outcome.output : (outcome.error ?? outcome.code);
}

async function hostThatIs(role: string): Promise<Host> {
  await waitFor('a healthy cluster', () => cluster.isHealthy());
  const { peerId } = await leaderOn(cluster.hosts[0]!);
  return cluster.hosts.find((host) => (host.peerId === peerId) === (role === 'leader'))!;
}

/** Without a third voter, a new term has a leader only if `host` takes part in its election. */
async function expectVote(host: Host): Promise<void> {
  const others = cluster.hosts.filter((one) => one !== host);
  const before = await leaderOn(host);
  const stopped = others.find(({ peerId }) => peerId === before.peerId) ?? others[0]!;
  const witness = others.find((one) => one !== stopped)!;
  await stopped.stop('SIGKILL');
  try {
    await waitFor('a new leader', async () => {
      if ((await leaderOn(witness)).term > before.term) return true;
      if (before.peerId === host.peerId)
        must(await host.post('/v1/leader/transfer', { to: witness.peerId }));
      return false;
    });
  } finally {
    stopped.start();
  }
  await waitFor('the stopped voter to return', () => cluster.isHealthy());
}

async function expectListeners(host: Host): Promise<void> {
  const agent = connect(join(host.dataDir, 'agent.sock'));
  // SSH_AGENTC_REQUEST_IDENTITIES, whose response has the type 12.
  agent.write(Uint8Array.of(0, 0, 0, 1, 11));
  const [response] = await once(agent, 'data');
  agent.destroy();
  expect(response[4]).toBe(12);
  const curl = ['curl', '-sfk', '--noproxy', '*', '-m', '30', 'https://127.0.0.1:8750/'];
  const [program, ...args] = [...host.place.prefix, ...curl];
  expect(`${execFileSync(program!, args)}`).toContain('<html');
}

describe.skipIf(missing !== undefined)('a temporary shortage', () => {
  beforeAll(async () => {
    logs = mkdtempSync(join(tmpdir(), 'bzzz-shortages-'));
    const env = {
      BZZZ_LISTEN: '/ip4/0.0.0.0/tcp/4750',
      BZZZ_MDNS_ENABLED: 'true',
      BZZZ_HTTP_LISTEN: ':8750',
      BZZZ_MIN_TERM: '5s',
    };
    const build = buildAt(root);
    cluster = new Cluster({ size: 3, isHardened: false, build, logs, disks: 'tmpfs', env });
    await cluster.setUp();
    const participants = cluster.hosts.map(({ peerId }) => peerId);
    const key = { name: 'all', suite: 'ed25519', threshold: 3, participants };
    await waitFor('a key', async () =>
      Boolean(must(await cluster.hosts[0]!.post('/v1/keys', key))),
    );
    await putLargeFile(cluster.hosts[0]!);
  });
  afterAll(() => {
    cluster.destroy();
    rmSync(logs, { recursive: true });
  });

  describe.each(['leader', 'follower'])('on a %s', (role) => {
    it.each(Object.entries(CASES))('is named, and has no lasting effect: %s', async (_, one) => {
      const host = await hostThatIs(role);
      const other = cluster.hosts.find((peer) => peer !== host)!;
      const { pid } = host;
      const from = logOf(host).length;
      onTestFailed(() => console.log(logOf(host).slice(from)));
      const repair = one.cause(host);
      try {
        await waitFor(`${one.log} in the log`, async () => {
          // These requests make the host write, and may fail.
          await Promise.all([put(other, 20_000), sign(other)]);
          return one.log.test(logOf(host).slice(from));
        });
        if (one.doctor) expect(await doctor(host)).toMatch(one.doctor);
      } finally {
        repair();
      }
      await waitFor('a healthy cluster', () => cluster.isHealthy());
      await waitFor('a signature', async () => Boolean(must(await sign(host))));
      await waitFor('a write', async () => Boolean(must(await put(host, 100))));
      await waitFor('a large write', () => putLargeFile(host));
      await expectListeners(host);
      await expectVote(host);
      expect(host.pid).toBe(pid);
      expect(logOf(host).slice(from)).not.toMatch(/corrupt/);
    });
  });

  it('of a key file is reported until the file is back', async () => {
    const host = await hostThatIs('leader');
    const isReported = async (): Promise<boolean> =>
      JSON.stringify(must(await host.get('/v1/status'))).includes('share.key was removed');
    const repair = moveAway(join(host.dataDir, 'share.key'));
    await waitFor('the warning', isReported);
    expect(await doctor(host)).toContain('file-missing');
    repair();
    await waitFor('the end of the warning', async () => !(await isReported()));
  });
});
