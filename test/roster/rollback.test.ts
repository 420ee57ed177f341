/** Tests the roster rollback, by which owners undo the changes of a faulty voter. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { PeerId } from '../../src/base/brands.ts';
import { decode } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { KeyValue, Signer } from '../../src/base/ports.ts';
import { planVoters } from '../../src/election/machine/voters.ts';
import { rosterFacts } from '../../src/election/machine-adapters.ts';
import {
  type Chain,
  createChain,
  extendChain,
  extendWithRollback,
} from '../../src/roster/chain.ts';
import type { Change, EntryBody } from '../../src/roster/entry.ts';
import { nextExclusion } from '../../src/roster/exclusions.ts';
import { placeholderId } from '../../src/roster/membership.ts';
import { RecoveryService } from '../../src/roster/recovery.ts';
import { recoverRpc } from '../../src/roster/recovery-wire.ts';
import { planRollback, type RollbackRequest, suggestedEpoch } from '../../src/roster/rollback.ts';
import { MemoryNet } from '../support/memory-net.ts';
import { quietLogger } from '../support/world.ts';
import { dryRun, historyOf } from './rollback-route.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  codeOf,
  cyd,
  demote,
  dov,
  entriesOf,
  entryAfter,
  epoch,
  eve,
  fay,
  genesisOf,
  openNode,
  promote,
  recoveryAfter,
  refusalOf,
  remove,
  type TestNode,
  term,
} from './support.ts';

const ids = (...who: Signer[]): PeerId[] => who.map((one) => one.peerId).sort();
const membersOf = ({ view }: Chain): PeerId[] => [...view.members.keys()].sort();
const nothing = async (): Promise<void> => {};

/** At epoch 5, ada, ben and cyd vote. Then cyd takes over and adds eve. */
const GOOD = [admit(ben), admit(cyd), admit(dov), promote(ben), promote(cyd)];
const BAD = [remove(ben), admit(eve), promote(eve), demote(ada), remove(ada)];
const good = chainWith(GOOD);
const taken = chainWith([...GOOD, ...BAD]);
const longer = chainWith([...GOOD, ...BAD, remove(dov), admit(fay)]);
const REQUEST: RollbackRequest = {
  fromEpoch: 5,
  voters: ids(ada, ben),
  without: ids(cyd),
  readmit: [],
};
const recovery = recoveryAfter(good, [ada, ben]);
const plan = (chain: Chain, other: Partial<RollbackRequest> = {}) =>
  planRollback(chain, ada.peerId, { ...REQUEST, ...other });
const pending = plan(taken).chain;
const recovered = extendChain(pending, [recovery]).chain;

/** The chains on the way to recording all exclusions. */
function* recording(from: Chain): Generator<Chain> {
  const next = nextExclusion(from.membership, from.rollback);
  if (next === undefined) return;
  const { change, ...body } = next;
  const { chain } = extendChain(from, [entryAfter(from, change, { body })]);
  yield chain;
  yield* recording(chain);
}
const recorded = [...recording(recovered)].at(-1)!;

