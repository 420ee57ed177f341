/** Tests the session store: persistence, crash recovery, final endings (S1) and eviction. */

import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { ClusterId, Epoch, KeyId, PeerId } from '../../../src/base/brands.ts';
import { encode } from '../../../src/base/codec.ts';
import type { KeyValue, Signer } from '../../../src/base/ports.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { requestIdOf } from '../../../src/mpc/request-id.ts';
import { signEvent } from '../../../src/mpc/sessions/events.ts';
import { SessionStore } from '../../../src/mpc/sessions/store.ts';
import type { SignedProposal } from '../../../src/mpc/types.ts';
import { migrateSessions } from '../../../src/storage/migrations/sessions.ts';
import {
  memoryKeyValue,
  quietLogger,
  type TestClock,
  testClock,
  testSigner,
} from '../../support/world.ts';

const clusterId = 'ab'.repeat(32) as ClusterId;
let signers: Signer[];
let peers: PeerId[];
let map: Map<string, Uint8Array>;
let clock: TestClock;

beforeAll(async () => {
  signers = await Promise.all(['a', 'b', 'c', 'd'].map(testSigner));
  peers = signers.slice(0, 3).map((s) => s.peerId);
});
beforeEach(() => {
  map = new Map();
  clock = testClock();
});

const openStore = (kv: KeyValue = memoryKeyValue(map), signer = signers[1]!) =>
  SessionStore.open({ kv, clusterId, signer, clock, log: quietLogger });

const proposal = (n: number): SignedProposal => {
  const nonce = new Uint8Array(16);
  new DataView(nonce.buffer).setUint32(0, n);
  const request = {
    clusterId,
    keyId: '01'.repeat(32) as KeyId,
    purpose: '',
    messageHash: new Uint8Array(32),
  };
  return signProposal(
    {
      ...request,
      v: 1,
      kind: 'sign',
      proposer: peers[0]!,
      rosterEpoch: 0 as Epoch,
      ttlMs: 1_000,
      nonce,
      keyEpoch: 0,
      suite: 'ed25519',
      threshold: 2,
      requestId: requestIdOf(request),
      fresh: false,
    },
    signers[0]!,
  );
};
const participating = { participating: true, sync: true };

