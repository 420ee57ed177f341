/**
 * Locks, and values with a TTL. Owners compete for one lock in each round. An owner that dies has
 * an address of its own, so that no other request delays the takeover.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { spawnWithLibrary } from '../harness/application.ts';
import type { Host } from '../harness/host.ts';
import { listen } from '../harness/http.ts';
import type { LockOrder, LockReport } from '../harness/lock-process.ts';
import { type Input, mapOutput, now, type Output, ok } from '../history.ts';
import type { Round, Workload } from '../round.ts';
import { fetchLatest, PATIENCE_MS, ROOT } from './file-client.ts';
import { recordVoters } from './members.ts';

/** The application's user may write there. */
const LOCKS = 'ucxl://shared:files@bzzz:root/app/';
/** At least 4 seconds, so that twice the TTL is more than the TTL plus 2 seconds. */
const TTL_MS = 5_000;
/** The contended lock and the heartbeat often expire during a fault. */
const SHORT_TTL_MS = 2_000;
const WAIT_MS = 3_000;
const TAKEOVER_POLL_MS = 100;

const contendedLock = (round: Round): string => `${round.name}/contended`;

/** An owner that uses the HTTP API. It has the lock at most once. */
class Owner {
  readonly #round: Round;
  readonly #lease: Input<'acquire'>;
  #token = 0;

  constructor(round: Round, address: string, ttlMs: number) {
    this.#round = round;
    this.#lease = { address, ttlMs, owner: round.unique('owner').padEnd(16, '-') };
  }

  async acquire(host: Host, waitMs: number): Promise<boolean> {
    const outcome = await this.#round.recorder.record('acquire', host.name, this.#lease, () =>
      this.#post(host, 'acquire', { ttlMs: this.#lease.ttlMs, waitMs }),
    );
    if (outcome.result === 'ok') this.#token = outcome.output.token;
    return outcome.result === 'ok';
  }

  /** @returns `ok` or an error code. */
  async renew(host: Host): Promise<string> {
    const token = this.#token;
    const input = { ...this.#lease, token };
    const outcome = await this.#round.recorder.record('renew', host.name, input, () =>
      this.#post(host, 'renew', { token }),
    );
    return outcome.result === 'ok' ? 'ok' : outcome.code;
  }

  release(host: Host): Promise<unknown> {
    return this.#round.recorder.record('release', host.name, this.#lease, () =>
      this.#post(host, 'release', { token: this.#token }),
    );
  }

  async #post(host: Host, action: string, fields: object) {
    const { address, owner } = this.#lease;
    const body = { address: LOCKS + address, owner, ...fields };
    const outcome = await host.post<Output<'acquire'>>(`/v1/locks/${action}`, body);
    // The version in this error is the other owner's token.
    if (outcome.result !== 'ok' && outcome.code === 'CONFLICT')
      return { ...outcome, result: 'failed' } as const;
    return mapOutput(outcome, ({ token, waitedMs }) => ({ token, waitedMs }));
  }
}

/** Records how long one host needs to find a lease free, whose owner has just died. */
async function takeOver(
  round: Round,
  input: Input<'takeover'>,
  isFree: (host: Host) => Promise<boolean>,
): Promise<boolean> {
  const host = round.anyHost();
  const begin = now();
  const deadline = begin + 3 * input.ttlMs;
  const voters = recordVoters(round, host);
  let isDone = await isFree(host);
  for (; !isDone && now() < deadline; isDone = await isFree(host)) await sleep(TAKEOVER_POLL_MS);
  const outcome = isDone ? ok({}) : ({ result: 'failed', code: 'DEADLINE' } as const);
  const op = { kind: 'takeover', host: host.name, begin, end: now(), input, ...outcome } as const;
  await voters;
  // A host that has been removed promises nothing.
  if (round.hosts.includes(host)) round.recorder.operations.push(op);
  return isDone;
}

