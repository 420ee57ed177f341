/**
 * On real nodes, lost replicas are restored after holders fail, with a bounded number of requests.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  cluster,
  content,
  internals,
  type Node,
  onDisk,
  RULES,
  stopAll,
  until,
} from './support.ts';

const TIMING = { repairAfterMs: 400, repairRankMs: 2_000, republishSoonMs: 600_000 };
/** Generous, because all nodes share the same cores, possibly with other tests. */
const WAIT_MS = 60_000;
const RECORDS = Array.from({ length: 40 }, (_, i) => content(`repair ${i}`));
const KEYS = RECORDS.map(({ suffix }) => RULES.key('c', suffix));

interface Counts {
  readonly GET_VALUE: number;
  readonly PUT_VALUE: number;
}
/** Counts the requests that a node serves from now on, by type. */
function counted(node: Node): Counts {
  const { handlers } = internals(node.dht).rpc;
  const counts = { GET_VALUE: 0, PUT_VALUE: 0 };
  for (const type of ['GET_VALUE', 'PUT_VALUE'] as const) {
    const honest = handlers[type]!;
    handlers[type] = {
      handle: (peer, message) => {
        counts[type]++;
        return honest.handle(peer, message);
      },
    };
  }
  return counts;
}

/** Removes disconnected peers from the routing table, as the peering code does. */
function evicting(nodes: readonly Node[]): void {
  for (const { libp2p, dht } of nodes) {
    libp2p.addEventListener('peer:disconnect', ({ detail }) => {
      void internals(dht).routingTable.remove(detail);
    });
  }
}

/** Returns the number of replicas of each record on the disks of `nodes`. */
const replication = (nodes: readonly Node[], keys = KEYS): Promise<readonly number[]> =>
  Promise.all(
    keys.map(async (key) => {
      const held = await Promise.all(nodes.map((node) => onDisk(node, key)));
      return held.filter((value) => value !== undefined).length;
    }),
  );

async function setup(): Promise<readonly Node[]> {
  const nodes = await cluster(9, TIMING);
  evicting(nodes);
  for (const [i, { suffix, value }] of RECORDS.entries()) {
    const { ack } = await nodes[i % 9]!.store.put('c', suffix, value, { require: 'quorum' });
    expect(ack).toBe('quorum');
  }
  await until(async () => Math.min(...(await replication(nodes))) === 5, WAIT_MS);
  return nodes;
}
const end = (nodes: readonly Node[]) => Promise.all(nodes.map((node) => node.stop()));

/** Waits until there have been no requests for longer than the interval between ranks. */
async function untilIdle(total: () => number): Promise<void> {
  let [before, since] = [total(), performance.now()];
  await until(() => {
    if (total() !== before) [before, since] = [total(), performance.now()];
    return performance.now() - since > TIMING.repairRankMs + 1_000;
  }, WAIT_MS);
}
const sum = (counts: readonly Counts[]) => ({
  writes: () => counts.reduce((total, { PUT_VALUE }) => total + PUT_VALUE, 0),
  all: () => counts.reduce((total, { GET_VALUE, PUT_VALUE }) => total + GET_VALUE + PUT_VALUE, 0),
});

afterAll(stopAll);

describe('when four of nine nodes fail at once', () => {
  let nodes: readonly Node[];
  let alive: readonly Node[];
  beforeAll(async () => {
    nodes = await setup();
    alive = nodes.slice(4);
  }, WAIT_MS);

  it('every survivor can read every record before any repair', async () => {
    await end(nodes.slice(0, 4));
    for (const node of alive) {
      for (const { suffix, value } of RECORDS) {
        expect((await node.store.get('c', suffix))?.value).toEqual(value);
      }
    }
    // Anti-entropy has not started yet, so nothing has been repaired.
    expect(Math.min(...(await replication(alive)))).toBeLessThan(4);
  });

  it('repair restores five replicas and writes each missing one once', async () => {
    const missing = (await replication(alive)).reduce((total, n) => total + 5 - n, 0);
    expect(missing).toBeGreaterThan(40);
    const { writes, all } = sum(alive.map(counted));
    for (const node of alive) await node.store.start();
    await until(async () => Math.min(...(await replication(alive))) === 5, WAIT_MS);
    await untilIdle(all);
    // A node stores its own missing replica without sending a request.
    expect(writes()).toBeLessThanOrEqual(missing * 1.2);
    // Three ranks check each record on four other nodes, and each missing replica is written and
    // read back.
    expect(all()).toBeLessThanOrEqual(RECORDS.length * 3 * 4 + missing * 2.4);
    for (const { store } of alive) expect(store.backlog).toBe(0);
    await end(alive);
  });
});

describe('when five of nine nodes fail at once', () => {
  it('the four survivors replicate every surviving record and then go idle', async () => {
    const nodes = await setup();
    const alive = nodes.slice(5);
    // Some records may lose all five holders. Which ones depends on the peer ids, which differ in
    // each run.
    const replicas = await replication(alive);
    const kept = KEYS.filter((_, i) => replicas[i]! > 0);
    expect(kept.length).toBeGreaterThan(RECORDS.length / 4);
    for (const node of nodes) await node.store.start();
    const { all } = sum(alive.map(counted));
    await end(nodes.slice(0, 5));
    await until(async () => Math.min(...(await replication(alive, kept))) === 4, WAIT_MS);
    await untilIdle(all);
    // The same bound as above with three other nodes, once for each moment at which a failure was
    // detected.
    expect(all()).toBeLessThan(RECORDS.length * 3 * 9);
    await end(alive);
  });
});
