/** No change of the members or voters loses or hides an acknowledged write. */
import { describe, expect, it } from 'vitest';
import type { VersionId } from '../../../src/base/brands.ts';
import { majority } from '../../../src/roster/entry.ts';
import { selfAgent } from '../../../src/ucxl/agents.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { MAX_BALLOTS } from '../../../src/ucxl/versions/conditional/ballot-store.ts';
import { hashOfVoters } from '../../../src/ucxl/versions/conditional/reservation-voter.ts';
import { MARK_UNSYNCED } from '../../../src/ucxl/versions/quorum/sync-state.ts';
import { signVersion } from '../../../src/ucxl/versions/store/version.ts';
import {
  decodeGetResponse,
  encodeGetResponse,
  MAX_PAGE_BALLOTS,
  TOPICS,
} from '../../../src/ucxl/versions/sync/wire.ts';
import { createRng } from '../../sim/random.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { ChangingLan, idOf } from './changing-lan.ts';
import { CLUSTER, PAGE, putText, type TestHost } from './support.ts';

const QUORUM = { require: 'quorum' } as const;
const LOCK = `${PAGE}.lock`;
const SEEDS = 25;
const { signal } = new AbortController();

/** Host `a` has a file and a lock. Then `x` and `y` become voters without copying anything. */
async function grown() {
  const lan = new ChangingLan();
  const [a] = (await lan.found('a')) as [TestHost];
  await lan.write(a, 'text', QUORUM);
  await lan.write(a, 'first owner', { at: LOCK, ifVersion: 0 });
  const [x, y] = [await lan.admit('x'), await lan.admit('y')];
  lan.change('promote', x);
  lan.change('promote', y);
  return { lan, a, x, y };
}

describe('new hosts', () => {
  it('A12: form no quorum by themselves before they have the data', async () => {
    const { lan, a, x } = await grown();
    lan.down.add(idOf(a));
    await lan.sync(x);
    expect(x.exchange.transfer.isLearner).toBe(true);
    expect(await lan.read(x)).toBe('NO_QUORUM');
    expect(await lan.write(x, 'second owner', { at: LOCK, ifVersion: 0 })).toBe('NO_QUORUM');
    expect(await lan.write(x, 'other text', QUORUM)).toBe('NO_QUORUM');
  });

  it('serve consistent reads and conditional writes with the help of an old host', async () => {
    const { lan, x } = await grown();
    expect(await lan.read(x)).toBe(1);
    expect(await lan.write(x, 'second owner', { at: LOCK, ifVersion: 0 })).toBe('CONFLICT');
    expect(await lan.write(x, 'next owner', { at: LOCK, ifVersion: 1 })).toBe(2);
  });

  it('need no old host once one of them has copied the versions and contents', async () => {
    const { lan, a, x, y } = await grown();
    await lan.sync(x);
    expect(x.exchange.transfer.isLearner).toBe(false);
    expect(x.contents.usage.bytes).toBe(a.contents.usage.bytes);
    lan.down.add(idOf(a));
    expect(await lan.read(y)).toBe(1);
    expect(await lan.write(y, 'second owner', { at: LOCK, ifVersion: 0 })).toBe('CONFLICT');
  });

  it('stay learners across a restart, until they have synced', async () => {
    const { lan, x } = await grown();
    const restarted = await lan.restart(x);
    expect(restarted.exchange.transfer.isLearner).toBe(true);
    await lan.sync(restarted);
    expect((await lan.restart(restarted)).exchange.transfer.isLearner).toBe(false);
  });

  it('stay learners while the versions exceed their quota', async () => {
    const lan = new ChangingLan();
    const [a] = (await lan.found('a')) as [TestHost];
    for (let n = 0; n < 20; n++) await lan.write(a, 'text', { at: `${PAGE}${n}` });
    let maxBytes = 2_000;
    const x = await lan.admit('x', { maxBytes: () => maxBytes });
    await lan.sync(x);
    expect(x.exchange.transfer.isLearner).toBe(true);
    await expect(x.exchange.transfer.copyFrom(idOf(a), signal)).rejects.toThrow('quota');
    maxBytes = 1_000_000;
    await lan.sync(x);
    expect([x.exchange.transfer.isLearner, x.store.end]).toEqual([false, 20]);
  });

  it('do not rely on a source with a corrupt version while another member may have it', async () => {
    const lan = new ChangingLan();
    const [a, b, c] = (await lan.found('a', 'b', 'c')) as [TestHost, TestHost, TestHost];
    await lan.write(a, 'text', QUORUM);
    const x = await lan.admit('x');
    await lan.sync(a);
    lan.override(
      a,
      TOPICS.get,
      (honest) => async (from, body) =>
        encodeGetResponse({ ...decodeGetResponse((await honest(from, body))!), versions: [] }),
    );
    for (const host of [b, c]) lan.down.add(idOf(host));
    await lan.sync(x);
    expect(x.exchange.transfer.isLearner).toBe(true);
    lan.down.delete(idOf(b));
    for (let attempt = 0; attempt < 2; attempt++) await lan.sync(x);
    expect([x.exchange.transfer.isLearner, x.store.end]).toEqual([false, 1]);
  });

  it('acknowledge a write to a file whose history they have not copied yet', async () => {
    const lan = new ChangingLan();
    const [a] = (await lan.found('a')) as [TestHost];
    await lan.write(a, 'old', QUORUM);
    await lan.admit('x');
    expect(await lan.write(a, 'new', QUORUM)).toBe(2);
  });

  it('do not copy from a host that can still acknowledge writes under an earlier epoch', async () => {
    const lan = new ChangingLan();
    const [a] = (await lan.found('a')) as [TestHost];
    const x = await lan.admit('x');
    lan.lagging.set(idOf(a), 0);
    await lan.sync(x);
    expect(x.exchange.transfer.isLearner).toBe(true);
  });
});

