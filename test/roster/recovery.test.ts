/** Tests roster recovery, by which operators replace the voters after a majority is lost. */
import { describe, expect, test } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import type { Signer } from '../../src/base/ports.ts';
import {
  type Chain,
  createChain,
  extendChain,
  extendWithRollback,
} from '../../src/roster/chain.ts';
import { type Change, decodeEntry } from '../../src/roster/entry.ts';
import { checkChange } from '../../src/roster/membership.ts';
import { RecoveryService } from '../../src/roster/recovery.ts';
import { recoverRpc } from '../../src/roster/recovery-wire.ts';
import { planRestore } from '../../src/roster/rollback.ts';
import { type ExchangeOutcome, runExchange } from '../../src/roster/run-exchange.ts';
import { saveRoster } from '../../src/roster/store.ts';
import { MemoryNet } from '../support/memory-net.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  codeOf,
  cyd,
  dov,
  entriesOf,
  entryAfter,
  epoch,
  eve,
  fay,
  loggedLines,
  openNode,
  promote,
  recoveryAfter,
  refusalOf,
  remove,
  streamPair,
  type TestNode,
  term,
} from './support.ts';

const all = () => true;
const ids = (...who: Signer[]): PeerId[] => who.map((s) => s.peerId).sort();
/** At epoch 7, ada, ben, cyd and dov are voters and eve is not. */
const members: Change[] = [ben, cyd, dov, eve].map((who) => admit(who));
const four = chainWith([...members, ...[ben, cyd, dov].map(promote)]);

interface Survivor extends TestNode {
  readonly recovery: RecoveryService;
  readonly lines: string[];
}

/** Hosts on one network, each with the chain `four` by default. */
class Hosts {
  readonly net = new MemoryNet();

  async up(signer: Signer, disk?: Map<string, Uint8Array>, chain = four): Promise<Survivor> {
    const { lines, logger } = loggedLines();
    const options = disk === undefined ? { entries: bytesOf(chain) } : { disk, genesis: null };
    const node = await openNode(signer, { ...options, logger });
    const { direct } = this.net.join(signer.peerId);
    const recovery = new RecoveryService({ ...node, direct, log: logger });
    await recovery.start();
    return { ...node, recovery, lines };
  }
}

/** Delivers messages until `ready` is true, and fails if it never is. */
async function settles(ready: () => boolean): Promise<void> {
  for (let turn = 0; turn < 500 && !ready(); turn++) {
    await new Promise<void>((resolve) => setImmediate(resolve));
  }
  expect(ready()).toBe(true);
}

const exchanged = async (a: TestNode, b: TestNode): Promise<(ExchangeOutcome | unknown)[]> => {
  const [left, right] = streamPair(4);
  const run = async (node: TestNode, stream: typeof left, remote: PeerId) => {
    try {
      return await runExchange(stream, { roster: node.roster, clock: node.clock, remote });
    } catch (thrown) {
      stream.close();
      return thrown;
    }
  };
  return Promise.all([run(a, left, b.roster.self), run(b, right, a.roster.self)]);
};

