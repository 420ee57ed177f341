/**
 * Membership churn during signing and leader crashes. No request may fail, and the roster chain
 * must not fork.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { agreedLeader, HeadWatch, haveVoters, oneChain } from '../support/election.ts';

let cluster: Cluster;
afterEach(() => cluster?.stop());

const HOLDERS = 3;
const KILLS = 6;

/** Errors that call for another host: the daemon is down, or the command needs a voter. */
const FAILOVER_CODES: ReadonlySet<string> = new Set(['DAEMON_UNREACHABLE', 'NOT_A_VOTER']);

/**
 * The host that is being restarted. Its API is up before it has connected to the other holders, and
 * on a busy machine it may wait for them in vain.
 */
let victim: TestNode | undefined;

/** Sends requests with failover: if a daemon is killed, the request is retried on another host. */
class Requests {
  #requestCount = 0;
  #repeated = 0;
  readonly failures: string[] = [];

  get counts(): { asked: number; repeated: number; failed: number } {
    return { asked: this.#requestCount, repeated: this.#repeated, failed: this.failures.length };
  }

  /** Sends a request to a running host. Tries the next host only after a failover error. */
  async ask<T>(
    what: string,
    nodes: () => readonly TestNode[],
    request: (node: TestNode) => Promise<T>,
  ): Promise<T | undefined> {
    this.#requestCount++;
    for (let tries = 0; ; tries++) {
      const candidates = nodes().filter((node) => node.running);
      const node = candidates[(this.#requestCount + tries) % candidates.length];
      if (node === undefined) throw new Error(`nobody to ask for ${what}`);
      const isRestarting = node === victim;
      const since = performance.now();
      try {
        return await request(node);
      } catch (thrown) {
        const code = thrown instanceof BzzzError ? thrown.code : '';
        const hasWaited = isRestarting && performance.now() - since >= LIMITS.connectingMs;
        const elsewhere =
          FAILOVER_CODES.has(code) || (hasWaited && code === 'INSUFFICIENT_PARTIES');
        if (!elsewhere || tries >= 20) {
          this.failures.push(`${what} on ${node.name}: ${thrown}`);
          return undefined;
        }
        this.#repeated++;
        await sleep(50);
      }
    }
  }
}

/** Waits until all current members see each other as ready, so that another can be killed. */
const waitUntilAllReady = (current: () => readonly TestNode[]): Promise<unknown> =>
  until(
    'all are back',
    async () => {
      const nodes = current();
      const views = await Promise.all(
        nodes.map((n) =>
          n.get<{ peerId: string; ready: boolean; connected: boolean }[]>('/v1/peers'),
        ),
      );
      return views.every((view, i) =>
        nodes.every(
          (other, k) =>
            k === i || view.some((p) => p.peerId === other.peerId && p.connected && p.ready),
        ),
      );
    },
    120_000,
    250,
  );

it('E8, S3: two hosts join and two are removed during signing and leader crashes', async () => {
  cluster = await Cluster.start(5);
  await haveVoters(cluster.nodes, 5);
  const holders = cluster.nodes.slice(0, HOLDERS);
  const leavers = cluster.nodes.slice(HOLDERS, 5);
  const create = ['key', 'create', 'busy', '--suite', 'ed25519', '--threshold', '2'];
  const participants = holders.map((node) => node.peerId).join(',');
  await cluster.founder.json([...create, '--parties', '3', '--participants', participants]);

  const watch = new HeadWatch(cluster);
  const [signs, changes] = [new Requests(), new Requests()];
  const gone = new Set<TestNode>();
  const staying = (): TestNode[] =>
    cluster.nodes.filter((node) => !gone.has(node) && node.peerId !== '');
  let going = true;

  const signing = async (): Promise<void> => {
    for (let i = 0; going; i++) {
      const sign = { key: 'busy', message: Buffer.from(`message ${i}`).toString('hex') };
      await signs.ask(
        `signature ${i}`,
        () => holders,
        (node) => node.post('/v1/sign', sign),
      );
      await sleep(20);
    }
  };
  /**
   * Kills one leader at a time, because two of three holders and three of five voters must stay up.
   */
  const killing = async (): Promise<void> => {
    for (let kills = 0; kills < KILLS; kills++) {
      await sleep(500 + Math.random() * 1_000);
      victim = (await agreedLeader(staying)).node;
      // The leader may have been removed meanwhile. The next iteration finds its successor.
      if (gone.has(victim)) continue;
      await victim.kill();
      await sleep(Math.random() * 500);
      await victim.start();
      await waitUntilAllReady(staying);
      victim = undefined;
    }
  };
  const changing = async (): Promise<void> => {
    for (const leaver of leavers) {
      const by = (): TestNode[] => staying().filter((node) => node !== leaver);
      const invite = { role: 'persistent', noVoter: false };
      const invited = await changes.ask('an invitation', by, (node) =>
        node.post<{ invitation: string }>('/v1/invitations', invite),
      );
      if (invited === undefined) throw new Error(changes.failures.join());
      const added = await cluster.enlist(invited.invitation);
      await added.start();
      added.peerId = (await added.get<{ peerId: string }>('/v1/status')).peerId;
      gone.add(leaver);
      await until('nobody kills the leaver', () => victim !== leaver, 180_000);
      await changes.ask(`the removal of ${leaver.name}`, by, (node) =>
        cluster.change(node, 'remove', leaver),
      );
      await leaver.kill('SIGTERM');
    }
  };
  const signer = signing();
  try {
    await Promise.all([changing(), killing()]);
  } finally {
    going = false;
    await signer;
  }
  await haveVoters(staying(), 5);
  const chain = await oneChain(staying());
  expect(await watch.stop()).toEqual([]);
  console.log(
    JSON.stringify({
      test: 'churn',
      signatures: signs.counts,
      changes: changes.counts,
      leaders: watch.leaders,
      epoch: chain.length,
    }),
  );
  expect([...signs.failures, ...changes.failures]).toEqual([]);
  expect(signs.counts.asked).toBeGreaterThan(20);
  expect(watch.leaders).toBeGreaterThan(KILLS / 2);
});
