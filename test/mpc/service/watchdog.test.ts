/** Tests that the watchdog ends sessions that this host only observes. */
import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import type { ClusterId, Epoch, KeyId } from '../../../src/base/brands.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { requestIdOf } from '../../../src/mpc/request-id.ts';
import type { ActiveSession } from '../../../src/mpc/runtime/active-session.ts';
import { SessionWatchdog } from '../../../src/mpc/runtime/watchdog.ts';
import { SessionStore } from '../../../src/mpc/sessions/store.ts';
import { memoryKeyValue, quietLogger, testClock, testSigner } from '../../support/world.ts';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

const clusterId = 'ab'.repeat(32) as ClusterId;

async function watched(live: readonly ActiveSession[], { isOwn = false, hasResult = false } = {}) {
  const clock = testClock();
  const [proposer, other] = [await testSigner('a'), await testSigner('b')];
  const signer = isOwn ? proposer : other;
  const deps = { clock, log: quietLogger, reports: { emit: () => {} } };
  const kv = memoryKeyValue();
  const sessions = await SessionStore.open({ ...deps, kv, clusterId, signer });
  const keyId = '01'.repeat(32) as KeyId;
  const request = { clusterId, keyId, purpose: '', messageHash: new Uint8Array(32) };
  const signed = signProposal(
    {
      v: 1,
      kind: 'sign',
      proposer: proposer.peerId,
      rosterEpoch: 0 as Epoch,
      ttlMs: 5_000,
      nonce: new Uint8Array(16),
      keyEpoch: 0,
      suite: 'ed25519',
      threshold: 2,
      ...request,
      requestId: requestIdOf(request),
      fresh: false,
    },
    proposer,
  );
  const peers = [proposer.peerId, other.peerId];
  await sessions.register(signed, peers, 2, { participating: false, sync: false });
  const findCompletion = async () => (hasResult ? { signers: peers } : undefined);
  const watch = new SessionWatchdog({ ...deps, sessions, findCompletion }, 10_000, () => live);
  return {
    clock,
    sealed: signed,
    sessions,
    watch,
    state: () => sessions.get(signed.sid)?.view.state,
  };
}

it('S1: expires a session on time however often its proposal is repeated', async () => {
  const { clock, sealed: signed, watch, state } = await watched([]);
  for (let second = 0; second < 10; second++) {
    watch.observe(signed);
    clock.advance(1_000);
    await setImmediate();
  }
  expect(state()).toBe('expired');
  expect(watch.timers).toBe(0);
});

it('S1: expires a refused session even if an inquiry resumed its machine', async () => {
  const woken = { ended: false, lastProgress: 0 } as Mutable<ActiveSession>;
  const { clock, sealed: signed, sessions, watch, state } = await watched([woken]);
  woken.sid = signed.sid;
  watch.observe(signed);
  await sessions.append(signed.sid, 'refused');
  clock.advance(1_000);
  woken.ended = true;
  expect(await sessions.append(signed.sid, 'failed')).toBeUndefined();
  clock.advance(7_000);
  await setImmediate();
  expect(state()).toBe('expired');
});

it.each([
  { isOwn: false, hasResult: false, end: 'expired' },
  { isOwn: false, hasResult: true, end: 'completed' },
  // A copy of this host proposed the session, or this host did before its disk was restored.
  { isOwn: true, hasResult: false, end: 'expired' },
  { isOwn: true, hasResult: true, end: 'completed' },
])('S1: ends a session as $end (own: $isOwn, result: $hasResult)', async ({ end, ...options }) => {
  const { clock, sealed: signed, watch, state } = await watched([], options);
  watch.observe(signed);
  clock.advance(8_000);
  await setImmediate();
  expect(state()).toBe(end);
});

it('S1: expires a session with a result if its chain has no room to note that', async () => {
  const { clock, sealed: signed, sessions, watch, state } = await watched([], { hasResult: true });
  while (await sessions.append(signed.sid, 'note'));
  watch.observe(signed);
  clock.advance(8_000);
  await setImmediate();
  expect(state()).toBe('expired');
});

it.each([
  { when: 'before the deadline', elapsedMs: 3_000, endsAfterMs: 4_000 },
  { when: 'after the deadline', elapsedMs: 60_000, endsAfterMs: 2_000 },
  { when: 'with the clock set back', elapsedMs: -60_000, endsAfterMs: 7_000 },
])('S1: a restart $when does not extend a session', async ({ elapsedMs, endsAfterMs }) => {
  const { clock, watch, state } = await watched([]);
  const wallMs = clock.wallMs();
  vi.spyOn(clock, 'wallMs').mockReturnValue(wallMs + elapsedMs);
  watch.resume();
  clock.advance(endsAfterMs - 1_000);
  await setImmediate();
  expect(state()).toBe('proposed');
  clock.advance(1_000);
  await setImmediate();
  expect(state()).toBe('expired');
});