describe('a recovery in the roster', () => {
  const good = recoveryAfter(four, [cyd, ben]);

  test('replaces all voters; the old ones stay members', () => {
    const { view } = extendChain(four, [good], all).chain;
    expect(view.voters).toEqual(ids(ben, cyd));
    expect(
      [...view.members.values()]
        .filter((m) => m.voter)
        .map((m) => m.peerId)
        .sort(),
    ).toEqual(ids(ben, cyd));
    expect(view.members.size).toBe(5);
    expect([view.epoch, view.term, view.recoveries]).toEqual([8, 1, [8]]);
  });

  test('is followed by entries that the new voters certify', () => {
    const { chain } = extendChain(four, [good], all);
    const next = entryAfter(chain, remove(ada), { by: [ben, cyd] });
    expect(extendChain(chain, [next]).chain.view.statusOf(ada.peerId)).toBe('removed');
    const old = entryAfter(chain, remove(ada), { by: [ada, dov] });
    expect(codeOf(() => extendChain(chain, [old]))).toBe('BAD_MESSAGE');
    const below = entryAfter(chain, remove(ada), { by: [ben, cyd], body: { term: term(0) } });
    expect(codeOf(() => extendChain(chain, [below]))).toBe('BAD_MESSAGE');
  });

  test('has the same entry for the same voters in any order', () => {
    expect(recoveryAfter(four, [ben, cyd]).hash).toEqual(good.hash);
  });

  test.each([
    ['not signed by all its voters', recoveryAfter(four, [ben, cyd], { by: [ben] })],
    ['signed by a peer that it does not name', recoveryAfter(four, [ben], { by: [ben, cyd] })],
    ['signed by the old majority only', recoveryAfter(four, [eve], { by: [ada, ben, cyd] })],
    ['in another term', recoveryAfter(four, [ben], { body: { term: term(2) } })],
    ['in the term before', recoveryAfter(four, [ben], { body: { term: term(0) } })],
    ['with another time', recoveryAfter(four, [ben], { body: { time: 1 } })],
    ['under a higher ballot', recoveryAfter(four, [ben], { ballot: 2 })],
    ['of a voter that never was a member', recoveryAfter(four, [fay])],
  ])('is rejected: %s', (_, entry) => {
    expect(codeOf(() => extendChain(four, [entry], all))).toBe('BAD_MESSAGE');
  });

  test('is refused for members that cannot vote, or for too many', () => {
    const observer = chainWith([admit(ben, { role: 'observer' })]);
    const entry = recoveryAfter(observer, [ben]);
    expect(codeOf(() => extendChain(observer, [entry], all))).toBe('BAD_MESSAGE');
    const opted = chainWith([admit(ben, { noVoter: true })]);
    expect(extendChain(opted, [recoveryAfter(opted, [ben])], all).chain.view.voters).toEqual([
      ben.peerId,
    ]);
  });

  test('directly after the genesis has the time 0', () => {
    const begin = chainWith([]);
    const entry = recoveryAfter(begin, [ada]);
    expect(extendChain(begin, [entry], all).chain.view).toMatchObject({ epoch: 1, term: 1 });
  });

  test('cannot be proposed like other changes', () => {
    const change = { kind: 'recover', voters: ids(ben) } as const;
    const check = () => checkChange(four.membership, four.genesis.policy, change, undefined);
    expect(codeOf(check)).toBe('REFUSED_BY_POLICY');
  });
});

