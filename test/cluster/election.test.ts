/**
 * Leader election with real daemons: growing clusters, cold start, observers, elections disabled.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { fromHex } from '../../src/base/bytes.ts';
import { verifyLeaderCertificate } from '../../src/election/record/certificate.ts';
import { openLeaderHead } from '../../src/election/record/head.ts';
import { type Chain, createChain, extendChain } from '../../src/roster/chain.ts';
import { decodeGenesis } from '../../src/roster/genesis.ts';
import { Cluster, IGNORE_SLOW_HOSTS, type TestNode, until } from '../support/cluster.ts';
import {
  agreedLeader,
  chainOf,
  HeadWatch,
  haveVoters,
  leaderOf,
  oneChain,
  rosterOf,
  votersIn,
} from '../support/election.ts';

interface Status {
  readonly leader: { readonly peerId: string; readonly term: number } | null;
  readonly ready: boolean;
  readonly warnings: readonly string[];
}
interface Failed {
  readonly error: { readonly code: string; readonly why?: string };
}

/** Starts a cluster for one test. */
async function startCluster(size: number, env: NodeJS.ProcessEnv = {}): Promise<Cluster> {
  const cluster = await Cluster.start(size, env);
  onTestFinished(() => cluster.stop());
  return cluster;
}

const MANUAL = { BZZZ_AUTO_PROMOTE: 'false' };
const statusOf = (node: TestNode): Promise<Status> => node.get<Status>('/v1/status');

/** Runs a command that must fail, and returns its error. */
async function failing(
  node: TestNode,
  args: readonly string[],
): Promise<Failed & { exit: number | null }> {
  const { code, stdout, stderr } = await node.cli([...args, '--json']);
  expect(code, `bzzz ${args.join(' ')}: ${stdout}${stderr}`).not.toBe(0);
  return { ...(JSON.parse(stdout) as Failed), exit: code };
}

const OFF = { BZZZ_ELECTION_ENABLED: 'false' };

async function signAndResolve(by: TestNode, observerNode: TestNode, key: string): Promise<void> {
  const create = ['key', 'create', key, '--suite', 'ed25519', '--threshold', '2'];
  const made = await by.json<{ address: string }>([...create, '--parties', '3']);
  const signed = await by.json<{ signature: string; address: string }>([
    ...['sign', key, '--message', `by ${key}`],
  ]);
  expect(signed.signature).toHaveLength(128);
  for (const address of [made.address, signed.address]) {
    await until(`${address} on ${observerNode.name}`, async () => {
      const { size } = await observerNode.json<{ size: number }>(['resolve', address]);
      return size > 64;
    });
  }
}

describe('a growing cluster', () => {
  it('a lone founder elects itself and warns that there is only one voter', async () => {
    const cluster = await startCluster(1);
    const { founder } = cluster;
    await agreedLeader([founder]);
    const leader = await founder.json<Record<string, unknown>>(['leader']);
    expect(leader).toMatchObject({ peerId: founder.peerId, votes: [founder.peerId] });
    expect(leader.term).toBeGreaterThanOrEqual(1);
    expect((await statusOf(founder)).warnings.join()).toMatch(/\b(1|one) voter/);
    expect((await founder.cli(['status'])).stdout).toMatch(/\b(1|one) voter/);
    const key = 'node.ignore_warnings';
    await founder.post('/v1/config', { key, value: 'voters' });
    expect((await statusOf(founder)).warnings.join()).not.toMatch(/\b(1|one) voter/);
    await founder.post('/v1/config', { key, value: null });
  });

  it('five daemons become voters, and a sixth remains a non-voting member', async () => {
    const cluster = await startCluster(6);
    await haveVoters(cluster.nodes, 5);
    await agreedLeader(cluster.nodes);
    await sleep(2_000);
    expect(votersIn(await rosterOf(cluster.founder))).toHaveLength(5);
  });

  it('two or four voters cause a warning', async () => {
    const cluster = await startCluster(4, { ...MANUAL, ...IGNORE_SLOW_HOSTS });
    for (const [i, few] of [
      [1, /\b(2|two) voters/],
      [2, undefined],
      [3, /\b(4|four) voters/],
    ] as const) {
      await cluster.change(cluster.founder, 'promote', cluster.node(i));
      await haveVoters(cluster.nodes, i + 1);
      const { warnings } = await statusOf(cluster.founder);
      if (few === undefined) expect(warnings).toEqual([]);
      else expect(warnings.join()).toMatch(few);
    }
  });
});

describe('cold start', () => {
  it('E2, E6: five hosts that restart together elect one leader in a newer term and accept changes', async () => {
    const cluster = await startCluster(5);
    await haveVoters(cluster.nodes, 5);
    const before = await agreedLeader(cluster.nodes);
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    const watch = new HeadWatch(cluster);
    const began = performance.now();
    await Promise.all(cluster.nodes.map((node) => node.start()));
    const after = await agreedLeader(cluster.nodes);
    console.log(
      JSON.stringify({ bench: 'cold-start-leader', ms: Math.round(performance.now() - began) }),
    );
    expect(after.term).toBeGreaterThan(before.term);
    const { epoch } = await rosterOf(cluster.founder);
    const demoted = cluster.nodes.find((node) => node !== after.node);
    await cluster.change(after.node, 'demote', demoted!);
    expect((await rosterOf(after.node)).epoch).toBeGreaterThan(epoch);
    await cluster.meshed();
    await oneChain(cluster.nodes);
    expect(await watch.stop()).toEqual([]);
  });
});