describe('the rules', () => {
  test('undo the later entries, and exclude the named and the added hosts', () => {
    expect(plan(taken).undone.map(({ body }) => body.change)).toEqual(BAD);
    expect(pending.view).toMatchObject({ epoch: 5, voters: [] });
    for (const chain of [pending, recovered, ...recording(recovered)]) {
      expect(membersOf(chain)).toEqual(ids(ada, ben, dov));
      expect(ids(cyd, eve).map(chain.view.statusOf)).toEqual(['removed', 'removed']);
    }
  });

  test.each([
    ['the undone branch', entriesOf(longer), 'ROSTER_FORK'],
    ['a new entry of the old voters', [entryAfter(good, admit(fay))], 'ROSTER_FORK'],
    ['a recovery by an excluded host', [recoveryAfter(good, [cyd])], 'ROSTER_FORK'],
    ['another recovery', [recoveryAfter(good, [dov])], 'RECOVERY_UNCONFIRMED'],
  ])('reject %s, even while the host is joining again', (_, entries, code) => {
    const checkpoint = { epoch: epoch(99), head: good.view.head };
    for (const extra of [{}, { checkpoint }]) {
      const offer = (to: Chain) => () =>
        extendWithRollback({ ...to, ...extra }, entries, () => true);
      expect(codeOf(offer(pending))).toBe(code);
      expect(codeOf(offer(recovered))).toBe('ROSTER_FORK');
    }
  });

  test('never undo a removal without a decision', () => {
    expect(() => plan(longer)).toThrow(`would undo the removal of ${dov.peerId}`);
    expect(membersOf(plan(longer, { readmit: ids(dov) }).chain)).toContain(dov.peerId);
    expect(membersOf(plan(longer, { without: ids(cyd, dov) }).chain)).toEqual(ids(ada, ben));
    const returned = chainWith([...GOOD, remove(dov), admit(dov)]);
    expect(() => plan(returned)).toThrow(`would undo the removal of ${dov.peerId}`);
    for (const fromEpoch of [4, 5, 6])
      expect(() => plan(recovered, { fromEpoch, without: [] })).toThrow(`removal of ${cyd.peerId}`);
  });

  test.each([
    [{ fromEpoch: 11 }, /epoch 11 not found/],
    [{ voters: ids(eve) }, /was not a member in roster epoch 5/],
    [{ without: ids(ben) }, /both kept and excluded/],
    [{ without: ids(fay) }, /not in this host's roster/],
  ])('refuse %j', (other, message) => {
    expect(() => plan(taken, other)).toThrow(message);
  });

  test('record an added host for all other hosts, without ever admitting it', () => {
    const statuses = [...recording(recovered)].map((chain) => {
      const other = extendChain(createChain(chain.genesis), entriesOf(chain), () => true);
      return other.chain.view.statusOf(eve.peerId);
    });
    expect(statuses).toEqual(['stranger', 'removed', 'removed']);
  });

  test('let an excluded host be invited again, and a repetition change nothing', () => {
    const chain = extended(recorded, [admit(fay)]);
    const again = plan(chain);
    expect([again.undone, again.chain.links, again.rollback]).toEqual([
      [],
      chain.links,
      chain.rollback,
    ]);
    expect(membersOf(extended(again.chain, [admit(cyd)]))).toContain(cyd.peerId);
  });

  test('refuse a repetition that would not help, or would revive undone entries', () => {
    const { chain } = extendChain(recorded, [entryAfter(recorded, remove(ada))]);
    expect(() => plan(chain)).toThrow('already complete');
    const second = extendChain(plan(chain, { voters: ids(ada) }).chain, [
      recoveryAfter(good, [ada]),
    ]);
    expect(() => plan(second.chain)).toThrow('was undone on this host');
  });

  test('suggest the same epoch to all removed holders', () => {
    const holders = ids(ada, ben, cyd);
    expect(suggestedEpoch(taken, ada.peerId, holders)).toBe(5);
    expect(suggestedEpoch(chainWith([...GOOD, remove(ben)]), ben.peerId, holders)).toBe(5);
    expect(suggestedEpoch(taken, ada.peerId, [])).toBe(9);
    expect(suggestedEpoch(recorded, eve.peerId, holders)).toBeUndefined();
  });
});

const extended = (from: Chain, changes: readonly Change[], body: Partial<EntryBody> = {}): Chain =>
  changes.reduce(
    (chain, one) => extendChain(chain, [entryAfter(chain, one, { body })]).chain,
    from,
  );

describe('a voter that prepares for the rollback', () => {
  test.each([LIMITS.term - 2, Number.MAX_SAFE_INTEGER])(
    'cannot exhaust the terms by admitting the holders in term %i',
    async (high) => {
      const genesis = genesisOf('lab', cyd);
      const changes = [admit(ada), admit(ben), remove(ada), remove(ben)];
      const entries = bytesOf(extended(createChain(genesis), changes, { term: term(high) }));
      const { roster, disk } = await openNode(ada, { genesis, entries });
      await roster.rollBack({ ...REQUEST, fromEpoch: 2 }, nothing);
      await roster.extend([recoveryAfter(roster.chain, [ada, ben]).bytes]);
      const { chain } = (await openNode(ada, { genesis, disk })).roster;
      expect(chain.view.voters).toEqual(ids(ada, ben));
      expect(chain.view.term).toBeLessThan(LIMITS.termCeiling);
      expect(plan(chain, { fromEpoch: 2 }).undone).toEqual([]);
    },
  );

  test('cannot replay an ordinary recovery that kept an exhausted term', () => {
    const high = extended(good, [demote(ben)], { term: term(LIMITS.term - 2) });
    const ordinary = recoveryAfter(high, [ada, ben]);
    const { chain } = plan(extendChain(high, [ordinary], () => true).chain, { fromEpoch: 6 });
    expect(codeOf(() => extendChain(chain, [ordinary]))).toBe('ROSTER_FORK');
  });

  test('cannot keep a stolen host by admitting it again before the epoch', () => {
    const chain = extended(good, [remove(dov), admit(dov), remove(ben), remove(ada)]);
    const fromEpoch = suggestedEpoch(chain, ada.peerId, ids(ben, cyd, dov))!;
    expect(() => plan(chain, { fromEpoch })).toThrow(`removal of ${dov.peerId}`);
  });

  test('cannot stall the exclusions by using the invitation ID of a placeholder', () => {
    const kept = extended(good, [remove(dov)]);
    const used = extended(kept, [admit(dov)], { invitationId: placeholderId(eve.peerId) });
    const request = { fromEpoch: 7, without: ids(cyd, dov) };
    const { chain } = plan(extended(used, [admit(eve), admit(fay)]), request);
    const done = extendChain(chain, [recoveryAfter(chain, [ada, ben])]).chain;
    const { membership, view } = [...recording(done)].at(-1)!;
    expect([...membership.removed.keys()].sort()).toEqual(ids(cyd, dov, fay));
    expect(view.statusOf(eve.peerId)).toBe('removed');
  });

  test('cannot block the command by filling the write queue', async () => {
    const { roster } = await openNode(ada, { entries: bytesOf(taken) });
    const queued = Array.from({ length: LIMITS.rosterQueue }, () => roster.extend([]));
    await Promise.all([...queued, roster.rollBack(REQUEST, nothing)]);
    expect(roster.view.epoch).toBe(5);
  });

  test('cannot have a remaining host promoted automatically', () => {
    const next = ({ view }: Chain) =>
      planVoters({
        ...view,
        self: ada.peerId,
        members: view.members.values(),
        connected: new Set(view.members.keys()),
        epochOf: () => view.epoch,
        absentMs: () => 0,
        maxVoters: 7,
      });
    expect(next(recorded)).toBeUndefined();
    expect(next(extended(recorded, [admit(fay)]))).toEqual(promote(fay));
    expect(extended(recorded, [promote(dov)]).view.voters).toContain(dov.peerId);
  });

  test.each([
    ['demoted a voter', [promote(dov), demote(ada)], [cyd]],
    ['has been a voter', [promote(dov), admit(fay), demote(dov)], [cyd, dov]],
    ['is a voter', [promote(dov)], [cyd, dov]],
    ['was admitted again', [admit(cyd)], [cyd]],
    ['is new', [admit(fay)], [cyd, fay]],
  ])('gets no success for a repeated command if its host %s', (_, changes, without) => {
    const chain = extended(recorded, changes);
    expect(() => plan(chain, { without: ids(...without) })).toThrow('already complete');
  });

  test('cannot hide the epoch by admitting a holder again without its rights', () => {
    const invitationId = placeholderId(ada.peerId);
    for (const chain of [
      extended(extended(good, [remove(ada)]), [admit(ada)], { invitationId }),
      extended(good, [remove(ben), admit(ben, { role: 'observer' }), remove(ada)]),
      extended(good, [remove(ben), remove(ada), admit(ben)]),
    ])
      expect(suggestedEpoch(chain, ada.peerId, ids(ben, cyd))).toBe(5);
  });

  test.each([3, 8])('cannot swap names with a holder (from epoch %i)', async (fromEpoch) => {
    const chain = chainWith([
      ...[admit(ben, { name: 'cellar' }), admit(cyd, { name: 'office' }), promote(cyd)],
      ...[remove(ben), admit(ben, { name: 'office' })],
      ...[remove(cyd), admit(cyd, { name: 'cellar' }), promote(cyd)],
    ]);
    const request = { fromEpoch, voters: ['host-a', 'cellar'], without: ['office'], readmit: [] };
    await expect(dryRun(chain, ada.peerId, request)).rejects.toThrow('ambiguous');
  });

  test('cannot give the name of a removed holder to its own host', async () => {
    const name = 'cellar';
    const chain = chainWith([admit(ben, { name }), remove(ben), admit(eve, { name })]);
    const request = { fromEpoch: 3, voters: [name], without: [], readmit: [] };
    await expect(dryRun(chain, ada.peerId, request)).rejects.toThrow('ambiguous');
    const { voters } = await dryRun(chain, ada.peerId, { ...request, fromEpoch: 1 });
    expect(voters).toEqual(ids(ben));
  });

  test('cannot give two hosts conflicting entries that look the same', async () => {
    const shown = (noVoter: boolean) => historyOf(extended(good, [admit(eve, { noVoter })]));
    expect(await shown(true)).not.toEqual(await shown(false));
  });
});

const reopen = ({ signer, disk }: TestNode) => openNode(signer, { disk });

describe('a host that joins after the rollback', () => {
  const checkpoint = { epoch: recorded.view.epoch, head: recorded.view.head };
  const undone = extended(good, [remove(ben), remove(ada)], { term: term(LIMITS.term - 2) });

  test.each([
    ['the undone entries', undone, false],
    ['the undone entries before a restart', undone, true],
    ['its own admission', extended(good, [admit(fay)]), false],
    ['another first entry', chainWith([admit(eve)]), false],
  ])('reaches the new roster although the old voters sent %s', async (_, sent, restarts) => {
    let node = await openNode(fay, { checkpoint });
    await node.roster.extend(bytesOf(sent));
    if (restarts) node = await reopen(node);
    await node.roster.extend(bytesOf(recorded));
    expect((await refusalOf(node.roster.extend(bytesOf(sent)))).code).toBe('ROSTER_FORK');
    expect((await reopen(node)).roster.view.head).toEqual(checkpoint.head);
  });

  test('does not follow the terms and voters of unconfirmed entries', () => {
    const factsOf = (chain: Chain) => rosterFacts(() => ({ ...chain, checkpoint }))();
    expect(factsOf(undone)).toMatchObject({ term: 0, voters: [] });
    expect(factsOf(recorded)).toMatchObject({ term: recorded.view.term, voters: ids(ada, ben) });
  });

  test('keeps the entries of its earlier membership', async () => {
    const { disk } = await openNode(ben, { entries: bytesOf(undone) });
    const { roster } = await openNode(ben, { disk, checkpoint });
    for (const other of [recorded, chainWith([admit(eve)])])
      expect((await refusalOf(roster.extend(bytesOf(other)))).code).toBe('ROSTER_FORK');
  });

  test('gets back a recovery that the old voters displaced', async () => {
    const { disk } = await openNode(dov, {
      entries: bytesOf(recovered),
      checkpoint: { epoch: recovered.view.epoch, head: recovered.view.head },
    });
    const { roster } = await openNode(dov, { disk, checkpoint });
    await roster.extend(bytesOf(undone));
    await roster.extend(bytesOf(recorded));
    expect(roster.view.head).toEqual(checkpoint.head);
  });
});

describe('the stored roster', () => {
  test('can be corrected and canceled after a restart', async () => {
    let node = await openNode(ada, { entries: bytesOf(taken) });
    await node.roster.rollBack({ ...REQUEST, fromEpoch: 2 }, nothing);
    node = await reopen(node);
    expect(membersOf(node.roster.chain)).toEqual(ids(ada, ben));
    expect((await refusalOf(node.roster.consentTo(ids(ada)))).code).toBe('CONFLICT');
    await node.roster.rollBack(REQUEST, nothing);
    expect(membersOf(node.roster.chain)).toEqual(ids(ada, ben, dov));
    await node.roster.cancelRollback();
    expect((await reopen(node)).roster.view.head).toEqual(taken.view.head);
  });

  test('is unchanged by a failed write, and each step is one write', async () => {
    let writesLeft = 1;
    const failing = (store: KeyValue): KeyValue => ({
      ...store,
      sub: (name) => failing(store.sub(name)),
      batch: (ops, options) =>
        writesLeft-- > 0
          ? store.batch(ops, options)
          : Promise.reject(new BzzzError('DISK_FAILED', 'full')),
    });
    const node = await openNode(ada, { entries: bytesOf(taken), store: failing });
    const epochs = async () => [node.roster.view.epoch, (await reopen(node)).roster.view.epoch];
    for (const [step, before, after] of [
      [() => node.roster.rollBack(REQUEST, nothing), 10, 5],
      [() => node.roster.extend([recovery.bytes]), 5, 6],
    ] as const) {
      expect((await refusalOf(step())).code).toBe('DISK_FAILED');
      expect(await epochs()).toEqual([before, before]);
      writesLeft = 1;
      await step();
      expect(await epochs()).toEqual([after, after]);
    }
  });

  test('lets a host that joined in an undone epoch join again', async () => {
    const checkpointOf = ({ view }: Chain) => ({ epoch: view.epoch, head: view.head });
    const old = await openNode(eve, { entries: bytesOf(taken), checkpoint: checkpointOf(taken) });
    await old.roster.rollBack(REQUEST, nothing);
    expect((await reopen(old)).roster.status).toBe('removed');
    const node = await openNode(eve, { disk: old.disk, checkpoint: checkpointOf(recorded) });
    await node.roster.extend([...bytesOf(recorded), entryAfter(recorded, admit(eve)).bytes]);
    expect((await reopen(node)).roster).toMatchObject({
      status: 'member',
      checkpointReached: true,
    });
  });
});

describe('several hosts', () => {
  async function start(net: MemoryNet, node: TestNode) {
    const { direct } = net.join(node.signer.peerId);
    const service = new RecoveryService({ ...node, direct, log: quietLogger });
    await service.start();
    return { ...node, service };
  }

  test('wait until they exclude the same hosts', async () => {
    const net = new MemoryNet();
    const a = await start(net, await openNode(ada, { entries: bytesOf(taken) }));
    const b = await start(net, await openNode(ben, { entries: bytesOf(good) }));
    expect(await a.service.rollBack(REQUEST, nothing)).toEqual(ids(ben));
    expect(b.roster.chain.rollback).toBeUndefined();
    expect((await b.service.recover(REQUEST.voters)).state).toBe('waiting');
    expect(await b.service.rollBack({ ...REQUEST, without: [] }, nothing)).toEqual(ids(ada));
    expect(await b.service.rollBack(REQUEST, nothing)).toBeUndefined();
    expect(a.roster.view.head).toEqual(recovery.hash);
  });

  test('do not let an older release ignore the exclusions', async () => {
    const net = new MemoryNet();
    const a = await start(net, await openNode(ada, { entries: bytesOf(taken) }));
    let request: unknown;
    net.join(ben.peerId).direct.handle('roster/recover', async (_, bytes) => {
      request = decode('request', z.unknown(), bytes, 16_384);
      return recoverRpc.response.encode({ v: 1, signatures: [] });
    });
    await a.service.rollBack(REQUEST, nothing);
    expect(request).toMatchObject({ without: ids(cyd) });
  });

  test('agree after any schedule of commands, mistakes, restarts and replays', async () => {
    const action = fc.constantFrom('run', 'mistype', 'restart', 'replay', 'sync');
    const schedule = fc.array(fc.tuple(fc.nat(2), action), { maxLength: 12 });
    const known = fc.array(fc.integer({ min: 5, max: 10 }), { minLength: 3, maxLength: 3 });
    const offer = ({ roster }: TestNode, chain: Chain) =>
      roster.extend(bytesOf(chain)).catch((error: BzzzError) => {
        expect(['ROSTER_FORK', 'RECOVERY_UNCONFIRMED']).toContain(error.code);
      });
    const property = fc.property(known, schedule, async (epochs, steps) => {
      const net = new MemoryNet();
      const hosts = await Promise.all(
        [ada, ben, dov].map(async (signer, i) =>
          start(net, await openNode(signer, { entries: bytesOf(taken).slice(0, epochs[i]) })),
        ),
      );
      const rolledBack = new Set<number>();
      for (const [i, what] of steps) {
        const host = hosts[i]!;
        if (what === 'replay') await offer(host, taken);
        else if (what === 'sync') await offer(host, hosts[(i + 1) % 3]!.roster.chain);
        else if (what === 'restart') {
          await host.service.stop();
          net.leave(host.signer.peerId);
          await host.roster.close();
          hosts[i] = await start(net, await reopen(host));
        } else {
          await host.service.rollBack(
            { ...REQUEST, fromEpoch: what === 'run' ? 5 : 2 + i },
            nothing,
          );
          rolledBack.add(i);
        }
        hosts.forEach(({ roster }, at) => {
          expect(roster.view.members.has(cyd.peerId)).toBe(!rolledBack.has(at));
          if (rolledBack.has(at)) expect(membersOf(roster.chain)).not.toContain(eve.peerId);
        });
      }
      await Promise.all(hosts.map(({ service }) => service.rollBack(REQUEST, nothing)));
      for (const host of hosts) {
        await offer(host, hosts[0]!.roster.chain);
        expect(host.roster.view.head).toEqual(recovery.hash);
        expect(membersOf(host.roster.chain)).toEqual(ids(ada, ben, dov));
      }
      for (const { service } of hosts) await service.stop();
    });
    await fc.assert(property, { numRuns: 30 });
  });
});

test('a sole voter makes two simultaneous removals of one host once', async () => {
  const { roster } = await openNode(ada, { entries: bytesOf(chainWith([admit(ben)])) });
  const entries = await Promise.all([roster.propose(remove(ben)), roster.propose(remove(ben))]);
  expect(entries.map(({ body }) => body.epoch)).toEqual([2, 2]);
});
