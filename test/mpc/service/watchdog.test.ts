/** Tests that the watchdog expires sessions that this host only observes. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { ClusterId, Epoch, KeyId } from '../../../src/base/brands.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { requestIdOf } from '../../../src/mpc/request-id.ts';
import type { ActiveSession } from '../../../src/mpc/runtime/active-session.ts';
import { SessionWatchdog } from '../../../src/mpc/runtime/watchdog.ts';
import { SessionStore } from '../../../src/mpc/sessions/store.ts';
import { memoryKeyValue, quietLogger, testClock, testSigner } from '../../support/world.ts';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

const clusterId = 'ab'.repeat(32) as ClusterId;

async function watched(live: readonly ActiveSession[]) {
  const clock = testClock();
  const [proposer, signer] = [await testSigner('a'), await testSigner('b')];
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
  const peers = [proposer.peerId, signer.peerId];
  await sessions.register(signed, peers, 2, { participating: false, sync: false });
  const findCompletion = () => undefined;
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
