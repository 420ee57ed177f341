/**
 * The owner's side of a lock, which is a lease with a fencing token, as in Chubby and etcd. The client
 * library and `bzzz lock` share it.
 *
 * The voters start timing a lease after its request was sent. The owner counts from before it sent the
 * request and subtracts a margin, so it gives the lock up first, whatever happens to the responses.
 * @module
 */
import { fillPermission } from '../access/advice.ts';
import { backoff } from '../base/backoff.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Cancel, Clock } from '../base/ports.ts';
import { pathOfAddress } from '../ucxl/file-paths.ts';
import { isOutage } from './retry-policy.ts';
import { interrupted, onAbort } from './signals.ts';
import type { Lock } from './types.ts';

interface HoldOptions {
  readonly address: string;
  /** A random string that no other caller uses. */
  readonly owner: string;
  readonly ttlMs: number;
  /** How long to wait for another owner. @default unlimited */
  readonly waitMs?: number | undefined;
  /** How long the wait continues while the cluster is unavailable. @default 30,000 */
  readonly patienceMs?: number | undefined;
  /** Ends the wait. It has no effect once the lock is held. */
  readonly signal?: AbortSignal | undefined;
}

/** A request to `POST /v1/locks/ACTION`. All are idempotent. */
export type LockRequest = {
  /** The time after which the request must fail over to the next host. */
  readonly hostMs: number;
  readonly signal: AbortSignal | undefined;
} & (
  | { readonly action: 'acquire'; readonly body: Owner & { ttlMs: number; waitMs: number } }
  | { readonly action: 'renew' | 'release'; readonly body: Owner & { token: number } }
);

type Owner = Pick<HoldOptions, 'address' | 'owner'>;

interface Grant {
  readonly token: number;
  readonly ttlMs: number;
  readonly waitedMs: number;
}

interface LockDeps {
  /** Tries each host once, and returns the result of the route. */
  readonly send: (request: LockRequest) => Promise<unknown>;
  readonly clock: Clock;
  /** Abandons the lock, which then expires. */
  readonly closed?: AbortSignal | undefined;
}

/** The points in a lease's life, as fractions of its TTL. */
const RENEW_AT = 1 / 3;
const GIVE_UP_AT = 0.9;
/** One host's time for a renewal. It leaves time for two more hosts before `GIVE_UP_AT`. */
const HOST_SHARE = 1 / 5;
/** The time that a working host needs at most, apart from waiting for another owner. */
const HOST_MS = 5_000;
/** The length of one long poll. */
const POLL_MS = 10_000;
const PATIENCE_MS = 30_000;

const retryMs = (failures: number): number => backoff(failures, 50, 1_000);

/**
 * Waits for a lock, and renews it until it is released or lost.
 * @throws CONFLICT if another owner still holds it after `waitMs`; INTERRUPTED; a host's error.
 */
export async function holdLock(options: HoldOptions, deps: LockDeps): Promise<Lock> {
  const { address, owner, ttlMs, signal, patienceMs = PATIENCE_MS } = options;
  const { send, clock, closed } = deps;
  const end = clock.now() + (options.waitMs ?? Number.POSITIVE_INFINITY);
  let respondedAt = clock.now();
  for (let failures = 0; ; failures++) {
    if (signal?.aborted || closed?.aborted) throw interrupted();
    const sentAt = clock.now();
    const waitMs = Math.ceil(Math.max(0, Math.min(POLL_MS, end - sentAt)));
    try {
      const body = { address, owner, ttlMs, waitMs };
      const hostMs = waitMs + HOST_MS;
      const grant = (await send({ action: 'acquire', body, hostMs, signal })) as Grant;
      const since = Math.min(sentAt + grant.waitedMs, clock.now());
      if (clock.now() - since < ttlMs / 2)
        return keepRenewing({ address, owner }, grant, since, deps);
      // Too little of the lease is certain, for example after a failover. The next request renews it.
      throw new BzzzError('TIMEOUT', `the cluster responds too slowly for the lock ${address}`, {
        hint: 'use a longer TTL',
      });
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (error.code === 'CONFLICT' && clock.now() < end) {
        respondedAt = clock.now();
        failures = 0;
      } else if (!isOutage(error) || clock.now() - respondedAt >= patienceMs)
        throw withPermission(error, address);
    }
    await pause(clock, retryMs(failures), signal);
  }
}

/** A host refuses a user who may write nowhere before it reads the lock's address. */
function withPermission(error: BzzzError, address: string): BzzzError {
  if (error.code !== 'UNAUTHORISED') return error;
  const { code, message, details } = error;
  const texts = fillPermission(error, 'write', pathOfAddress(address) ?? address);
  return new BzzzError(code, message, { ...texts, details });
}

/** @param since the earliest time at which the voters can have started to time the lease. */
function keepRenewing(owner: Owner, grant: Grant, since: number, deps: LockDeps): Lock {
  const { send, clock, closed } = deps;
  const { token, ttlMs } = grant;
  const body = { ...owner, token };
  const ended = new AbortController();
  const { signal } = ended;
  let renewedAt = since;
  let lastError: BzzzError | undefined;
  let cancelTimer: Cancel | undefined;
  let released: Promise<void> | undefined;

  const lose = (why: string): void =>
    ended.abort(
      new BzzzError('GONE', `lost the lock ${owner.address}`, {
        why,
        hint: 'stop the work that it protects, and acquire it again',
        cause: lastError,
      }),
    );

  /** Gives the lock up if the lease is over, or else sets a timer for that. */
  function checkLease(): void {
    cancelTimer?.();
    const leftMs = renewedAt + ttlMs * GIVE_UP_AT - clock.now();
    if (leftMs <= 0) lose(lastError?.message ?? 'it was not renewed in time');
    else if (!signal.aborted) cancelTimer = clock.after(leftMs, checkLease);
  }

  async function renew(): Promise<void> {
    for (let failures = 0; ;) {
      const dueMs = renewedAt + ttlMs * RENEW_AT - clock.now();
      await pause(clock, failures === 0 ? dueMs : retryMs(failures - 1), signal);
      if (signal.aborted) return;
      const sentAt = clock.now();
      const hostMs = backoff(failures, Math.min(HOST_MS, ttlMs * HOST_SHARE), 2 * HOST_MS);
      try {
        await send({ action: 'renew', body, hostMs, signal });
        [renewedAt, lastError, failures] = [sentAt, undefined, 0];
      } catch (thrown) {
        lastError = toBzzzError(thrown);
        failures++;
        if (lastError.code === 'GONE') lose(lastError.message);
      }
      checkLease();
    }
  }

  function release(): Promise<void> {
    // Abort first, because the next owner can start before the response arrives.
    ended.abort(new BzzzError('INTERRUPTED', `the lock ${owner.address} was released`));
    const hostMs = Math.min(HOST_MS, ttlMs / 2);
    // After a failure the lease expires, which releases the lock too.
    released ??= send({ action: 'release', body, hostMs, signal: closed }).then(
      () => undefined,
      () => undefined,
    );
    return released;
  }

  const stopListening = onAbort(() => lose('the client was closed'), closed);
  checkLease();
  void renew().finally(() => {
    cancelTimer?.();
    stopListening();
  });
  return {
    token,
    get signal() {
      // The timer is late if the program has blocked the event loop.
      checkLease();
      return signal;
    },
    release,
    [Symbol.asyncDispose]: release,
  };
}