async function takeOverLock(round: Round, address: string, of: 'lock' | 'library lock') {
  const heir = new Owner(round, address, TTL_MS);
  const input = { address, ttlMs: TTL_MS, of };
  const hasLock = await takeOver(round, input, (host) => heir.acquire(host, 2 * TTL_MS));
  if (hasLock) await round.waitAtMost(0, heir.release(round.anyHost()));
  return hasLock;
}

/** Holds the contended lock for a while. Some owners renew too late, and some never release. */
async function compete(round: Round): Promise<void> {
  const { random } = round;
  const owner = new Owner(round, contendedLock(round), SHORT_TTL_MS);
  if (!(await owner.acquire(round.anyHost(), random.pick([0, WAIT_MS, WAIT_MS])))) return;
  for (let renewals = random.pick([0, 1, 3]); renewals > 0; renewals--) {
    await sleep(SHORT_TTL_MS * random.pick([0.1, 0.3, 0.3, 0.9, 1.1]));
    if ((await round.waitAtMost(PATIENCE_MS, owner.renew(round.anyHost()))) === 'GONE') return;
  }
  if (random.chance(0.7)) await round.waitAtMost(PATIENCE_MS, owner.release(round.anyHost()));
}

/** @returns whether the lock was taken over. */
async function dieWithLock(round: Round): Promise<boolean> {
  const address = round.unique('abandoned');
  const owner = new Owner(round, address, TTL_MS);
  if (!(await owner.acquire(round.anyHost(), 0))) return false;
  if (round.random.chance(0.5)) {
    await sleep(round.random.between(0, TTL_MS / 2));
    // A renewal with an unknown outcome may still extend the lock.
    if ((await owner.renew(round.anyHost())) !== 'ok') return false;
  }
  return takeOverLock(round, address, 'lock');
}

/** A cluster with two releases refuses leases, so the clients wait until it is upgraded. */
async function unlessMixed(round: Round, clients: () => Promise<unknown>[]): Promise<void> {
  if (!round.history.isMixed) await Promise.all(clients());
}

export const locks: Workload = async () => async (round) => {
  await unlessMixed(round, () => [
    round.every(1_500, () => compete(round), 2),
    round.every(3_000, () => dieWithLock(round), 2),
  ]);
  return async () => {
    await round.eventually("a dead owner's lock is taken over", () => dieWithLock(round));
    const owner = new Owner(round, contendedLock(round), SHORT_TTL_MS);
    await round.eventually('the contended lock is free', () =>
      owner.acquire(round.anyHost(), WAIT_MS),
    );
  };
};

/**
 * Starts a process that holds the contended lock a few times, and kills it while it has another.
 * @returns whether that lock was taken over.
 */
async function liveAndDie(round: Round, laptop: Host, turns: number): Promise<boolean> {
  // After an upgrade, the laptop still has the old release, whose library may have no locks.
  const child = spawnWithLibrary(laptop, 'lock-process.ts', { build: round.anyHost().build });
  await once(child, 'message');
  async function hold({ address, ...order }: LockOrder): Promise<boolean> {
    child.send({ address: LOCKS + address, ...order });
    const [report] = (await once(child, 'message')) as [LockReport];
    if ('error' in report) return false;
    const { token, begin, end, isLost } = report;
    const op = { host: 'app', begin, end, input: { address, token }, ...ok(undefined) };
    round.recorder.operations.push({ kind: 'library-lock', ...op });
    return !isLost;
  }
  for (let turn = 0; turn < turns && !round.haveFaultsEnded; turn++) {
    const holdMs = round.random.between(0, 3 * SHORT_TTL_MS);
    await hold({ address: contendedLock(round), ttlMs: SHORT_TTL_MS, holdMs, releases: true });
    await sleep(round.random.between(0, 2 * SHORT_TTL_MS));
  }
  const address = round.unique('abandoned');
  const holdMs = round.random.between(100, TTL_MS / 2);
  const wasHeld = await hold({ address, ttlMs: TTL_MS, holdMs, releases: false });
  child.kill('SIGKILL');
  await once(child, 'exit');
  return wasHeld && takeOverLock(round, address, 'library lock');
}

