/**
 * Queries for the leader and the roster of real daemons, shared by cluster tests and benchmarks.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import type { ClusterId } from '../../src/base/brands.ts';
import { fromHex, toHex } from '../../src/base/bytes.ts';
import { type Change, decodeEntry, type Entry } from '../../src/roster/entry.ts';
import { type Cluster, type TestNode, until } from './cluster.ts';

export interface LeaderView {
  readonly peerId: string;
  readonly term: number;
  readonly since: string;
  readonly votes: readonly string[];
  readonly epoch: number;
  readonly self: boolean;
}

export interface RosterView {
  readonly cluster: string;
  readonly clusterId: string;
  readonly epoch: number;
  readonly term: number;
  readonly head: string;
  readonly hardened?: boolean;
  readonly members: readonly {
    readonly peerId: string;
    readonly name?: string;
    readonly role: string;
    readonly voter: boolean;
  }[];
}

export const leaderOf = (node: TestNode): Promise<LeaderView> => node.get<LeaderView>('/v1/leader');
export const rosterOf = (node: TestNode): Promise<RosterView> => node.get<RosterView>('/v1/roster');

export const votersIn = (roster: RosterView): string[] =>
  roster.members.filter((member) => member.voter).map((member) => member.peerId);

export const running = (cluster: Cluster): TestNode[] => cluster.nodes.filter((n) => n.running);

/** Each poll queries every node, so polling faster would add noticeable load. */
const POLL_INTERVAL_MS = 150;

export interface Leadership {
  readonly node: TestNode;
  readonly term: number;
}

/**
 * Waits until all of `among` report the same leader and term, and the leader is one of them.
 * @param among the nodes, or a function that returns them if the set changes while waiting.
 */
export function agreedLeader(
  among: readonly TestNode[] | (() => readonly TestNode[]),
  timeoutMs = 240_000,
): Promise<Leadership> {
  return until(
    'one leader',
    async () => {
      const nodes = typeof among === 'function' ? among() : among;
      const views = await Promise.all(nodes.map(leaderOf));
      const [first] = views;
      const same = views.every((v) => v.peerId === first?.peerId && v.term === first.term);
      const node = nodes.find((n) => n.peerId === first?.peerId);
      return same && first !== undefined && node !== undefined
        ? { node, term: first.term }
        : undefined;
    },
    timeoutMs,
    POLL_INTERVAL_MS,
  );
}

/** Whether a node reports that the election rests. Always false for a release that cannot rest. */
export const isResting = async (node: TestNode): Promise<boolean> =>
  /^bzzz_election_resting 1$/m.test(await node.control(30_000).text('GET', '/metrics'));

/** Waits until the election rests on all `nodes`. */
export const untilResting = (nodes: readonly TestNode[]): Promise<boolean> =>
  until(
    'a resting election',
    async () => (await Promise.all(nodes.map(isResting))).every(Boolean),
    120_000,
    500,
  );

/**
 * Transfers leadership to `leader` if necessary, and waits until all `nodes` follow it. A transfer
 * has to wait for the minimum term.
 */
export const makeLeader = (nodes: readonly TestNode[], leader: TestNode): Promise<Leadership> =>
  until(
    `${leader.name} leads`,
    async () => {
      const now = await agreedLeader(nodes);
      if (now.node === leader) return now;
      await now.node.post('/v1/leader/transfer', { to: leader.peerId });
      return undefined;
    },
    180_000,
    500,
  );

/** Waits until the same leader has been in office for `forMs`. */
export async function steadyLeader(nodes: readonly TestNode[], forMs = 3_000): Promise<Leadership> {
  return until(
    'a leader that stays',
    async () => {
      const before = await agreedLeader(nodes);
      await sleep(forMs);
      const after = await agreedLeader(nodes);
      return after.node === before.node && after.term === before.term ? after : undefined;
    },
    240_000,
  );
}

/** Waits until all `nodes` have the same roster head and `accept` returns true for the roster. */
export function sameRoster(
  nodes: readonly TestNode[],
  accept: (roster: RosterView) => boolean = () => true,
  timeoutMs = 240_000,
): Promise<RosterView> {
  return until(
    'one roster everywhere',
    async () => {
      const all = await Promise.all(nodes.map(rosterOf));
      const [first] = all;
      const same = all.every((r) => r.epoch === first?.epoch && r.head === first.head);
      return same && first !== undefined && accept(first) ? first : undefined;
    },
    timeoutMs,
    POLL_INTERVAL_MS,
  );
}