describe('a host with an old roster', () => {
  /** Host `a` has missed the admission of four hosts, and reaches only `b`. */
  async function behind() {
    const lan = new ChangingLan();
    const [a, b, c] = (await lan.found('a', 'b', 'c')) as [TestHost, TestHost, TestHost];
    lan.lagging.set(idOf(a), 0);
    lan.down.add(idOf(a));
    for (const name of ['w', 'x', 'y', 'z']) await lan.admit(name);
    await lan.sync(c);
    lan.down.add(idOf(b));
    expect(await lan.write(c, 'text', QUORUM)).toBe(1);
    lan.cut = (from, to) => lan.down.has(from) !== lan.down.has(to);
    return { lan, a };
  }

  it('A12: does not read from a majority of its own epoch', async () => {
    const { lan, a } = await behind();
    expect(await lan.read(a)).toBe('NO_QUORUM');
  });

  it('A11: gets no lock from voters that have been replaced and have returned', async () => {
    const lan = new ChangingLan();
    const [a] = (await lan.found('a')) as [TestHost];
    const [b, w] = [await lan.admit('b'), await lan.admit('w')];
    await lan.write(a, 'free', { ifVersion: 0 });
    await lan.syncAll();
    lan.lagging.set(idOf(w), 2);
    lan.change('promote', b);
    lan.change('demote', a);
    await lan.sync(b);
    lan.down.add(idOf(b));
    expect(await lan.write(b, 'first owner', { ifVersion: 1 })).toBe(2);
    lan.change('promote', a);
    lan.change('demote', b);
    expect(await lan.write(w, 'second owner', { ifVersion: 1 })).toBe('NO_QUORUM');
  });

  it('completes a conditional write once it has the new entry', async () => {
    const lan = new ChangingLan();
    const [a] = (await lan.found('a', 'b', 'c')) as [TestHost];
    await lan.admit('x');
    lan.lagging.set(idOf(a), 0);
    lan.override(lan.hosts[1]!, TOPICS.reserve, (honest) => (from, body) => {
      lan.clock.after(300, () => lan.lagging.clear());
      return honest(from, body);
    });
    expect(await lan.write(a, 'owner', { ifVersion: 0 })).toBe(1);
  });

  it('does not count such a majority for a write', async () => {
    const { lan, a } = await behind();
    expect((await lan.runUntilSettled(putText(a, 'late'))).ack).toBe('one');
  });
});

