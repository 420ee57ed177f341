/**
 * Fault injection into the database of one of three real nodes. Each scenario is repeated with a
 * failure that begins at a later commit, until the scenario ends before that commit. It is then
 * repeated for each namespace that it writes to, and in which no write has failed yet.
 *
 * By default, later commits are sampled, and the kinds of failure take turns. `FAILED_WRITES=all`
 * runs every kind at every commit.
 */

import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { KeyValueOp } from '../../../src/base/ports.ts';
import type { Store } from '../../../src/storage/store.ts';
import { approve } from '../../budget/world.ts';
import { Cluster } from '../../sim/messages/cluster.ts';
import { Services } from '../../sim/messages/services.ts';
import { type Failure, failCommits } from '../../support/failing-database.ts';
import { SCENARIOS, type Trial } from './scenarios.ts';

interface Fault {
  readonly failure: Failure;
  /** A brief fault usually outlasts the store's own retry of each write in a failed group. */
  readonly ms: number;
}

/** A fault begins at the commit with this number, or at the first one in this namespace. */
type Start = number | string;

/** A lasting `logged` fault keeps the database closed, so reads fail too. */
const FAULTS: readonly Fault[] = [
  { failure: 'lost', ms: Infinity },
  { failure: 'logged', ms: 20 },
  { failure: 'logged', ms: Infinity },
  { failure: 'lost', ms: 20 },
];
const IS_EXHAUSTIVE = process.env.FAILED_WRITES === 'all';

/** The namespaces in which no scenario needs to make a write fail. */
const EXEMPT = {
  'the record store has its own tests': ['versions', 'records', 'records-order', 'blocks', 'links'],
  'a running host only deletes rows': ['joining', 'restoration', 'pass'],
  'the rows are rewritten periodically': ['fitness', 'issuer-keys'],
};

const FETCHED = ['access', 'keys', 'roster'];

const opened = new Set<string>();
const failed = new Set<string>();
const unchanged = (_peer: unknown, _topic: unknown, body: Uint8Array): Uint8Array => body;
const cluster = new Cluster({ request: unchanged, response: unchanged }, 5);
const services = new Services(cluster);
/** Whether a write has failed, for each namespace that the current scenario has written to. */
const written = new Map<string, boolean>();
let armed: (Fault & { start: Start; commits: number; since?: number }) | undefined;

const namespaceOf = ({ key }: { readonly key: string }): string => key.split('!')[0]!;

vi.mock(import('../../../src/storage/reopen-after-failure.ts'), async (original) => {
  const real = await original();
  const reopenAfterFailure: typeof real.reopenAfterFailure = (db, path, _clock, ...rest) =>
    real.reopenAfterFailure(db, path, cluster.clock, ...rest);
  return { ...real, reopenAfterFailure };
});

vi.mock(import('../../../src/storage/store.ts'), async (original) => {
  const real = await original();
  const openStore: typeof real.openStore = async (path, ...rest) => {
    const store = await real.openStore(path, ...rest);
    if (path.includes('/ada/')) instrument(store);
    if (path.includes('/joiner/')) failFirstWrites(store);
    return store;
  };
  return { ...real, openStore };
});

function instrument(store: Store): void {
  failCommits(store, (ops) => {
    if (armed === undefined) return undefined;
    const names = ops.map(namespaceOf);
    for (const name of names) if (opened.has(name) && !written.has(name)) written.set(name, false);
    const begins = [++armed.commits, ...names].includes(armed.start);
    if (armed.since === undefined && !begins) return undefined;
    armed.since ??= cluster.clock.now();
    return cluster.clock.now() - armed.since < armed.ms ? armed.failure : undefined;
  });
  const { sub } = store.root;
  store.root.sub = (name) => {
    opened.add(name);
    return sub(name);
  };
  for (const method of ['put', 'del', 'batch'] as const) {
    const write = store.db[method] as (...args: unknown[]) => Promise<void>;
    const recording = (first: string | KeyValueOp[], ...rest: unknown[]): Promise<void> =>
      write(first, ...rest).catch((error: unknown) => {
        for (const op of typeof first === 'string' ? [{ key: first }] : first) {
          failed.add(namespaceOf(op));
          written.set(namespaceOf(op), true);
        }
        throw error;
      });
    Object.assign(store.db, { [method]: recording });
  }
}

