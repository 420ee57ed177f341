/**
 * Runs one failover on real daemons: fails the leader, asks both survivors for a roster change, and
 * times the first acknowledgement.
 *
 * The change demotes the failed node. It is promoted again afterwards, so that every round starts
 * with the same three voters.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, type TestNode, until } from '../test/support/cluster.ts';
import { agreedLeader, haveVoters, leaderOf, rosterOf } from '../test/support/election.ts';
import type { Lan } from '../test/support/netns.ts';
import { call } from './http.ts';

/** The ways in which the leader can fail. */
export const FAULTS = ['kill', 'stop', 'term', 'cut'] as const;
export type Fault = (typeof FAULTS)[number];

/** Times since the fault, in ms. */
export interface Failover {
  /** Until a survivor announced a new leader. */
  readonly electedMs: number;
  /** Until a survivor acknowledged a change that was certified in a newer term. */
  readonly acceptedMs: number;
}

const TIMING = { BZZZ_HEARTBEAT_INTERVAL: '50ms', BZZZ_ELECTION_TIMEOUT: '500ms' };
/** Automatic promotion is off, so that nothing else changes the roster during a measurement. */
const QUIET = { BZZZ_AUTO_PROMOTE: 'false', BZZZ_LOG_LEVEL: 'warn' };

const GIVE_UP_MS = 30_000;
const REST_MS = 3_000;

const isLeaderEvent = (kind: string): boolean =>
  kind === 'leader.elected' || kind === 'leader.changed';

/**
 * Starts three voters, in `lan`'s namespaces if given and on loopback otherwise.
 * @param timing the election settings. Only a cluster without any can rest.
 */
export async function threeVoters(
  lan?: Lan,
  program?: string,
  timing: NodeJS.ProcessEnv = TIMING,
): Promise<Cluster> {
  const env = { ...timing, ...QUIET };
  const cluster = await Cluster.start(3, env, (i) => lan?.place(i), program);
  try {
    for (const node of cluster.nodes.slice(1)) {
      await cluster.change(cluster.founder, 'promote', node);
    }
    await settled(cluster);
    return cluster;
  } catch (thrown) {
    await cluster.stop();
    throw thrown;
  }
}

async function settled(cluster: Cluster): Promise<{ node: TestNode; term: number }> {
  await cluster.meshed();
  await haveVoters(cluster.nodes, 3);
  return agreedLeader(cluster.nodes);
}

/**
 * Runs one round and restores the cluster.
 * @throws the errors of {@link failLeader}.
 */
export async function failover(cluster: Cluster, fault: Fault, lan?: Lan): Promise<Failover> {
  const { restore, ...times } = await failLeader(cluster, fault, lan);
  await restore();
  // Let the restarted host finish starting before the next round.
  await sleep(REST_MS);
  return times;
}

/**
 * Fails the leader and times the failover. The caller must call `restore` before the next round.
 * @throws if no node took over, or the change was certified by the old leader.
 */
export async function failLeader(
  cluster: Cluster,
  fault: Fault,
  lan?: Lan,
): Promise<Failover & { restore(): Promise<void> }> {
  const old = await settled(cluster);
  const survivors = cluster.nodes.filter((node) => node !== old.node);
  await cluster.second(survivors[0]!, 'demote', old.node);
  const watch = new LeaderWatch(survivors, old.term);
  try {
    // Open the connections and event streams before timing starts.
    await Promise.all(survivors.map((node) => call(node, 'GET', '/v1/leader')));
    await watch.open;
    const since = performance.now();
    const struck = injectFault(cluster, old.node, fault, lan);
    // A leader that shuts down cleanly could still accept the change, so wait for its successor.
    if (fault === 'term') await within('another leader', watch.elected);
    const acceptedMs = (await firstDemoted(survivors, old.node)) - since;
    const electedMs = (await within('word of the leader', watch.elected)) - since;
    await struck;
    await checkSuccession(survivors, old);
    return { electedMs, acceptedMs, restore: () => heal(cluster, old, fault, lan) };
  } finally {
    watch.close();
  }
}

