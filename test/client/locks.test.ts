/** The lease loop, with scripted responses on a manual clock. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { BzzzError, type ErrorCode } from '../../src/base/errors.ts';
import { pause } from '../../src/base/pause.ts';
import { holdLock, type LockRequest } from '../../src/client/locks.ts';
import { ANY_HOST } from '../../src/client/retry-policy.ts';
import { testClock } from '../support/world.ts';

const TTL = 3_000;
const GRANT = { token: 7, ttlMs: TTL, waitedMs: 0 };
const never = () => new Promise<never>(() => undefined);
const failure = (code: ErrorCode) => Promise.reject(new BzzzError(code, code));

type Script = (request: LockRequest, n: number) => Promise<unknown> | undefined;

/** A request for which the script returns undefined succeeds at once. */
function fixture(script: Script = () => undefined) {
  const clock = testClock();
  const requests: LockRequest[] = [];
  const closed = new AbortController();
  const send = async (request: LockRequest) => script(request, requests.push(request)) ?? GRANT;
  return {
    clock,
    requests,
    closed,
    hold: (options: { waitMs?: number; signal?: AbortSignal } = {}) =>
      holdLock(
        { address: 'lock', owner: 'me', ttlMs: TTL, ...options },
        { send, clock, closed: closed.signal },
      ),
    async advance(ms: number) {
      for (let passed = 0; passed < ms; passed += 50) {
        await setImmediate();
        clock.advance(50);
      }
      await setImmediate();
    },
  };
}

it('renews a lock until it is released, and aborts its signal before the release is sent', async () => {
  let wasAborted = false;
  const { hold, advance, requests } = fixture(({ action }) => {
    if (action === 'release') wasAborted = signal.aborted;
    return action === 'release' ? failure('NO_QUORUM') : undefined;
  });
  const lock = await hold();
  const { signal, token } = lock;
  await advance(2 * TTL);
  expect([token, signal.aborted]).toEqual([7, false]);
  await lock[Symbol.asyncDispose]();
  await lock.release();
  await advance(TTL);
  expect(wasAborted).toBe(true);
  expect(requests.map(({ action }) => action).join()).toBe(`acquire,${'renew,'.repeat(6)}release`);
});

it('names the lock in the permission that a host suggests', async () => {
  const hint = 'run `bzzz user edit ada --add write:PATH`';
  const { hold } = fixture(() => Promise.reject(new BzzzError('UNAUTHORISED', 'no', { hint })));
  await expect(hold()).rejects.toMatchObject({ hint: 'run `bzzz user edit ada --add write:lock`' });
});

it('counts the lease from when the renewal was sent, and gives up while the next one hangs', async () => {
  const { hold, advance, clock } = fixture((_, n) =>
    n === 1 ? undefined : n === 2 ? pause(clock, 1_500).then(() => GRANT) : never(),
  );
  const { signal } = await hold();
  await advance(TTL / 3 + 0.9 * TTL - 50);
  expect(signal.aborted).toBe(false);
  await advance(50);
  expect(signal.reason).toMatchObject({ code: 'GONE' });
});

it('notices the end of the lease before its timer has fired', async () => {
  const clock = { ...testClock(), after: () => () => undefined, now: () => now as never };
  let now = 0;
  const options = { address: 'lock', owner: 'me', ttlMs: TTL };
  const lock = await holdLock(options, { send: async () => GRANT, clock });
  now = TTL;
  expect(lock.signal.aborted).toBe(true);
});

it('survives failed renewals, but not GONE or a closed client', async () => {
  const { hold, advance, closed } = fixture((_, n) =>
    n === 2 || n === 3 ? failure('NO_QUORUM') : n === 7 ? failure('GONE') : undefined,
  );
  const { signal } = await hold();
  await advance(4_000);
  expect(signal.aborted).toBe(false);
  await advance(500);
  expect(signal.aborted).toBe(true);
  const next = await hold();
  closed.abort();
  expect(next.signal.aborted).toBe(true);
});

it('adds the time that the host waited, and confirms a grant that took too long', async () => {
  for (const [waitedMs, acquisitions] of [
    [5_000, 1],
    [0, 2],
  ] as const) {
    const { hold, advance, clock, requests } = fixture((_, n) =>
      n === 1 ? pause(clock, 5_000).then(() => ({ ...GRANT, waitedMs })) : undefined,
    );
    const holding = hold();
    await advance(5_500);
    expect((await holding).signal.aborted).toBe(false);
    expect(requests).toHaveLength(acquisitions);
  }
});

it('waits through other owners and outages, until a limit or the signal ends the wait', async () => {
  const outcome = async (script: Script, options = {}): Promise<unknown> => {
    const { hold, advance } = fixture(script);
    const result = hold(options).then(
      ({ token }) => token,
      ({ code }) => code,
    );
    await advance(35_000);
    return Promise.race([result, 'waiting']);
  };
  const held = () => failure('CONFLICT');
  expect(await outcome((_, n) => [held, () => failure('TIMEOUT')][n - 1]?.())).toBe(7);
  expect(await outcome(held)).toBe('waiting');
  expect(await outcome(held, { waitMs: 0 })).toBe('CONFLICT');
  expect(await outcome(held, { signal: AbortSignal.abort() })).toBe('INTERRUPTED');
  expect(await outcome(() => failure('NO_QUORUM'))).toBe('NO_QUORUM');
  expect(await outcome((_, n) => (n === 1 ? failure('UNAUTHORISED') : undefined))).toBe(
    'UNAUTHORISED',
  );
});

it('may send a fencing token to any host of a login, unlike an API token', () => {
  const check = (token: unknown) => () => ANY_HOST.check('POST', '/v1/locks/renew', { token });
  expect(check(7)).not.toThrow();
  expect(check('secret')).toThrow('could reach the wrong host');
});