/** When the joining host first wrote to each namespace after its start. */
const joinerWrites = new Map<string, number>();

/** Fails the first seconds of writes to each namespace that a joining host fetches. */
function failFirstWrites(store: Store): void {
  const isFailing = (name: string): boolean => {
    if (!joinerWrites.has(name)) joinerWrites.set(name, cluster.clock.now());
    return cluster.clock.now() - joinerWrites.get(name)! < 2_000;
  };
  failCommits(store, (ops) => {
    if (!cluster.hosts.some(({ node }) => node.store === store)) return undefined;
    const names = ops.map(namespaceOf).filter((name) => FETCHED.includes(name));
    return names.some(isFailing) ? 'logged' : undefined;
  });
}

const allReady = (): Promise<void> =>
  cluster.until('all hosts are ready', () => {
    for (const { node } of cluster.hosts) {
      expect(node.unready()).toEqual([]);
      expect(node.leadership.election.leader()).toBeDefined();
      expect(
        node.network.direct.connected().filter((peer) => node.network.announcer.isReady(peer)),
      ).toHaveLength(2);
    }
  });

/** Returns false if the trial ended before the fault began. */
async function run(trial: Trial, fault: Fault, start: Start): Promise<boolean> {
  const label = `commit ${start} is ${fault.failure} for ${fault.ms} ms`;
  const current: typeof armed = { ...fault, start, commits: 0 };
  armed = current;
  let hasFailed: boolean;
  try {
    hasFailed = await cluster.patiently(
      label,
      trial.act().then(
        () => false,
        () => true,
      ),
    );
    await cluster.pause(1_500);
    trial.during?.();
  } finally {
    armed = undefined;
  }
  await allReady();
  if (hasFailed && trial.retry) await cluster.until(`retrying after ${label}`, trial.retry);
  await cluster.until(label, trial.check);
  return current.since !== undefined;
}

beforeAll(async () => {
  await cluster.start('persistent');
  for (const { peerId: peer } of [cluster.ben, cluster.mallory])
    await cluster.until('a promotion', async () => {
      if (cluster.ada.node.roster.view.voters.includes(peer)) return true;
      await approve(cluster.ben, 'promote', peer);
      await approve(cluster.ada, 'promote', peer);
      return false;
    });
  await services.setUp(cluster.hosts, true);
}, 300_000);
afterAll(() => cluster.stop(), 300_000);

it.each(Object.entries(SCENARIOS))(
  '%s recovers from failed writes',
  { timeout: 1_800_000 },
  async (_name, prepare) => {
    for (const host of cluster.hosts) await services.unlock(host);
    const trials: Trial[] = [];
    const runFrom = async (start: Start): Promise<boolean> => {
      let isReached = false;
      // A brief fault can end before the store retries the namespace's write on its own.
      const turn = typeof start === 'string' ? 0 : trials.length % FAULTS.length;
      for (const fault of IS_EXHAUSTIVE ? FAULTS : [FAULTS[turn]!]) {
        await allReady();
        const trial = await prepare(cluster, services);
        trials.push(trial);
        if (await run(trial, fault, start)) isReached = true;
      }
      return isReached;
    };
    written.clear();
    for (let commit = 1; await runFrom(commit);) commit = IS_EXHAUSTIVE ? commit + 1 : 4 * commit;
    for (const [name, hasFailed] of written) if (!hasFailed) await runFrom(name);
    await cluster.restart('ada');
    await allReady();
    for (const { check } of trials) await cluster.until('after a restart', check);
  },
);

it('has made a write fail in every namespace', () => {
  const exempt = Object.values(EXEMPT).flat();
  expect([...opened].filter((name) => !failed.has(name) && !exempt.includes(name))).toEqual([]);
  expect(opened).toContain('election');
});

// This test is last, because the others expect three hosts.
it('admits a joining host whose writes fail', { timeout: 300_000 }, async () => {
  await cluster.join('joiner', 'persistent');
  const { node } = cluster.hosts.at(-1)!;
  await cluster.until('the new host has caught up', () => {
    expect(node.roster.view.head).toEqual(cluster.ben.node.roster.view.head);
    expect(node.accessLists.serving()).toEqual(cluster.ben.node.accessLists.serving());
    expect(node.party.key('release').keyId).toBe(cluster.ben.node.party.key('release').keyId);
  });
  expect([...joinerWrites.keys()].sort()).toEqual(FETCHED);
});