describe('the session store', () => {
  it('restores all sessions and their states after a restart', async () => {
    const store = await openStore();
    const signed = proposal(1);
    await store.register(signed, peers, 2, participating);
    await store.append(signed.sid, 'joined');
    await store.append(signed.sid, 'started');
    clock.advance(5);
    const theirs = signEvent(clusterId, signers[2]!, signed.sid, undefined, {
      kind: 'joined',
      timeMs: 7,
      data: {},
    });
    expect(await store.addEvent(theirs)).toBe(true);
    expect(await store.addEvent(theirs)).toBe(false);
    await store.append(signed.sid, 'failed', { code: 'SESSION_FAILED', culprits: [peers[2]!] });
    const before = store.get(signed.sid);
    expect(before?.view).toMatchObject({ state: 'failed', culprits: [peers[2]] });
    const again = await openStore();
    expect(again.get(signed.sid)).toEqual(before);
    await again.markCompleted(signed.sid);
    await again.append(signed.sid, 'completed');
    expect(again.get(signed.sid)?.view.state).toBe('completed');
    expect((await openStore()).get(signed.sid)?.view).toMatchObject({ state: 'completed' });
  });

  it('continues its own chain after a restart instead of forking it', async () => {
    const store = await openStore();
    const signed = proposal(1);
    await store.register(signed, peers, 2, participating);
    const one = await store.append(signed.sid, 'joined');
    const two = await (await openStore()).append(signed.sid, 'started');
    expect([one?.event.seq, two?.event.seq]).toEqual([1, 2]);
    expect(two?.event.prev).toEqual(one?.hash);
  });

  it('S4: forgets a session whose record could not be written', async () => {
    const inner = memoryKeyValue(map);
    let full = true;
    const put: KeyValue['put'] = async (key, value, options) => {
      if (full) throw new Error('no space left');
      await inner.put(key, value, options);
    };
    const store = await openStore({ ...inner, put });
    const signed = proposal(1);
    await expect(store.register(signed, peers, 2, participating)).rejects.toThrow('no space left');
    expect(store.get(signed.sid)).toBeUndefined();
    full = false;
    await store.register(signed, peers, 2, { participating: false, sync: false });
    full = true;
    await expect(store.register(signed, peers, 2, participating)).rejects.toThrow('no space left');
    expect(store.get(signed.sid)?.participating).toBe(false);
  });

  it('S1: keeps a session that ended before its write failed', async () => {
    const inner = memoryKeyValue(map);
    const put: KeyValue['put'] = async () => {
      throw new Error('no space left');
    };
    const store = await openStore({ ...inner, put });
    const [proven, failed] = [proposal(1), proposal(2)];
    // The state machine runs while the record is being written.
    const remembered = [proven, failed].map((one) => store.register(one, peers, 2, participating));
    const ends = [store.markCompleted(proven.sid), store.append(failed.sid, 'failed')];
    for (const work of [...remembered, ...ends]) await expect(work).rejects.toThrow('no space');
    expect(store.get(proven.sid)?.view.state).toBe('completed');
    expect(store.get(failed.sid)?.view.state).toBe('failed');
    expect(await store.append(proven.sid, 'expired')).toBeUndefined();
  });

  it('S1: resumes its own chain before a gap left by a crash', async () => {
    const store = await openStore();
    const signed = proposal(1);
    await store.register(signed, peers, 2, participating);
    await store.append(signed.sid, 'joined');
    await store.append(signed.sid, 'started');
    const first = [...map.keys()].find((key) => key.includes('/0001/'));
    map.delete(first ?? '');
    const again = await openStore();
    await again.append(signed.sid, 'note', { what: 'restarted' });
    await again.append(signed.sid, 'expired');
    expect(again.get(signed.sid)?.view.state).toBe('expired');
    expect((await openStore()).get(signed.sid)?.view.state).toBe('expired');
  });

  it('S1: completes a session after a crash if it finds its own `completed` event', async () => {
    const store = await openStore();
    const signed = proposal(1);
    await store.register(signed, peers, 2, participating);
    await store.append(signed.sid, 'joined');
    // The evidence flag is a separate write, which did not reach the disk.
    await store.append(signed.sid, 'completed');
    expect(store.get(signed.sid)?.view.state).toBe('running');
    expect((await openStore()).get(signed.sid)?.view.state).toBe('completed');
  });

  it('S1: completes a session when a peer sends back its own `completed` event', async () => {
    const signed = proposal(1);
    const [self, other] = [signers[1]!, signers[2]!];
    const said = { kind: 'completed' as const, timeMs: 5, data: {} };
    const store = await openStore();
    await store.register(signed, peers, 2, { participating: false, sync: false });
    await store.addEvent(signEvent(clusterId, other, signed.sid, undefined, said));
    expect(store.get(signed.sid)?.view.state).toBe('running');
    const own = signEvent(clusterId, self, signed.sid, undefined, said);
    expect(await store.addEvent(own)).toBe(true);
    expect(store.get(signed.sid)?.view.state).toBe('completed');
    // A fork with the same sequence number does not undo the completion.
    const note = { kind: 'note' as const, timeMs: 6, data: {} };
    await store.addEvent(signEvent(clusterId, self, signed.sid, undefined, note));
    expect(store.get(signed.sid)?.view.state).toBe('completed');
    expect((await openStore()).get(signed.sid)?.view.state).toBe('completed');
  });

  it('S1: also does so for a session that it only proposed', async () => {
    const signed = proposal(1);
    const store = await openStore(undefined, signers[0]!);
    await store.register(signed, peers.slice(1), 2, { participating: false, sync: false });
    const said = { kind: 'completed' as const, timeMs: 5, data: {} };
    await store.addEvent(signEvent(clusterId, signers[0]!, signed.sid, undefined, said));
    expect(store.get(signed.sid)?.view.state).toBe('completed');
  });

  it('S1: can report an ending after a clone of the host has used the next sequence numbers', async () => {
    const store = await openStore();
    const signed = proposal(1);
    await store.register(signed, peers, 2, participating);
    await store.append(signed.sid, 'joined');
    const said = { kind: 'joined' as const, timeMs: 77, data: {} };
    await store.addEvent(signEvent(clusterId, signers[1]!, signed.sid, undefined, said));
    await store.append(signed.sid, 'failed', { code: 'NO_QUORUM', message: 'nobody' });
    expect(store.get(signed.sid)?.view).toMatchObject({
      state: 'failed',
      error: { code: 'NO_QUORUM' },
    });
  });

  it('S1: appends only `completed` after an ending', async () => {
    const store = await openStore();
    const signed = proposal(1);
    await store.register(signed, peers, 2, participating);
    await store.append(signed.sid, 'joined');
    await store.append(signed.sid, 'expired');
    for (const kind of ['joined', 'started', 'failed', 'cancelled', 'expired'] as const) {
      expect(await store.append(signed.sid, kind)).toBeUndefined();
    }
    expect(await store.append(signed.sid, 'completed')).toBeDefined();
  });

  it('S1: adds no ending to an observed session that the proposer has ended', async () => {
    const store = await openStore(undefined, signers[3]!);
    const signed = proposal(1);
    await store.register(signed, peers, 2, { participating: false, sync: false });
    const end = signEvent(clusterId, signers[0]!, signed.sid, undefined, {
      kind: 'failed',
      timeMs: 7,
      data: { code: 'NO_QUORUM', message: 'nobody' },
    });
    await store.addEvent(end);
    expect(await store.append(signed.sid, 'expired')).toBeUndefined();
    expect(store.get(signed.sid)?.view).toMatchObject({
      state: 'failed',
      error: { code: 'NO_QUORUM', message: 'nobody' },
    });
  });

  it('accepts only events for known sessions from the proposer, the parties or itself', async () => {
    const store = await openStore();
    const signed = proposal(1);
    await store.register(signed, peers, 2, participating);
    const said = { kind: 'joined' as const, timeMs: 1, data: {} };
    const outsider = signEvent(clusterId, signers[3]!, signed.sid, undefined, said);
    expect(await store.addEvent(outsider)).toBe(false);
    const unknown = signEvent(clusterId, signers[0]!, proposal(2).sid, undefined, said);
    expect(await store.addEvent(unknown)).toBe(false);
  });

  it('P3: bounds notes, chains and sessions, but always leaves room for the final event', async () => {
    const store = await openStore();
    const signed = proposal(0);
    await store.register(signed, peers, 2, participating);
    await store.append(signed.sid, 'joined');
    let notes = 0;
    for (let i = 0; i < 200; i++) {
      if ((await store.append(signed.sid, 'note', { what: 'x' })) !== undefined) notes++;
    }
    expect(notes).toBe(55);
    expect(await store.append(signed.sid, 'failed')).toBeDefined();
    const live = proposal(1);
    await store.register(live, peers, 2, participating);
    for (let i = 2; i < 1_120; i++) {
      await store.register(proposal(i), peers, 2, { participating: false, sync: false });
    }
    expect(store.get(signed.sid)).toBeUndefined();
    expect(store.get(live.sid)).toBeDefined();
    expect(store.list().length).toBeGreaterThanOrEqual(1_024);
    expect(store.list().length).toBeLessThanOrEqual(1_024 + 32);
    expect([...map.keys()].filter((key) => key.startsWith('s/'))).toHaveLength(store.list().length);
    expect(store.get(proposal(1_119).sid)).toBeDefined();
    expect([...map.keys()].filter((key) => key.includes(signed.sid))).toEqual([]);
  });

  it('opens the rows of format 5 after their migration', async () => {
    const store = await openStore();
    const { sid } = proposal(1);
    await store.register(proposal(1), peers, 2, participating);
    const root = memoryKeyValue(new Map());
    const rows = root.sub('sessions');
    await rows.put(`s2/${sid}`, map.get(`s/${sid}`)!);
    await rows.put(`m/${sid}`, encode('note'));
    for (const key of ['m/evicted', 'a/request/peer', 'n/a/request/peer'])
      await rows.put(key, encode('old'));
    for (let run = 0; run < 2; run++) await migrateSessions(root);
    map.clear();
    for await (const [key, bytes] of rows.entries()) map.set(key, bytes);
    expect([...map.keys()]).toEqual([`s/${sid}`]);
    expect((await openStore()).get(sid)).toMatchObject({ meta: 'note', participating: true });
  });

  it('skips a corrupt record on startup', async () => {
    const store = await openStore();
    const [one, two] = [proposal(1), proposal(2)];
    await store.register(one, peers, 2, participating);
    await store.register(two, peers, 2, participating);
    await store.append(two.sid, 'joined');
    map.set(`s/${one.sid}`, Uint8Array.of(1, 2, 3));
    const again = await openStore();
    expect(again.get(one.sid)).toBeUndefined();
    expect(again.get(two.sid)?.view.state).toBe('joining');
  });
});