/** Waits until every node's roster has `n` voters. */
export const haveVoters = (nodes: readonly TestNode[], n: number): Promise<RosterView> =>
  sameRoster(nodes, (roster) => votersIn(roster).length === n, 120_000);

/** One entry of the roster's hash chain. */
export interface ChainEntry {
  readonly epoch: number;
  readonly term: number;
  readonly hash: string;
  readonly change: Change;
  readonly entry: Entry;
}

/**
 * Reads a node's roster chain from its records.
 * @throws if an entry does not link to the previous one, or the last entry is not the head.
 */
export async function chainOf(node: TestNode): Promise<ChainEntry[]> {
  const { epoch: last, head, cluster, clusterId } = await rosterOf(node);
  const entries: ChainEntry[] = [];
  for (let epoch = 1; epoch <= last; epoch++) {
    const address = encodeURIComponent(`ucxl://roster:chain@${cluster}:membership/${epoch}`);
    const record = await until(`entry ${epoch} on ${node.name}`, () =>
      node.get<{ bytes: string }>(`/v1/records/get?address=${address}`),
    );
    const bytes = fromHex(record.bytes) ?? new Uint8Array();
    const entry = decodeEntry(clusterId as ClusterId, bytes);
    const { body, hash } = entry;
    const before = entries.at(-1);
    if (before !== undefined && toHex(body.prev) !== before.hash) {
      throw new Error(`${node.name}: entry ${epoch} does not follow entry ${epoch - 1}`);
    }
    const { term, change } = body;
    entries.push({ epoch, term, hash: toHex(hash), change, entry });
  }
  if (last > 0 && entries.at(-1)?.hash !== head) throw new Error(`${node.name}: not the head`);
  return entries;
}

/**
 * Checks that all nodes have the same head and that the chain links back to the genesis entry. Each
 * hash covers all earlier entries through `prev`, so equal heads imply equal chains.
 */
export async function oneChain(nodes: readonly TestNode[]): Promise<ChainEntry[]> {
  await sameRoster(nodes);
  const [first] = nodes;
  if (first === undefined) throw new Error('no node to ask');
  return chainOf(first);
}

/** Computes the voters after `epoch` by replaying the changes. */
export function votersAfter(
  chain: readonly ChainEntry[],
  founder: string,
  epoch: number,
): ReadonlySet<string> {
  let voters = new Set<string>([founder]);
  for (const { change } of chain.slice(0, epoch)) {
    if (change.kind === 'recover') voters = new Set(change.voters);
    else if (change.kind === 'promote') voters.add(change.peer);
    else if (change.kind === 'remove' || change.kind === 'demote') voters.delete(change.peer);
  }
  return voters;
}

/**
 * Polls the roster head of all running nodes and remembers the first head seen for each epoch. This
 * detects even a fork that heals before the test ends.
 */
export class HeadWatch {
  readonly #cluster: Cluster;
  readonly #heads = new Map<number, string>();
  readonly #leaders = new Map<number, string>();
  readonly #forks: string[] = [];
  #polling = true;
  readonly #done: Promise<void>;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#done = this.#watch();
  }

  async #watch(): Promise<void> {
    while (this.#polling) {
      await Promise.all(running(this.#cluster).map((node) => this.#look(node)));
      await new Promise((done) => setTimeout(done, 2 * POLL_INTERVAL_MS));
    }
  }

  async #look(node: TestNode): Promise<void> {
    // A node that is stopping or starting does not respond.
    const roster = await rosterOf(node).catch(() => undefined);
    const leader = await leaderOf(node).catch(() => undefined);
    if (roster !== undefined) this.#keep('head', this.#heads, roster.epoch, roster.head);
    if (leader !== undefined) this.#keep('leader', this.#leaders, leader.term, leader.peerId);
  }

  #keep(what: string, seen: Map<number, string>, at: number, value: string): void {
    const before = seen.get(at);
    if (before === undefined) seen.set(at, value);
    else if (before !== value) this.#forks.push(`${what} ${at}: ${before} and ${value}`);
  }

  /** The number of leaders seen. */
  get leaders(): number {
    return this.#leaders.size;
  }

  /**
   * Stops polling.
   * @returns the conflicts seen: two heads in one epoch, or two leaders in one term.
   */
  async stop(): Promise<readonly string[]> {
    this.#polling = false;
    await this.#done;
    return this.#forks;
  }
}