export const libraryLocks: Workload = async (cluster) => {
  const laptop = await cluster.applicationHost();
  return async (round) => {
    await unlessMixed(round, () => [round.every(5_000, () => liveAndDie(round, laptop, 3), 2)]);
    return async () => {
      await round.eventually("a dead application's lock is taken over", () =>
        liveAndDie(round, laptop, 0),
      );
    };
  };
};

async function writeValue(round: Round, address: string, ttlMs: number): Promise<boolean> {
  const host = round.anyHost();
  const body = { address: ROOT + address, ttlMs, bytes: round.unique('beat'), encoding: 'utf8' };
  const { result } = await round.recorder.record(
    'ttl-write',
    host.name,
    { address, ttlMs },
    async () =>
      mapOutput(await host.post<Output<'ttl-write'>>('/v1/records/put', body), ({ version }) => ({
        version,
      })),
  );
  return result === 'ok';
}

/** @returns whether the value is known to be gone. */
async function readValue(round: Round, host: Host, address: string): Promise<boolean> {
  const outcome = await round.recorder.record('ttl-read', host.name, { address }, async () =>
    mapOutput(await fetchLatest(host, address), ({ version, value }) => ({
      version,
      exists: value !== null,
    })),
  );
  return outcome.result === 'ok' && !outcome.output.exists;
}

/** @returns whether the value has expired. */
async function abandonValue(round: Round): Promise<boolean> {
  const address = `expiring/${round.name}/${round.unique('abandoned')}`;
  for (let writes = round.random.pick([1, 2]); writes > 0; writes--) {
    if (!(await writeValue(round, address, TTL_MS))) return false;
    if (writes > 1) await sleep(round.random.between(0, TTL_MS / 2));
  }
  // One early read, and then enough to time the expiry.
  const due = now() + TTL_MS - 500;
  return takeOver(round, { address, ttlMs: TTL_MS, of: 'value' }, async (host) => {
    const isGone = await readValue(round, host, address);
    if (!isGone) await sleep(Math.max(0, due - now()));
    return isGone;
  });
}

export const expiring: Workload = async () => async (round) => {
  const directory = `expiring/${round.name}`;
  const heartbeat = `${directory}/heartbeat`;
  // A watcher sees an early expiry even if a renewal follows it at once.
  const stop = round.keepRunning((host, signal) => {
    const request = { query: { address: `${ROOT}${directory}/**` }, signal };
    return listen(host.socket, '/v1/records/watch', request, {
      onEvent({ data }) {
        const { address, version, pin } = JSON.parse(data);
        if (pin !== null) return;
        const input = { address: address.slice(ROOT.length), isEvent: true } as const;
        const op = { host: host.name, begin: now(), end: now(), input };
        const outcome = ok({ version, exists: false });
        round.recorder.operations.push({ kind: 'ttl-read', ...op, ...outcome });
      },
    });
  });
  async function beat(): Promise<void> {
    await round.waitAtMost(PATIENCE_MS, writeValue(round, heartbeat, SHORT_TTL_MS));
    // Some renewals race with the expiry.
    await sleep(SHORT_TTL_MS * round.random.pick([0.1, 0.3, 0.5, 0.9, 1]));
    await round.waitAtMost(0, readValue(round, round.anyHost(), heartbeat));
  }
  await unlessMixed(round, () => [
    round.every(100, beat, 1),
    round.every(4_000, () => abandonValue(round), 2),
  ]);
  return async () => {
    await round.eventually('an abandoned value expires', () => abandonValue(round));
    for (const host of round.hosts) {
      await round.eventually(`the heartbeat expires on ${host.name}`, () =>
        readValue(round, host, heartbeat),
      );
    }
    await stop();
  };
};