describe('a host', () => {
  const good = recoveryAfter(four, [ben, cyd]);
  const complete = extendChain(four, [good], all).chain;
  const later = extendChain(complete, [entryAfter(complete, remove(ada))]).chain;

  test('rejects a recovery without consent', async () => {
    const { lines, logger } = loggedLines();
    const { roster } = await openNode(dov, { entries: bytesOf(four), logger });
    const forged = recoveryAfter(four, [eve]);
    const error = await refusalOf(roster.extend([forged.bytes]));
    expect(error.code).toBe('RECOVERY_UNCONFIRMED');
    expect(error.why).toContain(eve.peerId);
    expect(error.hint).toContain(`bzzz roster recover --voters ${eve.peerId}`);
    expect(roster.view.epoch).toBe(7);
    expect(lines.join()).toContain(`roster recover --voters ${eve.peerId}`);
  });

  test.each([
    ['next entry', four, 'RECOVERY_UNCONFIRMED'],
    ['fork', extendChain(four, [entryAfter(four, admit(fay))]).chain, 'ROSTER_FORK'],
  ])('notices its own signature on a recovery that is a %s', async (_, chain, code) => {
    const refusalOn = async (host: Signer, { bytes } = good) => {
      const { roster } = await openNode(host, { entries: bytesOf(chain) });
      await refusalOf(roster.extend([bytes]));
      return roster.refusedRecovery;
    };
    expect(await refusalOn(ben)).toMatchObject({ code, usesOwnIdentity: true });
    expect(await refusalOn(dov)).toMatchObject({ code, usesOwnIdentity: false });
    expect(await refusalOn(ben, recoveryAfter(four, [ben, cyd], { by: [cyd] }))).toBeUndefined();
  });

  test('does not mistake its signature under an earlier consent for a second machine', async () => {
    const { roster, disk } = await openNode(ben, { entries: bytesOf(four) });
    await roster.consentTo(ids(ben, cyd));
    await roster.consentTo(ids(ben, dov));
    const { roster: again } = await openNode(ben, { disk, genesis: null });
    expect(await refusalOf(again.extend([good.bytes]))).toMatchObject({ usesOwnIdentity: false });
  });

  test('stops reporting a recovery that is no longer offered', async () => {
    const { roster, clock } = await openNode(dov, { entries: bytesOf(four) });
    await refusalOf(roster.extend([good.bytes]));
    clock.advance(119_000);
    expect(roster.refusedRecovery).toBeDefined();
    clock.advance(1_000);
    expect(roster.refusedRecovery).toBeUndefined();
  });

  test('accepts a recovery that it has refused, without a connection to its voters', async () => {
    const { roster, recovery } = await new Hosts().up(dov);
    await refusalOf(roster.extend([good.bytes]));
    expect((await recovery.recover(ids(ben, cyd))).state).toBe('done');
    expect(roster.view.voters).toEqual(ids(ben, cyd));
    await recovery.stop();
  });

  test('appends the entries before a recovery that lacks consent', async () => {
    const { roster } = await openNode(eve, { entries: bytesOf(four).slice(0, 2) });
    expect((await refusalOf(roster.extend(bytesOf(later)))).code).toBe('RECOVERY_UNCONFIRMED');
    expect(roster.view.epoch).toBe(7);
    await roster.consentTo(ids(cyd, ben));
    expect(await roster.extend(bytesOf(later))).toBe(2);
    expect(roster.view.voters).toEqual(ids(ben, cyd));
    expect(roster.consent).toBeUndefined();
  });

  test('rejects a recovery if it consented to other voters or at another head', async () => {
    const { roster } = await openNode(eve, { entries: bytesOf(four) });
    await roster.consentTo(ids(ben));
    expect((await refusalOf(roster.extend([good.bytes]))).code).toBe('RECOVERY_UNCONFIRMED');
    const early = await openNode(eve, { entries: bytesOf(four).slice(0, 6) });
    await early.roster.consentTo(ids(ben, cyd));
    const error = await refusalOf(early.roster.extend(bytesOf(complete)));
    expect([error.code, early.roster.view.epoch]).toEqual(['RECOVERY_UNCONFIRMED', 7]);
  });

  test('accepts a recovery from its own disk after a restart', async () => {
    const { roster, disk } = await openNode(eve, { entries: bytesOf(four) });
    await roster.consentTo(ids(ben, cyd));
    await roster.extend([good.bytes]);
    const { roster: again } = await openNode(eve, { disk, genesis: null });
    expect([again.view.recoveries, again.consent]).toEqual([[8], undefined]);
  });

  test('that was invited after a recovery accepts it, up to the checkpoint of its invitation', async () => {
    const checkpoint = { epoch: later.view.epoch, head: later.view.head };
    const { roster } = await openNode(fay, { checkpoint });
    await roster.extend(bytesOf(later));
    expect(roster.checkpointReached).toBe(true);
    const second = recoveryAfter(later, [ben]);
    expect((await refusalOf(roster.extend([second.bytes]))).code).toBe('RECOVERY_UNCONFIRMED');
    const early = await openNode(fay, { checkpoint: { epoch: epoch(7), head: four.view.head } });
    const error = await refusalOf(early.roster.extend(bytesOf(later)));
    expect([error.code, early.roster.view.epoch]).toEqual(['RECOVERY_UNCONFIRMED', 7]);
  });

  test('that is joining replaces a forged recovery with the genuine roster', async () => {
    const { lines, logger } = loggedLines();
    const begin = chainWith(members);
    const forged = extendChain(begin, [recoveryAfter(begin, [eve])], all).chain;
    const forgedChain = extendChain(forged, [entryAfter(forged, remove(ada))]).chain;
    const checkpoint = { epoch: later.view.epoch, head: later.view.head };
    const { roster, disk } = await openNode(fay, { checkpoint, logger });
    await roster.extend(bytesOf(forgedChain));
    expect(roster.view.epoch).toBe(6);
    await roster.extend(bytesOf(later));
    expect(roster.view.head).toEqual(later.view.head);
    expect(lines.join()).toContain('discarded roster entries');
    const { roster: again } = await openNode(fay, { disk, genesis: null });
    expect(again.view.head).toEqual(later.view.head);
    // Past the checkpoint, nothing is rolled back any more.
    expect((await refusalOf(roster.extend(bytesOf(forgedChain)))).code).toBe('ROSTER_FORK');
    expect(roster.view.head).toEqual(later.view.head);
  });

  test('keeps no entry of a forged roster that it has replaced', async () => {
    const begin = chainWith(members);
    const forged = extendChain(begin, [recoveryAfter(begin, [eve])], all).chain;
    const forgedChain = [remove(ada), remove(ben), remove(cyd)].reduce(
      (chain: Chain, change) => extendChain(chain, [entryAfter(chain, change)]).chain,
      forged,
    );
    const checkpoint = { epoch: later.view.epoch, head: later.view.head };
    const { roster, disk } = await openNode(fay, { checkpoint });
    await roster.extend(bytesOf(forgedChain));
    expect(roster.view.epoch).toBe(8);
    await roster.extend(bytesOf(later).slice(0, 5));
    const { roster: again } = await openNode(fay, { disk, genesis: null });
    expect(again.view.epoch).toBe(5);
    expect(bytesOf(again.chain)).toEqual(bytesOf(later).slice(0, 5));
  });

  test('keeps its entries if the replacement is rejected', () => {
    const checkpoint = { epoch: later.view.epoch, head: later.view.head };
    const begin = chainWith(members);
    const forged = extendChain(begin, [recoveryAfter(begin, [eve])], all).chain;
    const joining = extendChain(createChain(four.genesis, checkpoint), entriesOf(forged)).chain;
    const broken = entryAfter(begin, promote(ben), { by: [eve] });
    expect(codeOf(() => extendWithRollback(joining, [broken], () => false))).toBe('BAD_MESSAGE');
    const alone = entryAfter(chainWith([...members, promote(ben)]), promote(cyd));
    expect(codeOf(() => extendWithRollback(joining, [alone], () => false))).toBe('BAD_MESSAGE');
    expect(joining.view.epoch).toBe(5);
  });
});