describe('ballots', () => {
  it('A11: a version that the old voters chose survives their replacement', async () => {
    const lan = new ChangingLan();
    const [a, b, c] = (await lan.found('a', 'b', 'c')) as [TestHost, TestHost, TestHost];
    // The version is chosen, but only its writer stores it.
    lan.cut = (_from, _to, topic) => topic === TOPICS.push;
    expect(await lan.write(a, 'chosen', { ifVersion: 0 })).toBe('NO_QUORUM');
    const chosen = await a.store.latest(parseSeries(PAGE));
    lan.cut = (from, to) => lan.down.has(from) || lan.down.has(to);
    lan.down.add(idOf(a));
    const [x, y] = [await lan.admit('x'), await lan.admit('y')];
    for (const host of [x, y]) lan.change('promote', host);
    for (const host of [a, b, c]) lan.change('demote', host);
    await lan.sync(x);
    for (const host of [b, c]) lan.down.add(idOf(host));
    expect(await lan.write(y, 'rival', { ifVersion: 0 })).toBe('CONFLICT');
    expect((await y.store.latest(parseSeries(PAGE)))?.id).toBe(chosen?.id);
  });

  it('sends ballots in pages of a bounded size', async () => {
    const lan = new ChangingLan();
    const [a] = (await lan.found('a')) as [TestHost];
    const claim = { seq: 1, id: 'ef'.repeat(32) as VersionId, old: null, ends: false, round: 7 };
    const voters = hashOfVoters(lan.current.voters);
    for (let n = 0; n <= MAX_PAGE_BALLOTS; n++)
      await a.exchange.voter.vote(idOf(a), { ...claim, voters, at: `${PAGE}${n}` });
    expect((await a.exchange.voter.page('')).ballots).toHaveLength(MAX_PAGE_BALLOTS);
    const x = await lan.admit('x');
    await lan.sync(x);
    expect(x.ballots.size).toBe(MAX_PAGE_BALLOTS + 1);
    expect(await x.ballots.get(`${PAGE}0`, 1)).toEqual({ promised: 7 });
  });
});

describe('a faulty member', () => {
  const claim = { seq: 1, id: 'ef'.repeat(32) as VersionId, old: null, ends: false, round: 1 };

  it("cannot use up another host's ballots through a transfer", async () => {
    const lan = new ChangingLan();
    const [b, c, faulty] = (await lan.found('b', 'c', 'faulty')) as [TestHost, TestHost, TestHost];
    const voters = hashOfVoters(lan.current.voters);
    for (let n = 0; n < MAX_BALLOTS; n++)
      await b.exchange.voter.vote(idOf(faulty), { ...claim, voters, at: `${PAGE}${n}` });
    await c.exchange.transfer.copyFrom(idOf(b), signal);
    lan.down.add(idOf(faulty));
    expect(await lan.write(b, 'owner', { at: LOCK, ifVersion: 0 })).toBe(1);
  });

  it('cannot block transfers with more proposals than one host keeps', async () => {
    const lan = new ChangingLan();
    const [b, c, faulty] = (await lan.found('b', 'c', 'faulty')) as [TestHost, TestHost, TestHost];
    const voters = hashOfVoters(lan.current.voters);
    for (let n = 0; n <= MAX_BALLOTS; n++) {
      const body = { at: `${PAGE}${n}`, pin: null, size: 0, type: 'text/plain', timeMs: 0 };
      const version = signVersion(faulty.signer, CLUSTER, { ...body, seq: 1, parents: [] });
      const accepted = {
        round: Number.MAX_SAFE_INTEGER,
        proposal: { version, content: undefined },
      };
      await (n === 0 ? c : b).exchange.voter.accept(idOf(faulty), voters, accepted);
    }
    await c.exchange.transfer.copyFrom(idOf(b), signal);
    expect(c.ballots.size).toBe(MAX_BALLOTS);
  });

  it('cannot block a handover with content that fits on neither host', async () => {
    const lan = new ChangingLan();
    const [faulty] = (await lan.found('faulty')) as [TestHost];
    const small = { maxContentBytes: 200_000 };
    const [a, b] = [await lan.admit('a', small), await lan.admit('b', small)];
    for (let n = 0; n < 10; n++)
      await lan.write(faulty, `${n}`.repeat(30_000), { at: `${PAGE}${n}` });
    await expect(b.exchange.transfer.copyFrom(idOf(faulty), signal)).rejects.toThrow('no space');
    await expect(b.exchange.transfer.copyFrom(idOf(a), signal)).resolves.toBeUndefined();
  });
});

