/**
 * The time until a dead owner's lock has a new owner, on virtual time. One host falls silent after
 * each message that it sends, from the last renewal on. Its connections stay open, as if it were
 * paused or cut off.
 */
import { expect, it } from 'vitest';
import type { PeerId, VersionId } from '../../../src/base/brands.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { holdLock, type LockRequest } from '../../../src/client/locks.ts';
import { Expiry } from '../../../src/ucxl/versions/erase/expiry.ts';
import type { Version } from '../../../src/ucxl/versions/store/version.ts';
import { TOPICS } from '../../../src/ucxl/versions/sync/wire.ts';
import { quietLogger as log } from '../../support/world.ts';
import { ChangingLan, idOf } from '../../ucxl/versions/changing-lan.ts';
import { putText } from '../../ucxl/versions/support.ts';
import { type LockHost, withLocks } from './lock-host.ts';

const address = 'ucxl://shared:files@bzzz:root/locks/job';
const TTL_MS = 4_000;
const BOUND_MS = TTL_MS + 2_000;
/** The time that a message takes. */
const HOP_MS = 5;
/** The owner's connection closes this long after its last request. */
const DEATH_MS = 50;
const LAG_MS = 100;
const OWNER = { address, owner: 'the secret of the dead', ttlMs: TTL_MS, waitMs: 0 };
const { signal: connected } = new AbortController();

/** Hosts are given by their index, which for a voter is also its turn to expire a value. */
interface Scenario {
  readonly members: number;
  readonly voters: number;
  readonly silent: number;
  /** The host of the last renewal. */
  readonly renewer: number;
  readonly waiters: readonly number[];
  /** How long the silence lasts. The delayed messages then arrive. @default forever */
  readonly silentMs?: number;
  /** A change of the roster, which happens when the silence begins. */
  readonly change?: Change;
}

interface Change {
  readonly kind: 'promote' | 'demote';
  readonly host: number;
  /** The host that receives the change `LAG_MS` after the others. */
  readonly late: number;
}

class Cluster extends ChangingLan {
  readonly all: LockHost[] = [];
  hopMs = HOP_MS;
  /** Is awaited before a request or response arrives. */
  onSend: (from: PeerId, to: PeerId, topic: string) => Promise<unknown> | undefined = () =>
    undefined;

  static async start(members: number, voters: number): Promise<Cluster> {
    const lan = new Cluster();
    const hosts = await lan.found(...'abcde'.slice(0, members));
    lan.log[0] = { members: hosts.map(idOf), voters: hosts.slice(0, voters).map(idOf) };
    await lan.syncAll();
    for (const [index, host] of hosts.entries()) lan.#start(withLocks(lan, host), index);
    return lan;
  }

  #start(host: LockHost, index: number): void {
    const { clock } = this;
    this.all.push(host);
    for (const topic of Object.values(TOPICS)) {
      this.override(host, topic, (handle) => (from, body) => {
        const exchange = async () => {
          await this.#carry(from, idOf(host), topic);
          return Promise.try(handle, from, body).finally(() =>
            this.#carry(idOf(host), from, topic),
          );
        };
        return new Promise((resolve, reject) => {
          const cancel = clock.after(LIMITS.directRequestMs, () => reject(new Error('no answer')));
          void exchange().then(resolve, reject).finally(cancel);
        });
      });
    }
    host.exchange.proposer.start();
    host.exchange.transfer.start();
    new Expiry({
      ...host,
      clock,
      log,
      acceptedAt: (id) => host.exchange.voter.acceptedAt(id),
      expire: (value) => host.versions.expire(value),
      turn: () => Math.min(index, this.current.voters.length),
    }).start();
  }

  async #carry(from: PeerId, to: PeerId, topic: string): Promise<void> {
    await this.onSend(from, to, topic);
    await this.sleep(this.hopMs);
  }

  async changeRoster({ kind, host, late }: Change, lagMs = LAG_MS): Promise<void> {
    this.lagging.set(idOf(this.all[late]!), this.log.length - 1);
    this.change(kind, this.all[host]!);
    for (const { exchange } of this.all) exchange.transfer.wake();
    await this.sleep(lagMs);
    this.lagging.clear();
    this.all[late]!.exchange.transfer.wake();
  }

  sleep(ms: number): Promise<void> {
    return new Promise((done) => this.clock.after(ms, done));
  }

  /** Advances the clock until `work` settles. */
  async run<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const end = (): void => {
      isDone = true;
    };
    work.then(end, end);
    for (let ms = 0; !isDone; ms += HOP_MS) {
      if (ms > 30_000) throw new Error('no end after 30 seconds');
      await new Promise(setImmediate);
      this.clock.advance(HOP_MS);
    }
    return work;
  }

  /** Waits for the lock as the library does, with one host. @returns the token. */
  async wait({ locks }: LockHost, owner: string): Promise<number> {
    const send = ({ action, body }: LockRequest): Promise<unknown> =>
      action === 'acquire' ? locks.acquire(body, connected) : new Promise(() => {});
    const options = { address, owner, ttlMs: 60_000 };
    return (await holdLock(options, { send, clock: this.clock })).token;
  }
}

