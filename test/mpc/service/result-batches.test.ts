/** Tests how a signature reaches each holder, and counts the messages and rows that this takes. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { toAuditEvent } from '../../../src/audit/event-mapping.ts';
import { sessionMetadata } from '../../../src/audit/session-metadata.ts';
import { millis, type RequestId, type SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { openResult, signResult } from '../../../src/mpc/protocols/sign/machine/result.ts';
import { RESULT_BATCH_MS, ResultBatches } from '../../../src/mpc/protocols/sign/result-batches.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { testClock } from '../../support/world.ts';
import { clusterId, forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';
import { makeQuick } from './quick-sessions.ts';

describe('ResultBatches', () => {
  function setUp() {
    const [clock, sent] = [testClock(), [] as number[]];
    const batches = new ResultBatches(clock);
    const add = (n: number) => batches.add(() => void sent.push(n));
    return { clock, sent, batches, add };
  }

  it('sends close results together, and later ones do not extend the delay', () => {
    const { clock, sent, batches, add } = setUp();
    add(1);
    add(2);
    clock.advance(RESULT_BATCH_MS - 1);
    add(3);
    expect(sent).toEqual([1]);
    clock.advance(1);
    expect([sent, batches.timers]).toEqual([[1, 2, 3], 0]);
  });

  it('sends a result at once after a pause', () => {
    const { clock, sent, batches, add } = setUp();
    add(1);
    clock.advance(RESULT_BATCH_MS);
    add(2);
    expect([sent, batches.timers]).toEqual([[1, 2], 0]);
  });
});

/** Calls `written` with the table of each row that is stored or deleted. */
function watchWrites(kv: KeyValue, written: (table: string) => void, table = ''): KeyValue {
  const note = (key: string) => written(table === 'sessions' ? `sessions/${key[0]}` : table);
  return {
    ...kv,
    put(key, value, options) {
      note(key);
      return kv.put(key, value, options);
    },
    del(key, options) {
      note(key);
      return kv.del(key, options);
    },
    batch(ops, options) {
      for (const { key } of ops) note(key);
      return kv.batch(ops, options);
    },
    sub: (name) => watchWrites(kv.sub(name), written, table || name),
  };
}