describe('hosts that are gone', () => {
  it('A12: a read waits for the last replica of a write whose other holders were removed', async () => {
    const lan = new ChangingLan();
    const [a, b, c, d, e] = await lan.found('a', 'b', 'c', 'd', 'e');
    for (const host of [d, e]) lan.down.add(idOf(host!));
    await lan.write(a!, 'text', QUORUM);
    lan.down.clear();
    for (const host of [a, b, c]) lan.down.add(idOf(host!));
    for (const host of [a, b]) lan.change('remove', host!);
    expect(await lan.read(d!)).toBe('NO_QUORUM');
    lan.down.delete(idOf(c!));
    expect(await lan.read(d!)).toBe(1);
  });

  it('a restored host does not wait for the hosts that a recovery left out', async () => {
    const lan = new ChangingLan();
    const [a, b, c] = (await lan.found('a', 'b', 'c')) as [TestHost, TestHost, TestHost];
    await lan.write(a, 'text', QUORUM);
    lan.down.add(idOf(c));
    const kv = memoryKeyValue();
    await kv.sub('node').batch([MARK_UNSYNCED]);
    const restored = await lan.restart(b, kv);
    await lan.sync(restored);
    expect(restored.exchange.transfer.isLearner).toBe(true);
    lan.log.push({ ...lan.current, voters: [idOf(a), idOf(b)], isRecovery: true });
    for (const host of [a, restored]) await lan.sync(host);
    expect(restored.exchange.transfer.isLearner).toBe(false);
    expect(await lan.write(restored, 'next', { ifVersion: 1 })).toBe(2);
  });

  it('new hosts restore the quorum after a recovery, before the lost ones are removed', async () => {
    const lan = new ChangingLan();
    const [a, b, c] = (await lan.found('a', 'b', 'c')) as [TestHost, TestHost, TestHost];
    await lan.write(a, 'text', QUORUM);
    lan.down.add(idOf(b)).add(idOf(c));
    lan.log.push({ ...lan.current, voters: [idOf(a)], isRecovery: true });
    await lan.sync(a);
    for (const name of ['x', 'y']) await lan.admit(name);
    expect(await lan.read(a)).toBe(1);
  });

  it('a sync does not claim an epoch that a rollback has undone in the meantime', async () => {
    const lan = new ChangingLan();
    const [a, b, c] = (await lan.found('a', 'b', 'c')) as [TestHost, TestHost, TestHost];
    lan.change('demote', c);
    lan.override(b, TOPICS.feed, (honest) => (from, body) => {
      lan.log.length = 1;
      a.exchange.transfer.wake();
      return honest(from, body);
    });
    await lan.sync(a);
    expect(a.exchange.transfer.status).toEqual({ epoch: 0, members: 0, voters: 0 });
  });

  it('A11: a write of a removed sole voter is found on a member that never voted', async () => {
    const lan = new ChangingLan();
    const [a] = (await lan.found('a')) as [TestHost];
    const observer = await lan.admit('observer');
    await lan.write(a, 'first owner', { ifVersion: 0 });
    const x = await lan.admit('x');
    await lan.admit('y');
    lan.change('promote', x);
    lan.change('remove', a);
    for (const host of [a, observer]) lan.down.add(idOf(host));
    await lan.sync(x);
    expect(await lan.write(x, 'second owner', { ifVersion: 0 })).toBe('NO_QUORUM');
    lan.down.delete(idOf(observer));
    expect(await lan.write(x, 'second owner', { ifVersion: 0 })).toBe('CONFLICT');
  });

  it('a host that has left forms no quorum', async () => {
    const lan = new ChangingLan();
    const [a, b] = (await lan.found('a', 'b')) as [TestHost, TestHost];
    await lan.write(a, 'old', QUORUM);
    lan.change('remove', b);
    lan.down.add(idOf(b));
    await lan.write(a, 'new', QUORUM);
    expect(await lan.read(b)).toBe('NO_QUORUM');
    expect((await lan.runUntilSettled(putText(b, 'own'))).ack).toBe('local');
  });

  it('a restored host does not vouch for the writes that it has forgotten', async () => {
    const lan = new ChangingLan();
    const [a, b, c] = (await lan.found('a', 'b', 'c')) as [TestHost, TestHost, TestHost];
    lan.down.add(idOf(a));
    await lan.write(b, 'text', QUORUM);
    const kv = memoryKeyValue();
    await kv.sub('node').batch([MARK_UNSYNCED]);
    const restored = await lan.restart(c, kv);
    lan.clock.advance(10_000);
    lan.down.clear();
    lan.down.add(idOf(b));
    await lan.sync(restored);
    expect(await lan.read(a)).toBe('NO_QUORUM');
    lan.down.clear();
    await lan.sync(restored);
    lan.down.add(idOf(b));
    expect(await lan.read(a)).toBe(1);
  });

  it('a restored host stays a learner while its sources have a newer roster', async () => {
    const lan = new ChangingLan();
    const [a, b] = (await lan.found('a', 'b')) as [TestHost, TestHost];
    const c = await lan.admit('c');
    lan.lagging.set(idOf(c), lan.log.length - 1);
    lan.change('promote', c);
    for (const host of [a, b]) await lan.sync(host);
    const kv = memoryKeyValue();
    await kv.sub('node').batch([MARK_UNSYNCED]);
    const restored = await lan.restart(c, kv);
    await lan.sync(restored);
    expect(restored.exchange.transfer.status.restored).toBe(true);
    lan.lagging.clear();
    await lan.sync(restored);
    expect(restored.exchange.transfer.isLearner).toBe(false);
  });

  it('a restored host does not fork an address that only it may write', async () => {
    const lan = new ChangingLan();
    const [a, b, c] = (await lan.found('a', 'b', 'c')) as [TestHost, TestHost, TestHost];
    const own = { ...QUORUM, at: PAGE.replace('shared', selfAgent(idOf(c))) };
    lan.down.add(idOf(a));
    for (const text of ['one', 'two']) await lan.write(c, text, own);
    const kv = memoryKeyValue();
    await kv.sub('node').batch([MARK_UNSYNCED]);
    const restored = await lan.restart(c, kv);
    lan.clock.advance(10_000);
    lan.down.clear();
    lan.down.add(idOf(b));
    expect(await lan.write(restored, 'three', own)).toBe('NO_QUORUM');
    expect(restored.store.end).toBe(0);
    lan.down.clear();
    expect(await lan.write(restored, 'three', own)).toBe(3);
  });
});