describe('consent to a recovery', () => {
  test('expires when another entry is appended, and that is logged', async () => {
    const { lines, logger } = loggedLines();
    const { roster, disk } = await openNode(eve, { entries: bytesOf(four), logger });
    await roster.consentTo(ids(ben));
    await roster.extend([entryAfter(four, remove(dov)).bytes]);
    expect(roster.consent).toBeUndefined();
    expect(lines.at(-1)).toContain('run the recovery again');
    const { roster: again } = await openNode(eve, { disk, genesis: null });
    expect(again.consent).toBeUndefined();
  });

  test('is refused for members that cannot vote, for too many, and on a host that is not a member', async () => {
    const { roster } = await openNode(eve, { entries: bytesOf(four) });
    expect((await refusalOf(roster.consentTo(ids(fay)))).code).toBe('NOT_FOUND');
    const six = [ben, cyd, dov, eve, fay].map((who) => admit(who));
    const crowd = await openNode(ben, { entries: bytesOf(chainWith(six)) });
    const error = await refusalOf(crowd.roster.consentTo(ids(ada, ben, cyd, dov, eve, fay)));
    expect(error.code).toBe('REFUSED_BY_POLICY');
    const watching = chainWith([admit(ben, { role: 'observer' })]);
    const other = await openNode(ben, { entries: bytesOf(watching) });
    expect((await refusalOf(other.roster.consentTo(ids(ben)))).code).toBe('REFUSED_BY_POLICY');
    const nonMember = await openNode(fay, { entries: bytesOf(four) });
    expect((await refusalOf(nonMember.roster.consentTo(ids(ben)))).code).toBe('NOT_A_MEMBER');
    expect([roster.consent, nonMember.roster.consent]).toEqual([undefined, undefined]);
  });
});

