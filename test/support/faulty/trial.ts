/**
 * Measures what a Byzantine member costs five daemons that are signing. The sixth member alternates
 * between idle and faulty phases within one run, so that machine load affects both equally.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError } from '../../../src/base/errors.ts';
import { Cluster, type TestNode, until } from '../cluster.ts';
import { GAUGED, memoryOf } from '../load/gauge.ts';
import { addPatchedDaemon, patchedLaunchOptions, removeMember } from '../patched-daemon.ts';

export interface TrialOptions {
  /** Each round has an idle phase followed by a faulty phase. */
  readonly rounds: number;
  readonly idleMs: number;
  readonly faultyMs: number;
  /**
   * Whether the member has sent enough. On a busy machine it sends less, so further rounds run until
   * this is true, up to `MAX_EXTRA_ROUNDS`.
   */
  readonly isEnough?: (told: Trial['told']) => boolean;
}

/** Totals for one kind of phase: signatures, failures and new election terms. */
export interface PhaseTotals {
  signatures: number;
  ms: number;
  elections: number;
  readonly failed: string[];
}

export interface Trial {
  readonly idle: PhaseTotals;
  readonly faulty: PhaseTotals;
  /** Growth of each daemon's live memory after garbage collection, in MiB. */
  readonly grownMib: readonly number[];
  /** Log output of each daemon during the faulty phases, in KiB per minute. */
  readonly logKibPerMinute: readonly number[];
  /** The number of daemons whose `status` reports the faulty member. */
  readonly namedBy: number;
  /** Time from the member's removal until all its connections were closed. */
  readonly removedMs: number;
  /** Counts of the bad messages sent, by topic and kind. */
  readonly told: Readonly<Record<string, number>>;
}

/** A client's think time between requests. It keeps the CPU from being the bottleneck. */
const THINK_MS = 250;
const MAX_EXTRA_ROUNDS = 15;

export async function faultyMember(options: TrialOptions): Promise<Trial> {
  const launch = await patchedLaunchOptions();
  const cluster = await Cluster.start(5, GAUGED, (i) => (i === 5 ? launch : undefined));
  try {
    return await runTrial(cluster, options);
  } finally {
    await cluster.stop();
  }
}

async function runTrial(cluster: Cluster, options: TrialOptions): Promise<Trial> {
  const five = [...cluster.nodes];
  // The member is not a voter. docs/security/membership.md lists what a faulty voter can do.
  const member = await addPatchedDaemon(cluster, 'faulty/liar.ts', ['--no-voter']);
  await prepareKeys(cluster, member);
  const flag = join(member.home, 'lie');
  const [idle, faulty] = [newPhaseTotals(), newPhaseTotals()];
  await signing(five, 5_000, newPhaseTotals());
  const heap = () => Promise.all(five.map(async (node) => alive(await memoryOf(node))));
  const before = await heap();
  const logs = five.map(() => 0);
  const told = (): Trial['told'] => JSON.parse(readFileSync(join(member.home, 'told'), 'utf8'));
  const { rounds, isEnough = () => true } = options;
  for (let round = 0; round < rounds + MAX_EXTRA_ROUNDS; round++) {
    if (round >= rounds && isEnough(told())) break;
    await signing(five, options.idleMs, idle);
    const sizes = five.map(logSize);
    writeFileSync(flag, '');
    await signing(five, options.faultyMs, faulty);
    rmSync(flag);
    for (const [i, node] of five.entries())
      logs[i] = (logs[i] ?? 0) + logSize(node) - (sizes[i] ?? 0);
  }
  const after = await heap();
  const namedBy = await named(five, member);
  return {
    idle,
    faulty,
    namedBy,
    grownMib: after.map((mib, i) => Math.round(mib - (before[i] ?? 0))),
    logKibPerMinute: logs.map((bytes) => Math.round((bytes / 1_024 / faulty.ms) * 60_000)),
    removedMs: await removed(five, member),
    told: told(),
  };
}

const newPhaseTotals = (): PhaseTotals => ({ signatures: 0, ms: 0, elections: 0, failed: [] });
const alive = ({ heap, buffers }: { heap: number; buffers: number }): number => heap + buffers;
const logSize = ({ logFile }: TestNode): number => statSync(logFile).size;

/**
 * Creates one key for the five honest hosts, and one that includes the faulty member so that it
 * receives session messages.
 */
async function prepareKeys(cluster: Cluster, member: TestNode): Promise<void> {
  const ids = cluster.nodes.map(({ peerId }) => peerId);
  const make = (name: string, threshold: number, participants: readonly string[]) =>
    cluster.founder.post('/v1/keys', { name, suite: 'ed25519', threshold, participants });
  await make('main', 3, ids.slice(0, 5));
  await make('shared', 2, [ids[0]!, ids[1]!, member.peerId]);
  await until('the member knows its key', () => member.get('/v1/keys/shared'));
  for (let i = 0; i < 5; i++) await sign(member, 'shared');
  await member.post('/v1/jobs', { kind: 'refresh', subject: 'shared' });
}

const sign = (node: TestNode, key: string): Promise<unknown> =>
  node.post('/v1/sign', { key, message: randomBytes(32).toString('hex') }, 60_000);

/** Runs one signing client per host for `ms`. */
async function signing(nodes: readonly TestNode[], ms: number, part: PhaseTotals): Promise<void> {
  const began = performance.now();
  const client = async (node: TestNode): Promise<void> => {
    while (performance.now() - began < ms) {
      try {
        await sign(node, 'main');
        part.signatures++;
      } catch (thrown) {
        if (!(thrown instanceof BzzzError)) throw thrown;
        part.failed.push(`${node.name}: ${thrown.code}: ${thrown.message}`);
      }
      await sleep(THINK_MS);
    }
  };
  const term = await termOf(nodes);
  await Promise.all(nodes.map(client));
  part.ms += performance.now() - began;
  part.elections += (await termOf(nodes)) - term;
}

async function termOf(nodes: readonly TestNode[]): Promise<number> {
  const all = await Promise.all(nodes.map((node) => node.get<{ term: number }>('/v1/status')));
  return Math.max(...all.map(({ term }) => term));
}

async function named(nodes: readonly TestNode[], { peerId }: TestNode): Promise<number> {
  const all = await Promise.all(
    nodes.map((node) => node.get<{ warnings: readonly string[] }>('/v1/status')),
  );
  return all.filter(({ warnings }) => warnings.some((text) => text.includes(peerId))).length;
}

/** Removes the member while it keeps sending bad messages. */
async function removed(nodes: readonly TestNode[], member: TestNode): Promise<number> {
  writeFileSync(join(member.home, 'lie'), '');
  const began = performance.now();
  await removeMember(nodes, member);
  await until('nobody is connected to it', async () => {
    const seen = await Promise.all(
      nodes.map((node) => node.get<{ peerId: string; connected: boolean }[]>('/v1/peers')),
    );
    return !seen.flat().some(({ peerId, connected }) => peerId === member.peerId && connected);
  });
  const ms = Math.round(performance.now() - began);
  await sign(nodes[1]!, 'main');
  return ms;
}