describe('a consistent read', () => {
  it('A12: writes back a version that only a minority has', async () => {
    const lan = new ChangingLan();
    const [a, b] = (await lan.found('a', 'b', 'c')) as [TestHost, TestHost];
    await lan.write(a, 'old', QUORUM);
    lan.down.add(idOf(a));
    await lan.write(a, 'new', { require: 'local' });
    lan.down.clear();
    expect(await lan.read(a)).toBe(2);
    lan.down.add(idOf(a));
    expect(await lan.read(b)).toBe(2);
  });

  it('fails if it cannot write back, and sends no version if a quorum has it', async () => {
    const lan = new ChangingLan();
    const [a] = (await lan.found('a', 'b', 'c')) as [TestHost];
    await lan.write(a, 'old', QUORUM);
    lan.cut = (_from, _to, topic) => topic === TOPICS.push;
    expect(await lan.read(a)).toBe(1);
    await lan.write(a, 'new');
    expect(await lan.read(a)).toBe('NO_QUORUM');
  });
});

/** Runs requests one at a time between random changes, outages and syncs. @returns the successes. */
async function runSeed(seed: number): Promise<number> {
  const rng = createRng(seed);
  const lan = new ChangingLan();
  const hosts = await lan.found(...['a', 'b', 'c'].slice(0, rng.pick([1, 3])));
  const members = () => hosts.filter((host) => lan.current.members.includes(idOf(host)));
  /** For each address, the highest version that was acknowledged or read. */
  const known = new Map([
    [PAGE, 0],
    [LOCK, 0],
  ]);
  let successes = 0;
  const observe = (at: string, outcome: number | string, isWrite: boolean): void => {
    if (typeof outcome === 'string') {
      expect(['NO_QUORUM', 'CONFLICT', 'BUSY']).toContain(outcome);
      return;
    }
    expect(outcome, `seed ${seed}, ${at}`).toBeGreaterThanOrEqual(known.get(at)! + Number(isWrite));
    known.set(at, outcome);
    successes++;
  };
  const hasAll = async ({ store }: TestHost): Promise<boolean> => {
    for (const [at, seq] of known)
      if (((await store.latest(parseSeries(at)))?.seq ?? 0) < seq) return false;
    return true;
  };
  const change = async (): Promise<void> => {
    const { voters } = lan.current;
    // An entry is proposed only when a majority of the voters has the previous one.
    for (const voter of rng.shuffled(voters).slice(0, majority(voters.length)))
      lan.lagging.delete(voter);
    const before = lan.log.length - 1;
    const host = rng.pick(members());
    const others = members().filter((other) => other !== host);
    if (members().length < 5 && rng.chance(0.5)) hosts.push(await lan.admit(`h${hosts.length}`));
    else if (!voters.includes(idOf(host)) && rng.chance(0.7)) lan.change('promote', host);
    else if (voters.length === 1 && voters.includes(idOf(host))) return;
    else if ((await Promise.all(others.map(hasAll))).includes(true)) {
      lan.change('remove', host);
      lan.down.add(idOf(host));
    } else if (voters.includes(idOf(host))) lan.change('demote', host);
    for (const peer of lan.log[before]!.members)
      if (!lan.lagging.has(peer) && rng.chance(0.3)) lan.lagging.set(peer, before);
  };
  for (let step = 0; step < 60; step++) {
    const host = rng.pick(members());
    const at = rng.pick([PAGE, LOCK]);
    const seen = (await host.store.latest(parseSeries(at)))?.seq ?? 0;
    const options = at === PAGE ? QUORUM : { at, ifVersion: seen };
    const action = rng.next();
    if (action < 0.3) await change();
    else if (action < 0.4) await lan.sync(host);
    else if (action < 0.45) lan.lagging.clear();
    else if (action < 0.6) {
      for (const member of members()) lan.down[rng.chance(0.3) ? 'add' : 'delete'](idOf(member));
    } else if (action < 0.8) observe(at, await lan.read(host, at), false);
    else observe(at, await lan.write(host, `${step}`, options), true);
  }
  lan.lagging.clear();
  for (const member of members()) lan.down.delete(idOf(member));
  for (const member of members()) await lan.sync(member);
  for (const member of members()) {
    expect(member.exchange.transfer.isLearner).toBe(false);
    expect(await lan.read(member), `seed ${seed}`).toBeGreaterThanOrEqual(known.get(PAGE)!);
  }
  return successes;
}

it('A11, A12: no request goes back behind an earlier one, whatever changes', async () => {
  let successes = 0;
  for (let seed = 1; seed <= SEEDS; seed++) successes += await runSeed(seed);
  expect(successes).toBeGreaterThan(100);
}, 120_000);