/**
 * The owner dies as it sends a renewal.
 * @param messages how many more the silent host sends.
 * @returns the time from then until the takeover, and whether the host fell silent before it.
 */
async function takeOver(scenario: Scenario, messages: number) {
  const { members, voters, silent, renewer, waiters, silentMs = 1e9, change } = scenario;
  const lan = await Cluster.start(members, voters);
  const { all, clock } = lan;
  const { locks } = all[renewer]!;
  let leaseEnd = clock.now() + TTL_MS;
  const { token } = await lan.run(locks.acquire(OWNER, connected));
  const taken = waiters.map((n) => lan.wait(all[n]!, `the secret of waiter ${n}`));
  await lan.run(lan.sleep(TTL_MS / 8));

  const mute = idOf(all[silent]!);
  let silence: Promise<unknown> | undefined;
  let left = messages;
  lan.onSend = (from, to) => {
    if (from === mute && left-- === 0) {
      silence = lan.sleep(silentMs);
      if (change !== undefined) void lan.changeRoster(change);
    }
    return from === mute || to === mute ? silence : undefined;
  };
  const diedAt = clock.now();
  const owner = new AbortController();
  clock.after(DEATH_MS, () => owner.abort('dead'));
  locks.renew({ ...OWNER, token }, owner.signal).then(
    () => (leaseEnd = diedAt + TTL_MS),
    () => {},
  );
  // A waiter on the silent host learns of its lock when it repeats its call on another.
  const witness = all[waiters[0]!]!;
  const inherited = new Promise<void>((resolve) => {
    if (!waiters.includes(silent)) return;
    witness.store.onAdded(({ ttlMs, author }) => {
      if (author === mute && ttlMs !== undefined && ttlMs !== TTL_MS) resolve();
    });
  });
  const next = await lan.run(Promise.race([...taken, inherited]));
  expect(next ?? Number.POSITIVE_INFINITY).toBeGreaterThan(token);
  expect(clock.now()).toBeGreaterThanOrEqual(leaseEnd);
  for (const host of all) host.kill();
  return { ms: clock.now() - diedAt, wasSilent: silence !== undefined };
}

const THREE = { members: 3, voters: 3 };
const FOUR = { members: 4, voters: 3 };
const FIVE = { members: 5, voters: 5 };

it.each<[string, Scenario]>([
  ['renews it and has the first turn', { ...THREE, silent: 0, renewer: 0, waiters: [2] }],
  ['only votes, and two waiters compete', { ...THREE, silent: 1, renewer: 0, waiters: [2, 0] }],
  ['competes with a waiter on a non-voter', { ...FOUR, silent: 0, renewer: 1, waiters: [3, 0] }],
  ['has the first of five turns', { ...FIVE, silent: 0, renewer: 1, waiters: [4] }],
  [
    "is demoted, which the waiter's host learns late",
    { ...THREE, silent: 0, renewer: 1, waiters: [2], change: { kind: 'demote', host: 0, late: 2 } },
  ],
  [
    'is needed in place of a voter that learns of a promotion late',
    { ...FOUR, silent: 2, renewer: 1, waiters: [1], change: { kind: 'promote', host: 3, late: 0 } },
  ],
])(
  'takes a lock over in time if the silent host %s',
  async (_, scenario) => {
    /** The times of the late takeovers, by the number of messages before the silence. */
    const late = new Map<number, number>();
    for (let messages = 0; ; messages++) {
      const { ms, wasSilent } = await takeOver(scenario, messages);
      if (ms > BOUND_MS) late.set(messages, ms);
      if (!wasSilent) break;
    }
    expect(late).toEqual(new Map());
  },
  120_000,
);