function within<T>(what: string, promise: Promise<T>): Promise<T> {
  const late = sleep(GIVE_UP_MS, undefined, { ref: false }).then(() => {
    throw new Error(`${what}: not within ${GIVE_UP_MS} ms`);
  });
  return Promise.race([promise, late]);
}

function injectFault(
  cluster: Cluster,
  leader: TestNode,
  fault: Fault,
  lan?: Lan,
): Promise<unknown> {
  if (fault === 'cut') return Promise.resolve(lan?.cut(cluster.nodes.indexOf(leader)));
  const signals = { kill: 'SIGKILL', stop: 'SIGSTOP', term: 'SIGTERM' } as const;
  return leader.kill(signals[fault]);
}

/**
 * Sends the request to both survivors, which wait for a leader. Returns the time of the first 2xx.
 */
async function firstDemoted(survivors: readonly TestNode[], victim: TestNode): Promise<number> {
  const path = '/v1/roster/demote';
  const requests = survivors.map(async (node) => {
    const response = await call(node, 'POST', path, { peer: victim.peerId });
    if (response.status >= 300) throw new Error(`${node.name}: ${JSON.stringify(response.body)}`);
    return response.at;
  });
  const at = await Promise.any(requests);
  // Wait for the other response, so that it does not spill into the next round.
  await Promise.allSettled(requests);
  return at;
}

/** Checks that a survivor certified the change as the leader of a newer term. */
async function checkSuccession(
  survivors: readonly TestNode[],
  old: { readonly node: TestNode; readonly term: number },
): Promise<void> {
  const { term } = await agreedLeader(survivors);
  const rosters = await Promise.all(survivors.map(rosterOf));
  const entryTerm = Math.max(...rosters.map((roster) => roster.term));
  if (term <= old.term || entryTerm <= old.term) {
    throw new Error(`term ${term}, entry of term ${entryTerm}, after term ${old.term}`);
  }
}

async function heal(
  cluster: Cluster,
  old: { readonly node: TestNode; readonly term: number },
  fault: Fault,
  lan?: Lan,
): Promise<void> {
  const { node } = old;
  if (fault === 'cut') lan?.reconnect(cluster.nodes.indexOf(node));
  else if (fault === 'stop') await node.kill('SIGCONT');
  else await node.start();
  await until('the struck node follows', async () => (await leaderOf(node)).term > old.term);
  await cluster.meshed();
  const voter = cluster.nodes.find((other) => other !== node);
  await cluster.change(voter!, 'promote', node);
  await haveVoters(cluster.nodes, 3);
}

/** Watches the survivors' event streams for the announcement of a new leader. */
class LeaderWatch {
  /** Resolves when both streams are open. */
  readonly open: Promise<unknown>;
  /** Resolves with the time at which a leader of a newer term was announced. */
  readonly elected: Promise<number>;
  readonly #end = new AbortController();

  constructor(nodes: readonly TestNode[], oldTerm: number) {
    let elected = (_at: number): void => {};
    this.elected = new Promise((done) => {
      elected = done;
    });
    for (const node of nodes) void this.#follow(node, oldTerm, elected);
    // A quiet node sends no frame to confirm that the stream is open, so wait briefly.
    this.open = sleep(100);
  }

  async #follow(node: TestNode, oldTerm: number, elected: (at: number) => void): Promise<void> {
    const control = node.control(60_000, this.#end.signal);
    try {
      for await (const { event, data } of control.events({ follow: true })) {
        const { term } = (data as { data: { term?: number } }).data;
        if (isLeaderEvent(event) && (term ?? 0) > oldTerm) elected(performance.now());
      }
    } catch (thrown) {
      if (!this.#end.signal.aborted) throw thrown;
    }
  }

  close(): void {
    this.#end.abort();
  }
}