describe('performing a recovery', () => {
  test('succeeds immediately when one of two voters is lost', async () => {
    const pair = chainWith([admit(ben), promote(ben)]);
    const hosts = new Hosts();
    const { recovery, roster, lines } = await hosts.up(ben, undefined, pair);
    expect((await refusalOf(roster.propose(admit(cyd)))).code).toBe('NOT_SUPPORTED');
    const result = await recovery.recover([ben.peerId], 'ada burnt down');
    const voters = ids(ben);
    expect(result).toEqual({ state: 'done', voters, epoch: 3, waitingFor: [], needless: false });
    expect([roster.view.voters, roster.view.recoveries]).toEqual([voters, [3]]);
    await roster.propose(admit(cyd));
    const audit = lines.filter((line) => line.startsWith('warn')).join('\n');
    expect(audit).toContain('ada burnt down');
    expect(audit).toContain(`"oldVoters":${JSON.stringify(pair.view.voters)}`);
    expect(audit).toContain(`"newVoters":${JSON.stringify(voters)}`);
    // Repeating the command does not create a second recovery.
    expect(await recovery.recover([ben.peerId])).toMatchObject({ state: 'done', epoch: 4 });
    expect(roster.view.recoveries).toEqual([3]);
  });

  test('succeeds when the operator of the last new voter consents', async () => {
    const hosts = new Hosts();
    const [b, c, e] = [await hosts.up(ben), await hosts.up(cyd), await hosts.up(eve)];
    const voters = ids(ben, cyd);
    expect(await b.recovery.recover(voters)).toEqual({
      state: 'waiting',
      voters,
      epoch: 8,
      waitingFor: [cyd.peerId],
      needless: false,
    });
    expect(c.lines.join()).toContain('another host requested a recovery');
    expect(await e.recovery.recover(voters)).toMatchObject({ waitingFor: [cyd.peerId] });
    expect([b.roster.view.epoch, c.roster.view.epoch]).toEqual([7, 7]);
    expect(await c.recovery.recover(voters)).toMatchObject({ state: 'done', epoch: 8 });
    await settles(() => b.roster.view.epoch === 8);
    expect(b.roster.view.head).toEqual(c.roster.view.head);
    // Eve is not a new voter, so she gets the entry by retrying.
    e.clock.advance(2_000);
    await settles(() => e.roster.view.epoch === 8);
    expect(e.roster.view.head).toEqual(c.roster.view.head);
    expect([b, c, e].map(({ recovery }) => recovery.pending())).toEqual(Array(3).fill(undefined));
  });

  test('succeeds in whatever order three new voters exchange signatures', async () => {
    const orders = [
      [ben, cyd, eve],
      [eve, ben, cyd],
      [cyd, eve, ben],
    ];
    for (const order of orders) {
      const hosts = new Hosts();
      const up = await Promise.all(order.map((who) => hosts.up(who)));
      const voters = ids(ben, cyd, eve);
      for (const { recovery } of up) await recovery.recover(voters);
      await settles(() => up.every(({ roster }) => roster.view.epoch === 8));
      expect(new Set(up.map(({ roster }) => String(roster.view.head))).size).toBe(1);
      const { length } = hosts.net.frames;
      for (const { clock } of up) clock.advance(20_000);
      for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
      expect(hosts.net.frames).toHaveLength(length);
      expect(length).toBeLessThan(20);
    }
  });

  test('repeats requests only at intervals while a voter is missing', async () => {
    const hosts = new Hosts();
    const [b, c] = [await hosts.up(ben), await hosts.up(cyd)];
    const voters = ids(ben, cyd, eve);
    await b.recovery.recover(voters);
    await c.recovery.recover(voters);
    for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve));
    expect(hosts.net.frames.length).toBeLessThan(8);
    expect(b.recovery.pending()?.waitingFor).toEqual([eve.peerId]);
    expect(c.recovery.pending()?.waitingFor).toEqual([eve.peerId]);
  });

  test('continues after a restart', async () => {
    const hosts = new Hosts();
    const first = await hosts.up(ben);
    const voters = ids(ben, cyd);
    await first.recovery.recover(voters);
    await first.recovery.stop();
    hosts.net.leave(ben.peerId);
    const c = await hosts.up(cyd);
    expect(await c.recovery.recover(voters)).toMatchObject({ waitingFor: [ben.peerId] });
    const again = await hosts.up(ben, first.disk);
    expect(again.recovery.pending()?.voters).toEqual(voters);
    await settles(() => again.roster.view.epoch === 8 && c.roster.view.epoch === 8);
    expect(again.roster.view.head).toEqual(c.roster.view.head);
  });

  test('continues when the new voters can reach each other', async () => {
    const hosts = new Hosts();
    const [b, c] = [await hosts.up(ben), await hosts.up(cyd)];
    hosts.net.cut(ben.peerId, cyd.peerId);
    const voters = ids(ben, cyd);
    expect((await b.recovery.recover(voters)).state).toBe('waiting');
    expect((await c.recovery.recover(voters)).state).toBe('waiting');
    hosts.net.cut(ben.peerId, cyd.peerId, false);
    await settles(() => b.roster.view.epoch === 8 && c.roster.view.epoch === 8);
    expect([b.clock.now(), c.clock.now()]).toEqual([0, 0]);
  });

  test('needs the consent of the operator of each new voter', async () => {
    const hosts = new Hosts();
    const [b, c] = [await hosts.up(ben), await hosts.up(cyd)];
    await c.recovery.recover(ids(cyd, eve));
    const { direct } = hosts.net.join(dov.peerId);
    const buildRequest = (voters: PeerId[], prev: Uint8Array) =>
      refusalOf(
        direct.request(
          ben.peerId,
          recoverRpc.topic,
          recoverRpc.request.encode({ v: 1, voters, prev, signatures: [] }),
        ),
      );
    const unsaid = await buildRequest(ids(ben, cyd), four.view.head);
    expect([unsaid.code, unsaid.hint]).toEqual([
      'RECOVERY_UNCONFIRMED',
      expect.stringContaining('bzzz roster recover --voters'),
    ]);
    await b.recovery.recover(ids(ben, cyd));
    expect((await buildRequest(ids(ben, eve), four.view.head)).code).toBe('RECOVERY_UNCONFIRMED');
    expect((await buildRequest(ids(ben, cyd), new Uint8Array(32))).code).toBe('CONFLICT');
    expect([b.roster.view.epoch, c.roster.view.epoch]).toEqual([7, 7]);
  });

  test('ignores invalid signatures', async () => {
    const hosts = new Hosts();
    const b = await hosts.up(ben);
    const voters = ids(ben, cyd);
    await b.recovery.recover(voters);
    const { direct } = hosts.net.join(dov.peerId);
    const offers = [
      recoveryAfter(four, [ben, cyd], { by: [dov] }).signatures,
      recoveryAfter(four, [cyd, eve], { by: [cyd] }).signatures,
      [new Uint8Array(8)],
    ];
    for (const signatures of offers) {
      const question = recoverRpc.request.encode({
        v: 1,
        voters,
        prev: four.view.head,
        signatures,
      });
      await direct.request(ben.peerId, recoverRpc.topic, question).catch(() => undefined);
    }
    expect(b.recovery.pending()?.waitingFor).toEqual([cyd.peerId]);
    expect(b.roster.view.epoch).toBe(7);
    // They do not block the valid signature either.
    const c = await hosts.up(cyd);
    expect((await c.recovery.recover(voters)).state).toBe('done');
    expect(b.roster.view.epoch).toBe(8);
  });

  test('is reported as unnecessary while a majority of the old voters is connected', async () => {
    const hosts = new Hosts();
    const up = await Promise.all([ben, cyd, dov].map((who) => hosts.up(who)));
    expect(await up[0]!.recovery.recover(ids(ben, cyd))).toMatchObject({ needless: true });
  });
});