describe('a quick signature', () => {
  /** Starts three holders. `sign` signs on the first, and returns the hosts in their roles. */
  async function start() {
    const rows = new Map<string, string[]>();
    const cluster = await TestCluster.start(3, {
      kv: (name, kv) => watchWrites(kv, (table) => rows.get(name)?.push(table)),
    });
    onTestFinished(() => cluster.stop());
    const first = cluster.node(0);
    await first.party.createKey(
      { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 },
      forever(),
    );
    await until('all hosts have reported the key', () =>
      cluster.nodes.every(({ events }) => events.filter(isCompletion).length === 3),
    );
    await makeQuick(cluster, 'k');
    cluster.net.frames.length = 0;
    for (const { name } of cluster.nodes) rows.set(name, []);
    const sign = async (request: typeof REQUEST) => {
      const signed = await first.party.sign(request, forever());
      const isSigner = ({ peerId }: TestNode) => signed.signers.includes(peerId);
      const others = cluster.nodes.slice(1);
      return {
        signed,
        signer: others.find(isSigner)!,
        third: others.find((one) => !isSigner(one))!,
      };
    };
    return { cluster, rows, first, sign };
  }
  const REQUEST = { key: 'k', message: utf8Bytes('text'), fresh: false };
  const isCompletion = ({ kind }: { readonly kind: string }) => kind === 'session.completed';

  it('takes three messages and one announcement, and stores each fact once', async () => {
    const { cluster, rows, first, sign } = await start();
    const { signed, signer, third } = await sign(REQUEST);
    await until('the signer has stored its replica', () =>
      cluster.records.published.some(
        ({ by, address }) => by === signer.name && address === signed.address,
      ),
    );
    const count = ({ name }: TestNode, table: string) =>
      rows.get(name)!.filter((one) => one === table).length;
    await until(
      'all rows are written',
      () =>
        cluster.nodes.every((node) => count(node, 'sessions/e') > 0) &&
        count(signer, 'answers') > 0,
    );
    const tables = ['sessions/s', 'sessions/e', 'results', 'answers'];
    expect([first, signer, third].map((node) => tables.map((one) => count(node, one)))).toEqual([
      [1, 1, 2, 3],
      [2, 1, 2, 3],
      [1, 1, 0, 0],
    ]);
    const ofSession: readonly string[] = [TOPICS.propose, TOPICS.message, TOPICS.session];
    const frames = cluster.net.frames.filter(({ topic }) => ofSession.includes(topic));
    expect(frames.map(({ from, to, topic }) => [from, to, topic])).toEqual([
      [first.peerId, signer.peerId, TOPICS.propose],
      [signer.peerId, first.peerId, TOPICS.message],
      [first.peerId, signer.peerId, TOPICS.message],
      [first.peerId, undefined, TOPICS.session],
    ]);
  });

  it('is listed with its signers on every holder, also after a restart', async () => {
    const { cluster, sign } = await start();
    const { signed } = await sign(REQUEST);
    await until('every host has the event', () =>
      cluster.nodes.every(({ events }) =>
        events.some(
          (one) =>
            isCompletion(one) &&
            one.data.sessionId === signed.sessionId &&
            one.data.host === cluster.node(0).peerId,
        ),
      ),
    );
    for (const node of cluster.nodes) {
      await cluster.kill(node);
      await cluster.boot(node);
      const { state, endedAt, parties } = node.party.sessions.get(signed.sessionId);
      const completed = parties.filter((party) => party.state === 'completed');
      expect([state, typeof endedAt]).toEqual(['completed', 'string']);
      expect(completed.map(({ peerId }) => peerId)).toEqual(signed.signers);
    }
  });

  it('has an end time on a signer that gets no gossip', async () => {
    const { cluster, sign } = await start();
    cluster.net.tamper = ({ topic }) => (topic === TOPICS.session ? 'drop' : 'pass');
    const { signed, signer } = await sign(REQUEST);
    const session = () => signer.party.sessions.get(signed.sessionId);
    await until('the signer has the result', () => session().state === 'completed');
    expect(session()).toMatchObject({ events: [], endedAt: session().createdAt });
  });

  describe('on a holder that misses the completion event', () => {
    /** Signs, and gossips only the proposal to the third holder. */
    async function startMissed() {
      const { cluster, first, sign } = await start();
      cluster.net.tamper = ({ topic }) => (topic === TOPICS.session ? 'drop' : 'pass');
      const { signed, signer, third } = await sign(REQUEST);
      const [sid, address] = [signed.sessionId as SessionId, signed.address!];
      await until('the event is lost', () =>
        cluster.net.frames.some(({ topic }) => topic === TOPICS.session),
      );
      cluster.net.tamper = () => 'pass';
      const proposals = [first.deps.sessions.get(sid)!.signed.envelope];
      await first.deps.gossip.publish(TOPICS.session, wire.gossip({ proposals, events: [] }));
      await until('the proposal arrives', () => third.deps.sessions.get(sid) !== undefined);
      const session = () => third.party.sessions.get(sid);
      /** @returns the holder's audit rows about the session. */
      const passDeadline = async () => {
        const now = third.clock.now;
        vi.spyOn(third.clock, 'now').mockImplementation(() => millis(now() + 3_600_000));
        const own = () => third.events.filter(({ data }) => data.sessionId === sid);
        await until('its end is reported', () => own().length > 1);
        const lookup = sessionMetadata({ ...third.deps, self: third.peerId });
        return own().flatMap(({ kind, data }) => toAuditEvent(kind, data, lookup) ?? []);
      };
      const { results } = first.party.kinds.sign.context;
      const result = results.ofSession(sid, signed.requestId as RequestId, first.peerId)!;
      const store = (bytes: Uint8Array) => third.deps.records.publish(address, bytes, 'witness');
      return { cluster, first, signed, signer, third, session, passDeadline, result, store };
    }

    it('is listed as completed from its replica, also after a restart', async () => {
      const { cluster, signed, third, session, passDeadline, result, store } = await startMissed();
      await store(result);
      expect(await passDeadline()).toEqual([]);
      await cluster.kill(third);
      await cluster.boot(third);
      expect(session()).toMatchObject({ state: 'completed', reported: true });
      const completed = session().parties.filter(({ state }) => state === 'completed');
      expect(completed.map(({ peerId }) => peerId)).toEqual(signed.signers);
    });

    it("is not completed by another host's record, or by one of another session", async () => {
      const { first, signer, session, passDeadline, result, store } = await startMissed();
      const { record } = openResult(result, clusterId);
      await store(signResult(record, signer.signer));
      await store(signResult({ ...record, sid: '00'.repeat(32) as SessionId }, first.signer));
      await passDeadline();
      expect(session().state).toBe('expired');
    });

    it('expires, but is not audited as failed, if the replica cannot be read', async () => {
      const { cluster, session, passDeadline } = await startMissed();
      cluster.records.beforeLocalRead = () => Promise.reject(new BzzzError('DISK_FAILED', 'EIO'));
      expect(await passDeadline()).toEqual([]);
      expect(session().state).toBe('expired');
    });
  });

  it('S6: is returned for an equal request on the holder that did not sign', async () => {
    const { signed, third } = await (await start()).sign(REQUEST);
    const again = await third.party.sign(REQUEST, forever());
    expect(again).toMatchObject({ signature: signed.signature, cached: true });
  });

  it.each([
    ['it is fresh', true, true],
    ['the holder may get no replica', false, false],
  ])('is sent to that holder in a batch if %s', async (_, fresh, reachesAllMembers) => {
    const { cluster, first, sign } = await start();
    cluster.records.reachesAllMembers = reachesAllMembers;
    const held: (() => void)[] = [];
    const { resultBatches } = first.party.kinds.sign.context;
    vi.spyOn(resultBatches, 'add').mockImplementation((send) => void held.push(send));
    const { signed, third } = await sign({ ...REQUEST, fresh });
    const hasResult = () =>
      third.party.kinds.sign.context.results.ofRequest(signed.requestId as never) !== undefined;
    expect([held.length, hasResult()]).toEqual([1, false]);
    for (const send of held) send();
    await until('it has the result', hasResult);
  });
});

describe('a key with two disjoint sets of signers', () => {
  it('S6: has no result that waits for a batch', async () => {
    const cluster = await TestCluster.start(4);
    onTestFinished(() => cluster.stop());
    const { party } = cluster.node(0);
    await party.createKey({ name: 'k', suite: 'ed25519', threshold: 2, parties: 4 }, forever());
    await keyEverywhere(cluster);
    const contexts = cluster.nodes.map((node) => node.party.kinds.sign.context);
    const adds = contexts.map(({ resultBatches }) =>
      vi.spyOn(resultBatches, 'add').mockImplementation(() => {}),
    );
    const { context } = party.kinds.sign;
    const key = context.deps.keyring.get('k').key;
    context.nonces.fill(key);
    await until('the pool is filled', () => context.nonces.ready(key) > 0);
    const request = { key: 'k', message: utf8Bytes('text'), fresh: false };
    const { requestId } = await party.sign(request, forever());
    expect(adds.flatMap(({ mock }) => mock.calls)).toEqual([]);
    await until('every holder has the result', () =>
      contexts.every(({ results }) => results.ofRequest(requestId as never) !== undefined),
    );
  });
});
