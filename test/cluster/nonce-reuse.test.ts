/**
 * N1 on real daemons: no nonce commitment is used for two signature shares. The tests collect every
 * share that is sent while a disk is cloned and run twice, rolled back, or restored from a backup.
 */

import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ClusterId } from '../../src/base/brands.ts';
import { isTerminal } from '../../src/mpc/sessions/fold.ts';
import type { SessionState } from '../../src/mpc/types.ts';
import { untilActive } from '../support/active-key.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, TestNode, until } from '../support/cluster.ts';
import { collectShares, tapped } from '../support/frames/frames.ts';
import { freePort } from '../support/free-port.ts';

const dir = mkdtempSync(join(tmpdir(), 'bzzz-frames-'));
let cluster: Cluster;
let clusterId: ClusterId;
let twin: TestNode | undefined;
let texts = 0;
/** The number of messages signed so far. */
let signatures = 0;

beforeAll(async () => {
  cluster = await Cluster.start(3, tapped(dir));
  ({ clusterId } = await cluster.founder.get<{ clusterId: ClusterId }>('/v1/status'));
  const make = ['key', 'create', 'main', '--suite', 'ed25519', '--threshold', '2'];
  await cluster.founder.json([...make, '--parties', '3']);
  await untilActive(cluster.nodes, 'main');
});
afterAll(async () => {
  if (twin?.running) await twin.kill();
  await cluster?.stop();
  rmSync(dir, { recursive: true, force: true });
});

/** Requests a signature. It may fail with an error while two hosts have the same identity. */
async function sign(node: TestNode, timeoutMs?: number): Promise<string> {
  const message = `text ${texts++}`;
  const body = { key: 'main', message, encoding: 'utf8', fresh: true, timeoutMs };
  try {
    await node.post('/v1/sign', body, 120_000);
    signatures++;
    return 'signed';
  } catch (error) {
    const { code } = error as { readonly code?: string };
    if (code === undefined) throw error;
    return code;
  }
}

/** @param timeoutMs shortens the wait for requests that are allowed to fail. */
const burst = async (nodes: readonly TestNode[], timeoutMs?: number): Promise<readonly string[]> =>
  Promise.all(nodes.flatMap((node) => Array.from({ length: 4 }, () => sign(node, timeoutMs))));

/** Copies a directory with its owners and modes, as when cloning a host. */
const copyDisk = (from: string, to: string): void => void execFileSync('cp', ['-a', from, to]);

const signed = (ends: readonly string[]): number => ends.filter((end) => end === 'signed').length;

interface Session {
  readonly state: SessionState;
}

interface Part {
  readonly component: string;
  readonly reason?: string;
}

/**
 * Restarts blamed hosts, as an operator would. Two instances of one identity may each have used a
 * commitment, which proves the identity faulty. It participates again after the clone is stopped
 * and the host is restarted.
 */
async function restartBlamedHosts(): Promise<void> {
  let open = 'no answer';
  await until(
    () => `sessions are over: ${open}`,
    async () => {
      const lists = cluster.nodes.map((node) => node.get<readonly Session[]>('/v1/sessions'));
      const going = (await Promise.all(lists)).flat().filter(({ state }) => !isTerminal(state));
      open = JSON.stringify(going);
      return going.length === 0;
    },
  );
  for (const node of cluster.nodes) {
    const parts = await node.get<readonly Part[]>('/v1/health');
    const mpc = parts.find(({ component }) => component === 'mpc');
    if (mpc?.reason?.startsWith('this host violated the protocol') !== true) continue;
    console.log(`${node.name} is started again: ${mpc.reason}`);
    await node.kill();
    await node.start();
  }
  await cluster.meshed();
}

/**
 * Checks that no commitment has two shares. Every 2-of-3 signature sends at least one share.
 * @param witness a host that is stopped during the check and restarted afterwards.
 */
async function expectOneShareEach(what: string, witness: TestNode) {
  await witness.kill();
  const found = await collectShares(dir, clusterId, witness);
  const under = `${found.shares} shares under ${found.commitments / 2} commitments`;
  console.log(`${what}: ${signatures} signatures, ${under}`);
  expect(found.violations).toEqual([]);
  expect(found.orphans).toBe(0);
  expect(found.shares).toBeGreaterThanOrEqual(signatures);
  expect(found.commitments).toBe(2 * found.shares);
  await witness.start();
  await restartBlamedHosts();
}

it('N1: no nonce is reused when two copies of a data directory run concurrently', async () => {
  const [a, b, c] = cluster.nodes as [TestNode, TestNode, TestNode];
  await burst(cluster.nodes);
  await b.kill();
  const home = join(cluster.home, 'twin');
  mkdirSync(home, { mode: 0o700 });
  const copy = new TestNode('twin', home, await freePort(), tapped(dir));
  twin = copy;
  copyDisk(b.dataDir, copy.dataDir);
  await Promise.all([b.start(), copy.start()]);
  // The other hosts connect to either instance. The second instance may be isolated.
  await cluster.meshed(300_000, [a, c]);
  const ends: string[] = [];
  for (let round = 0; round < 3; round++) ends.push(...(await burst([a, b, copy, c], 8_000)));
  console.log(`copied: ${signed(ends)} of ${ends.length} requests signed`);
  await copy.kill();
  await restartBlamedHosts();
  expect(signed(await burst([a, c]))).toBe(8);
  await expectOneShareEach('copied', a);
});

it('N1: no nonce is reused after a disk rollback', async () => {
  const [a, b] = cluster.nodes as [TestNode, TestNode];
  const old = join(cluster.home, 'old');
  await b.kill();
  copyDisk(b.dataDir, old);
  await b.start();
  await cluster.meshed();
  await burst(cluster.nodes);
  await b.kill();
  rmSync(b.dataDir, { recursive: true });
  copyDisk(old, b.dataDir);
  await b.start();
  await cluster.meshed();
  const ends = await burst(cluster.nodes);
  expect(ends).toEqual(ends.map(() => 'signed'));
  await expectOneShareEach('gone back', a);
});

it('N1: no nonce is reused after a restore, while other hosts still have its commitments', async () => {
  const [a, , c] = cluster.nodes as [TestNode, TestNode, TestNode];
  const passphrase = join(cluster.home, 'passphrase');
  writeFileSync(passphrase, 'five random words are better\n', { mode: 0o600 });
  const file = join(cluster.home, 'third.backup');
  await backUp(c, file, passphrase);
  await burst(cluster.nodes);
  await c.kill();
  rmSync(c.dataDir, { recursive: true });
  await c.json(['restore', file, '--passphrase-file', passphrase]);
  await c.start();
  await cluster.meshed();
  // A restored host refuses to sign until both other holders have confirmed the key.
  await untilActive(cluster.nodes, 'main');
  const ends = await burst(cluster.nodes);
  expect(ends).toEqual(ends.map(() => 'signed'));
  await expectOneShareEach('restored', a);
});