describe('after a recovery', () => {
  test('the old and the new roster reject each other, with the reason in both logs', async () => {
    const b = await openNode(ben, { entries: bytesOf(four) });
    await b.roster.consentTo(ids(ben));
    await b.roster.extend([recoveryAfter(four, [ben]).bytes]);
    const old = await openNode(ada, { entries: bytesOf(four) });
    await old.roster.extend([entryAfter(four, remove(eve), { by: [ada, cyd, dov] }).bytes]);
    for (const thrown of await exchanged(b, old)) {
      expect(thrown).toMatchObject({ code: 'ROSTER_FORK', details: { epoch: 8 } });
      expect(String((thrown as Error).message)).toContain(
        `recovery that sets the voters to ${ben.peerId}`,
      );
    }
    expect([b.roster.view.epoch, old.roster.view.epoch]).toEqual([8, 8]);
  });

  test('another host follows as soon as its operator consents', async () => {
    const b = await openNode(ben, { entries: bytesOf(four) });
    await b.roster.consentTo(ids(ben));
    await b.roster.extend([recoveryAfter(four, [ben]).bytes]);
    await b.roster.propose(admit(fay, { role: 'observer' }));
    const late = await openNode(ada, { entries: bytesOf(four) });
    const [, refused] = await exchanged(b, late);
    expect(refused).toMatchObject({ code: 'RECOVERY_UNCONFIRMED' });
    await late.roster.consentTo(ids(ben));
    expect(await exchanged(b, late)).toMatchObject([{ epoch: 9 }, { epoch: 9 }]);
    expect(late.roster.view.head).toEqual(b.roster.view.head);
  });

  test('a forged recovery that names non-members is not a fork', () => {
    const gone = extendChain(four, [entryAfter(four, remove(eve))]).chain;
    const own = recoveryAfter(four, [eve]);
    expect(codeOf(() => extendChain(gone, [own]))).toBe('ROSTER_FORK');
    const strange = recoveryAfter(four, [fay]);
    expect(codeOf(() => extendChain(gone, [strange]))).toBe('BAD_MESSAGE');
    const decoded = decodeEntry(four.view.clusterId, own.bytes);
    expect(decoded.ballot).toBe(1);
  });
});