it('drops a renewal whose host resumes after the death of the owner', async () => {
  const scenario = { ...THREE, silent: 0, renewer: 0, waiters: [2], silentMs: 3_000 };
  expect((await takeOver(scenario, 0)).ms).toBeLessThanOrEqual(BOUND_MS);
});

/** Three hosts, of which the first holds a lock. */
async function locked() {
  const lan = await Cluster.start(3, 3);
  const [a, b, c] = lan.all as [LockHost, LockHost, LockHost];
  await lan.run(a.locks.acquire(OWNER, connected));
  const elapsedMs = async (work: Promise<unknown>): Promise<number> => {
    const since = lan.clock.now();
    await lan.run(work);
    return lan.clock.now() - since;
  };
  return { lan, a, b, c, elapsedMs };
}

const never = new Promise<never>(() => {});

it('takes a lock over on a slow network, whose round-trip time is not known', async () => {
  const { lan, c } = await locked();
  lan.hopMs = 450;
  expect(await lan.run(lan.wait(c, 'the secret of the heir'))).toBe(3);
});

it('doubles the reservation after each writer that is preempted', async () => {
  const { lan, a, b, c } = await locked();
  const [{ id }] = (await a.store.topHeads(address, 1)) as [Version];
  const reserveAfter = async (ms: number, { exchange }: LockHost): Promise<string> => {
    await lan.run(lan.sleep(ms));
    const claim = { at: address, seq: 2, id: 'f'.repeat(64) as VersionId, parents: [id] };
    const options = { isReplicated: true, round: 1 };
    return (await lan.run(exchange.reservations.reserve(claim, options))).state;
  };
  expect(await reserveAfter(0, a)).toBe('granted');
  expect(await reserveAfter(300, b)).toBe('claimed');
  expect(await reserveAfter(150, b)).toBe('granted');
  expect(await reserveAfter(700, c)).toBe('claimed');
  expect(await reserveAfter(150, c)).toBe('granted');
});

it('renews a value as soon as a voter has the new roster, if another is silent', async () => {
  const lan = await Cluster.start(4, 3);
  const [a, , c] = lan.all as [LockHost, LockHost, LockHost];
  await lan.run(a.locks.acquire(OWNER, connected));
  lan.onSend = (_from, to) => (to === idOf(c) ? never : undefined);
  void lan.changeRoster({ kind: 'promote', host: 3, late: 1 }, 500);
  const options = { at: address, ifVersion: 1, ttlMs: TTL_MS, require: 'quorum' } as const;
  expect((await lan.run(putText(a, 'alive', options))).version.seq).toBe(2);
});

it('ends an expiry without waiting for a silent host, so that the next can start', async () => {
  const { lan, a, c, elapsedMs } = await locked();
  lan.onSend = (_from, to) => (to === idOf(c) ? never : undefined);
  const [value] = await a.store.topHeads(address, 1);
  expect(await elapsedMs(a.versions.expire(value!))).toBeLessThan(10 * HOP_MS);
});

it('votes during a backfill from a writer that has fallen silent', async () => {
  const { lan, a, b, c, elapsedMs } = await locked();
  const renewal = { ...OWNER, token: 1 };
  lan.down.add(idOf(c));
  await lan.run(a.locks.renew(renewal, connected));
  lan.down.clear();
  lan.onSend = (from, to, topic) =>
    to === idOf(a) || (from === idOf(a) && topic !== TOPICS.reserve) ? never : undefined;
  a.locks.renew(renewal, connected).catch(() => {});
  await lan.run(lan.sleep(500));
  expect(await elapsedMs(b.locks.renew(renewal, connected))).toBeLessThan(500);
});

it('gives a write its whole TTL if the wall clock is back at an undecided attempt', async () => {
  const lan = await Cluster.start(3, 3);
  const { clock } = lan;
  const [a] = lan.all as [LockHost];
  const options = { at: address, ifVersion: 0, ttlMs: TTL_MS, require: 'quorum' } as const;
  const firstMs = clock.wallMs();
  lan.cut = (_from, _to, topic) => topic === TOPICS.accept;
  await expect(lan.run(putText(a, 'alive', options))).rejects.toThrow('is unknown');
  lan.cut = () => false;
  await lan.run(lan.sleep(1_000));
  clock.skew(firstMs - clock.wallMs());
  // The voters must complete the first attempt, which this write must not take for its own.
  await expect(lan.run(putText(a, 'alive', options))).rejects.toMatchObject({ code: 'CONFLICT' });
});
