/** Tests which requests a host with a stalled disk refuses, and how the waiting ones end. */

import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Api } from '../../src/api/api.ts';
import type { NodeContext } from '../../src/api/core/context.ts';
import type { Call, Operation } from '../../src/api/core/operation.ts';
import { ROUTES } from '../../src/api/routes.ts';
import type { AuditEvent } from '../../src/audit/row.ts';
import type { Grant } from '../../src/auth/scope.ts';
import type { BzzzError } from '../../src/base/errors.ts';
import { isOutcomeUnknown, shouldFailOver } from '../../src/client/retry-policy.ts';
import { DiskStall } from '../../src/node/readiness/disk-stall.ts';
import { WriteWatchdog } from '../../src/storage/write-watchdog.ts';
import { noDepartures } from '../support/departures.ts';
import { testClock } from '../support/world.ts';

const TOKEN = {
  actor: 'token app',
  token: 'app',
  may: (['read', 'sign', 'write'] as const).map((scope) => ({ scope })),
  ended: new AbortController().signal,
} as unknown as Grant;
const NEVER = new Promise<never>(() => {});

/** A redundant host with one write that never completes. */
function host() {
  const writes = new WriteWatchdog();
  const diskStall = new DiskStall(writes);
  const node = { departures: noDepartures, diskStall };
  const audited: AuditEvent[] = [];
  const api = new Api({
    clock: testClock(),
    context: async () => ({ node }) as unknown as NodeContext,
    record: (event) => void audited.push(event),
    auditsReads: () => false,
  });
  void writes.track(NEVER);
  return {
    audited,
    async pass(seconds: number): Promise<void> {
      for (let i = 0; i < seconds; i++) {
        await setImmediate();
        diskStall.tick({ isRedundant: true, fastProbeAt: undefined, now: 0 });
      }
    },
    /** Calls a route with its real declarations, but without its input checks and its handler. */
    call(
      name: string,
      grant: Grant,
      run: (call: Call) => unknown = () => 'served',
      stream?: AsyncIterable<Uint8Array>,
      users?: Operation['users'],
    ): Promise<unknown> {
      const route = ROUTES.find(({ method, path }) => `${method} ${path}` === name);
      if (route === undefined) throw new Error(`no route ${name}`);
      const { query: _q, target: _t, body, audit, ...declared } = route.operation;
      const operation: Operation = {
        ...declared,
        ...(users && { users }),
        ...(stream && body && { body }),
        ...(audit && { audit: { action: audit.action } }),
        run: (_context, call) => run(call),
      };
      const { signal } = new AbortController();
      const readBody = async () => (stream ? { stream } : {});
      const request = { grant, sender: 'owner', name, label: name, signal, readBody };
      return api.invoke(operation, request, (result) => result).catch((error: unknown) => error);
    },
  };
}

const UNSENT = { code: 'DISK_FAILED', details: { sent: false } };

it.each([
  // route, caller, refused after 5 s, refused after 8 s
  ['POST /v1/sign', TOKEN, true, true],
  ['POST /v1/records/put', TOKEN, true, true],
  ['POST /v1/ca/:key/certificates', TOKEN, true, true],
  ['GET /v1/records/get', TOKEN, true, true],
  ['GET /v1/peers', TOKEN, false, false],
  ['POST /v1/channels/publish', TOKEN, false, false],
  ['POST /v1/sign', 'owner', false, true],
  ['POST /v1/tokens', 'owner', false, true],
  ['GET /v1/records/get', 'owner', false, false],
  ['POST /v1/keys/:name/stop', 'owner', false, false],
  ['DELETE /v1/tokens/:id', 'owner', false, false],
  ['POST /v1/shutdown', 'owner', false, false],
] as const)('%s, case %#', async (route, grant, whileAside, whileHung) => {
  const { call, pass } = host();
  await pass(4);
  expect(await call(route, grant)).toBe('served');
  for (const [seconds, isRefused] of [
    [1, whileAside],
    [3, whileHung],
  ] as const) {
    await pass(seconds);
    const result = await call(route, grant);
    if (!isRefused) expect(result).toBe('served');
    else {
      expect(result).toMatchObject(UNSENT);
      expect(shouldFailOver('other', result as BzzzError)).toBe(true);
    }
  }
});

it('fails a waiting request with an unknown outcome, and audits that', async () => {
  const { call, pass, audited } = host();
  const waiting = call('POST /v1/sign', 'owner', () => NEVER);
  await pass(10);
  expect(await waiting).toMatchObject({ code: 'DISK_FAILED' });
  expect(isOutcomeUnknown((await waiting) as BzzzError)).toBe(true);
  expect(audited).toMatchObject([{ action: 'key.sign', outcome: 'failed' }]);
});

it.each(['GET /v1/records/get', 'GET /v1/records/history', 'GET /v1/audit'])(
  'gives %s more time, but not forever',
  async (route) => {
    const { call, pass } = host();
    const work = Promise.withResolvers<string>();
    const slow = call(route, 'owner', () => work.promise);
    await pass(12);
    work.resolve('read');
    expect(await slow).toBe('read');
    const stuck = call(route, 'owner', () => NEVER);
    await pass(20);
    expect(await stuck).toMatchObject({ code: 'DISK_FAILED' });
  },
);

it('fails a request whose permission check waits for the disk', async () => {
  const { call, pass } = host();
  const users = { with: 'any', checksAll: true, check: () => NEVER } as const;
  const stuck = call('GET /v1/records/get', TOKEN, undefined, undefined, users);
  await pass(20);
  expect(await stuck).toMatchObject({ code: 'DISK_FAILED' });
});

it('does not let the handler of a failed upload take the remains for the whole', async () => {
  const { call, pass } = host();
  const disk = Promise.withResolvers<void>();
  let stored: Promise<unknown> | undefined;
  const store = ({ stream }: Call) => {
    stored = disk.promise.then(() => Array.fromAsync(stream ?? []));
    return stored;
  };
  const failed = call('POST /v1/records/put', 'owner', store, ReadableStream.from([]));
  await pass(8);
  await failed;
  disk.resolve();
  await expect(stored).rejects.toMatchObject({ code: 'DISK_FAILED' });
});

it('audits an operation that completes after its request has failed', async () => {
  const { call, pass, audited } = host();
  const work = Promise.withResolvers<string>();
  const waiting = call('POST /v1/tokens', 'owner', () => work.promise);
  await pass(10);
  await waiting;
  work.resolve('created');
  await pass(1);
  expect(audited.map(({ outcome }) => outcome)).toEqual(['failed', 'ok']);
});