describe('the recovery after a snapshot restore', () => {
  async function restored(hosts: Hosts, signer: Signer, voters = [ben, eve]): Promise<Survivor> {
    const { disk, store } = await openNode(signer, { entries: bytesOf(four) });
    const pending = planRestore(four, signer.peerId, ids(...voters));
    await saveRoster(store.sub('roster'), { entries: [], pending });
    return hosts.up(signer, disk);
  }

  test('has no voters until the hosts meet, and cannot be canceled', async () => {
    const hosts = new Hosts();
    const first = await restored(hosts, ben);
    expect(first.roster.view.voters).toEqual([]);
    await expect(first.roster.cancelRollback()).rejects.toThrow('cannot be canceled');
    const both = [first, await restored(hosts, eve)];
    await settles(() => both.every(({ roster }) => roster.view.epoch === 8));
    expect(first.roster.view.voters).toEqual(ids(ben, eve));
  });

  test('E3: refuses the result of an earlier restore, whose votes it has forgotten', async () => {
    const hosts = new Hosts();
    const { chain } = extendChain(four, [recoveryAfter(four, [ben, eve])], all);
    const living = await hosts.up(eve);
    await living.roster.consentTo(ids(ben, eve));
    await living.roster.extend(bytesOf(chain));
    const again = await restored(hosts, ben);
    await settles(() => again.recovery.pending()?.waitingFor.length === 0);
    await exchanged(again, living);
    expect(again.roster.view.voters).toEqual([]);
    expect(again.roster.refusedRecovery?.message).toContain('already recovered');
  });

  test('waits only for the absent one of three voters, and then completes', async () => {
    const hosts = new Hosts();
    const voters = [ben, cyd, eve];
    const three = [await restored(hosts, ben, voters), await restored(hosts, cyd, voters)];
    await settles(() => three.every(({ recovery }) => recovery.pending()?.waitingFor.length === 1));
    for (const { recovery } of three) expect(recovery.pending()?.waitingFor).toEqual(ids(eve));
    three.push(await restored(hosts, eve, voters));
    await settles(() => three.every(({ roster }) => roster.view.voters.length === 3));
  });

  test('E3: also refuses it if two of three voters are restored again', async () => {
    const hosts = new Hosts();
    const voters = [ben, cyd, eve];
    const living = await hosts.up(eve);
    await living.roster.consentTo(ids(...voters));
    await living.roster.extend(
      bytesOf(extendChain(four, [recoveryAfter(four, voters)], all).chain),
    );
    const both = [await restored(hosts, ben, voters), await restored(hosts, cyd, voters)];
    await settles(() => both.every(({ recovery }) => !recovery.pending()?.waitingFor.length));
    for (const again of both) await exchanged(again, living);
    for (const { roster } of both) {
      expect(roster.view.voters).toEqual([]);
      expect(roster.refusedRecovery?.message).toContain('already recovered');
    }
  });
});