describe('BZZZ_ELECTION_ENABLED=false', () => {
  it('a lone voter admits hosts, and key generation, signing and resolving work', async () => {
    const cluster = await startCluster(3, OFF);
    const observerNode = await cluster.add('observer');
    await cluster.meshed();
    await signAndResolve(cluster.node(1), observerNode, 'quiet');
    for (const node of cluster.nodes) {
      expect(await statusOf(node)).toMatchObject({ leader: null, ready: true });
      expect((await failing(node, ['leader'])).exit).toBe(5);
    }
    expect(votersIn(await rosterOf(observerNode))).toEqual([cluster.founder.peerId]);
  });
});

describe('three daemons and an observer', () => {
  let cluster: Cluster;
  let observerNode: TestNode;
  beforeAll(async () => {
    cluster = await Cluster.start(3, IGNORE_SLOW_HOSTS);
    observerNode = await cluster.add('observer');
  });
  beforeEach(async () => {
    for (const node of cluster.nodes) if (!node.running) await node.start();
    await cluster.meshed();
    await haveVoters(cluster.nodes, 3);
  });
  afterAll(() => cluster?.stop());

  it('become voters automatically and agree on the leader', async () => {
    const roster = await haveVoters(cluster.nodes, 3);
    const { node, term } = await agreedLeader(cluster.nodes);
    for (const target of cluster.nodes.slice(0, 3)) {
      const { leader, warnings } = await statusOf(target);
      expect(leader).toEqual({ peerId: node.peerId, term });
      expect(warnings).toEqual([]);
      const view = await target.json<{ peerId: string; term: number; votes: string[] }>(['leader']);
      expect(view).toMatchObject({ peerId: node.peerId, term });
      expect(view.votes.length).toBeGreaterThan(0);
      expect(votersIn(roster)).toEqual(expect.arrayContaining(view.votes));
    }
    await oneChain(cluster.nodes);
  });

  const ADDRESS = 'ucxl://leader:slurp@lab:election/current';

  /** Rebuilds the roster chain from the observer's data, as an outside verifier would. */
  async function offlineChain(): Promise<Chain> {
    const genesis = new Uint8Array(readFileSync(join(observerNode.dataDir, 'genesis.cbor')));
    const entries = await chainOf(observerNode);
    const { chain } = extendChain(
      createChain(decodeGenesis(genesis)),
      entries.map(({ entry }) => entry),
    );
    return chain;
  }

  it('publish a leader record that resolves on an observer, verifies offline, and is replaced after a failover', async () => {
    const recordOf = (term: number) =>
      until(`the record of term ${term}`, async () => {
        const address = encodeURIComponent(ADDRESS);
        const { bytes } = await observerNode.get<{ bytes: string }>(
          `/v1/records/get?address=${address}`,
        );
        const head = fromHex(bytes) ?? new Uint8Array();
        const { certificate, verified } = openLeaderHead(head, await offlineChain());
        return verified.term >= term ? { certificate, verified } : undefined;
      });
    const first = await agreedLeader(cluster.nodes);
    const before = await recordOf(first.term);
    expect(before.verified).toMatchObject({ term: first.term, leader: first.node.peerId });

    await first.node.kill();
    const rest = cluster.nodes.filter((node) => node.running);
    const second = await agreedLeader(rest);
    const after = await recordOf(second.term);
    expect(after.verified).toMatchObject({ term: second.term, leader: second.node.peerId });
    const chain = await offlineChain();
    expect(verifyLeaderCertificate(after.certificate, chain).voters.length).toBeGreaterThan(1);
    // Negative controls: an altered byte, and a chain that does not match the votes.
    const altered = after.certificate.slice();
    altered[altered.length - 1] = (altered.at(-1) ?? 0) ^ 1;
    // The byte is part of a random peer ID, so it may fail either the decoding or the verification.
    expect(() => verifyLeaderCertificate(altered, chain)).toThrow(/leader certificate/);
    const bare = createChain(chain.genesis);
    expect(() => verifyLeaderCertificate(after.certificate, bare)).toThrow(
      /is from roster epoch \d+, but this host is at epoch 0/,
    );
  });

  it('refuse roster changes with a clear error if elections are disabled, and everything else works', async () => {
    await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
    for (const node of cluster.nodes) node.setEnv(OFF);
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await cluster.meshed();
    const { epoch } = await rosterOf(cluster.founder);
    await signAndResolve(cluster.node(2), observerNode, 'frozen');
    await cluster.second(cluster.founder, 'demote', cluster.node(1));
    const refused = await failing(cluster.founder, ['roster', 'demote', cluster.node(1).peerId]);
    for (const node of cluster.nodes) await node.json(['roster', 'deny', 'n2']);
    expect(JSON.stringify(refused)).toMatch(/election/i);
    expect((await rosterOf(cluster.founder)).epoch).toBe(epoch);

    await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
    for (const node of cluster.nodes) node.setEnv({ BZZZ_ELECTION_ENABLED: 'true' });
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await agreedLeader(cluster.nodes);
    // Non-voters learn of the leader a few heartbeats later.
    await until('the onlooker follows', async () => (await leaderOf(observerNode)).term > 0);
  });
});
