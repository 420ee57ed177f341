/** Tests seal sets, host seals and restored hosts, with real party services in one process. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { keysWithoutSnapshot } from '../../../src/mpc/keys/key-age.ts';
import { markKeysRestored } from '../../../src/mpc/keys/key-rows.ts';
import type { KeyEntry } from '../../../src/mpc/keys/keyring.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { ageSealer } from '../../../src/mpc/protection/seal.ts';
import { claimCodec, receiptsRpc } from '../../../src/mpc/redundancy/receipt.ts';
import {
  HostSealCheck,
  openOwnSeal,
  type SealSet,
  sealSetCodec,
  verifySealSet,
} from '../../../src/mpc/redundancy/seal-set.ts';
import { hostSealRpc } from '../../../src/mpc/redundancy/seal-wire.ts';
import { memoryKeyValue, testRandom } from '../../support/world.ts';
import { clusterId, forever, restoreDisk, type TestNode, until } from '../service/cluster.ts';
import { converged, entryAt, idsOf, KeyFixture, key, sign } from '../service/key-fixture.ts';
import { protect, unlock } from '../service/protect.ts';
import { review, savedShare } from '../service/recovery-fixture.ts';

const health = ({ party }: TestNode, name = key) => party.key(name).redundancy;
const rows = ({ disk }: TestNode, prefix: string) =>
  [...disk].filter(([row]) => row.startsWith(prefix));
const checkAll = (nodes: readonly TestNode[]) =>
  Promise.all(nodes.map(({ party }) => party.redundancy.check()));
const verify = (set: SealSet | undefined) =>
  verifySealSet(sealSetCodec.decode(sealSetCodec.encode(set ?? expect.fail('no set'))), {
    clusterId,
  });
const stored = async (node: TestNode) =>
  verify(await node.party.sealSets.stored(entryAt(node).key.keyId));
const settled = (nodes: readonly TestNode[]) =>
  until('every holder has confirmed', () =>
    nodes.every(
      (node) =>
        node.party.timers === 0 && node.party.redundancy.of(entryAt(node).key.keyId).isSettled,
    ),
  );

async function collect({ party }: TestNode, name = key) {
  for await (const one of (await party.sealSets.collect()).keys)
    if (one.entry.key.name === name) return { ...one, sets: one.sets.map(verify) };
  return expect.fail('the key was not collected');
}

/** @param pause runs after the receipts for the key have been read. */
async function hostSealAt(node: TestNode, { peerId }: TestNode, pause?: () => Promise<void>) {
  const check = new HostSealCheck();
  const { keys, hostSeals } = await node.party.sealSets.collect();
  for await (const { entry, sets } of keys) {
    if (entry.key.name !== key) continue;
    check.add(sets.map(verify));
    await pause?.();
  }
  const seal = hostSeals.find(({ host }) => host === peerId) ?? expect.fail('no host seal');
  return { seal, check };
}

/** Refreshes the key without waiting for confirmation. */
async function refreshUnconfirmed(nodes: readonly [TestNode, ...TestNode[]]): Promise<void> {
  vi.spyOn(nodes[0].party.redundancy, 'confirm').mockResolvedValueOnce([]);
  await nodes[0].party.changeKey({ key }, forever());
  await converged(nodes, 1);
}

async function start(count = 3, { isProtected = true, threshold = 2 } = {}) {
  const states = new Map<string, string>();
  const seal = vi.fn(ageSealer.seal);
  const fixture = await KeyFixture.start(
    count,
    { threshold },
    {
      patchDeps: (name, deps) => ({
        ...deps,
        sealer: { ...ageSealer, seal },
        hostState: async () => utf8Bytes(states.get(name) ?? name),
      }),
    },
  );
  const { cluster, nodes } = fixture;
  onTestFinished(() => cluster.stop());
  const keys = await protect(isProtected ? nodes : [], nodes);
  await settled(nodes);
  const keyOf = ({ peerId }: TestNode) => keys.get(peerId) ?? expect.fail('no recovery key');
  const backups = new Map(nodes.map((node) => [node, new Map(node.disk)]));
  return {
    fixture,
    cluster,
    nodes,
    keyOf,
    seal,
    states,
    /** Takes hosts back to the state that they had when `start` returned. */
    async restore(...hosts: readonly TestNode[]) {
      for (const node of hosts) {
        await cluster.kill(node);
        restoreDisk(node, backups.get(node) ?? new Map());
        await markKeysRestored(memoryKeyValue(node.disk).sub('keys'));
      }
      for (const node of hosts) await cluster.boot(node);
    },
    async unlock(node: TestNode) {
      await unlock(node, keys);
      const shares = [];
      for (const verified of (await node.party.collectSeals(key)).map(verify)) {
        const opened = await openOwnSeal(verified, node.peerId, keyOf(node));
        if (opened) shares.push({ ...verified.set, share: opened.share });
      }
      return node.party.installShare(shares);
    },
    mute({ peerId }: TestNode) {
      cluster.net.tamper = ({ to, topic }) =>
        to === peerId && topic === receiptsRpc.topic ? 'drop' : 'pass';
    },
  };
}

const recover = (nodes: readonly TestNode[]) =>
  Promise.all(
    nodes.map(({ party }) =>
      party.recoverKey({ key, participants: idsOf(nodes), timeoutMs: 30_000 }, forever()),
    ),
  );

function loseShares(node: TestNode): void {
  for (const [row] of [...rows(node, 'shares!a/'), ...rows(node, 'shares!p/')])
    node.disk.delete(row);
}

describe('a seal set', () => {
  it('is stored on every host once the list is set, and replaced after a refresh', async () => {
    const { nodes, keyOf, fixture } = await start(4);
    const [a, b, , d] = nodes;
    expect(health(a)?.protection?.state).toBe('needs-refresh');
    expect(await openOwnSeal(await stored(d), b.peerId, keyOf(b))).toHaveProperty('share');
    expect(await openOwnSeal(await stored(d), b.peerId, keyOf(d))).toBeUndefined();
    await a.party.changeKey({ key }, forever());
    expect(await stored(a)).toMatchObject({ entry: { key: { epoch: 1 } }, missing: [] });
    await fixture.restart(a);
    await checkAll([a]);
    expect(health(a)?.protection?.state).toBe('protected');
  });

  it('costs no encryption and no write while nothing changes, and heals if damaged', async () => {
    const { nodes, fixture, seal } = await start();
    const [a] = nodes;
    await fixture.restart(...nodes);
    const writes = nodes.map(({ deps }) => vi.spyOn(deps.seals, 'batch'));
    await checkAll(nodes);
    await collect(a);
    expect(writes.flatMap(({ mock }) => mock.calls)).toEqual([]);
    // One share and one host seal for each host.
    expect(seal).toHaveBeenCalledTimes(6);
    for (const [row, bytes] of rows(a, 'seals!')) a.disk.set(row, bytes.toReversed());
    await fixture.restart(a);
    await checkAll([a]);
    expect((await stored(a)).missing).toEqual([]);
  });

  it('must be on disk before old shares are erased', async () => {
    const { nodes } = await start();
    const [a] = nodes;
    const batch = vi.spyOn(a.deps.seals, 'batch').mockRejectedValue(new Error('disk full'));
    await refreshUnconfirmed(nodes);
    await checkAll(nodes);
    expect(rows(a, 'shares!p/')).toHaveLength(1);
    batch.mockRestore();
    await checkAll([a]);
    expect([rows(a, 'shares!p/'), (await stored(a)).entry.key.epoch]).toEqual([[], 1]);
  });

  it('is rejected with a replaced seal or a repeated receipt, and proves its rules', async () => {
    const { set } = await stored((await start()).nodes[0]);
    const [first = expect.fail(), second = expect.fail()] = set.receipts;
    const { sealed = expect.fail() } = claimCodec.decode(second.claim);
    const claim = claimCodec.encode({ ...claimCodec.decode(first.claim), sealed });
    for (const receipts of [[{ ...first, claim }], [first, first]])
      expect(() => verify({ ...set, receipts })).toThrow('forged or repeated');
    expect(verify(set).confirmedBy).toHaveLength(3);
    expect(
      verify({ ...set, config: { ...set.config, limits: { perMinute: 77 } } }).confirmedBy,
    ).toEqual([]);
  });

  it('survives retirement, except on a host that wipes the key', async () => {
    const { nodes } = await start();
    const [a, b] = nodes;
    await a.party.retireKey({ key });
    await until('it is retired', () => nodes.every((node) => entryAt(node).retirement));
    await a.party.retireKey({ key, wipe: true });
    expect([(await collect(a)).sets.length, (await collect(b)).sets.length]).toEqual([0, 1]);
    expect([...rows(a, 'seals!s/'), ...rows(a, 'seals!r/')]).toEqual([]);
  });
});

describe('a holder does not confirm a protected key', () => {
  it('with another recipient, until this host lists it', async () => {
    const { nodes } = await start();
    const [a, , c] = nodes;
    const { recipient, passKey } = RecoveryKey.generate(testRandom('another'));
    const list = c.deps.protection.list.map((one) =>
      one.peerId === c.peerId ? { ...one, recipient, passKey } : one,
    );
    await c.party.setRecoveryList(list);
    await refreshUnconfirmed(nodes);
    await checkAll(nodes);
    expect(health(a)).toMatchObject({
      protection: { mismatched: [c.peerId] },
      retainedFor: [c.peerId],
    });
    expect((await stored(a)).entry.key.epoch).toBe(0);
    await a.party.setRecoveryList(list);
    await settled([a]);
    expect((await stored(a)).seals.map((one) => one.recipient)).toContain(recipient);
    expect(rows(a, 'shares!p/')).toEqual([]);
  });

  it('without a seal', async () => {
    const { nodes, cluster, mute } = await start();
    const [a, , c] = nodes;
    mute(c);
    await refreshUnconfirmed(nodes);
    await checkAll([a]);
    await c.party.setRecoveryList([]);
    cluster.net.tamper = () => 'pass';
    await checkAll([a]);
    expect(health(a)).toMatchObject({
      protection: { unsealed: [c.peerId] },
      retainedFor: [c.peerId],
    });
    expect(rows(a, 'shares!p/')).toHaveLength(1);
  });
});

describe('the seals for a snapshot', () => {
  it('cover a new key and new rules while a holder is away', async () => {
    const { nodes, cluster, fixture } = await start();
    const [a, b, c] = nodes;
    const request = { name: 'new', suite: 'ed25519', threshold: 3, participants: idsOf(nodes) };
    await a.party.createKey(request, forever());
    await cluster.kill(c);
    await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
    await converged([a, b]);
    await fixture.restart(a);
    expect(await collect(a, 'new')).toMatchObject({ isRestorable: true, missing: [] });
    expect(health(a, 'new')?.protection?.state).toBe('protected');
    const [set] = (await collect(a)).sets;
    expect(set).toMatchObject({ entry: { key: { limits: { perMinute: 77 } } }, missing: [] });
    expect(set?.confirmedBy.toSorted()).toEqual(idsOf([a, b]).sort());
  });

  it('come from peers, and only verified ones are taken', async () => {
    const { nodes, cluster, fixture } = await start();
    const [a, b, c] = nodes;
    await cluster.kill(c);
    for (const [row] of rows(a, 'seals!')) a.disk.delete(row);
    await fixture.restart(a);
    const { set } = await stored(b);
    const receipts = set.receipts.map((one) => ({ ...one, nonce: new Uint8Array(32) }));
    vi.spyOn(b.party.sealSets.store, 'sets').mockResolvedValueOnce([{ ...set, receipts }]);
    expect(await collect(a)).toMatchObject({
      isRestorable: true,
      missing: [c.peerId],
      coverage: undefined,
    });
    expect((await collect(a)).missing).toEqual([]);
    const { seal, check } = await hostSealAt(a, c);
    expect(check.of(seal).state).toBe('proven');
  });

  it('stay current on every host through a refresh, but not a change of rules', async () => {
    const { nodes, cluster, fixture } = await start(4);
    const [a, , , d] = nodes;
    const gaps = () => keysWithoutSnapshot(a.party.keyAges()).length;
    expect(gaps()).toBe(1);
    const { coverage = '' } = await collect(d);
    await d.party.redundancy.snapshotSaved({ createdAtMs: Date.now(), coverage: [coverage] });
    expect(gaps()).toBe(0);
    await cluster.kill(d);
    await fixture.restart(a);
    await a.party.changeKey({ key }, forever());
    expect(health(a)).toMatchObject({
      snapshot: { isCurrent: true },
      backups: { state: 'current' },
    });
    await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
    expect([health(a)?.snapshot?.isCurrent, gaps()]).toEqual([false, 1]);
  });
});

describe('a host seal', () => {
  it('stays valid for a restored host that can prove only some of its keys', async () => {
    const { nodes, fixture, states } = await start();
    const [a, , c] = nodes;
    const request = { name: 'all', suite: 'ed25519', threshold: 3, participants: idsOf(nodes) };
    await a.party.createKey(request, forever());
    for (const [row] of rows(c, 'seals!o/')) c.disk.delete(row);
    states.set(c.name, 'suspended tokens');
    await markKeysRestored(memoryKeyValue(c.disk).sub('keys'));
    await fixture.restart(c);
    await until('one key is confirmed', () => !entryAt(c).isRestored);
    const { seal, check } = await hostSealAt(a, c);
    check.add((await collect(a, 'all')).sets);
    expect(check.of(seal).state).toBe('proven');
  });

  it('stays valid while its host has yet to confirm a refresh', async () => {
    const { nodes, states, mute } = await start();
    const [a, , c] = nodes;
    const before = (await hostSealAt(a, c)).seal;
    states.set(c.name, 'a new token');
    c.party.redundancy.hostStateChanged();
    await settled(nodes);
    expect((await hostSealAt(a, c)).seal).not.toEqual(before);
    mute(c);
    await refreshUnconfirmed(nodes);
    // Otherwise, the host would supply its own receipt from its stored seals.
    vi.spyOn(c.party.sealSets.store, 'sets').mockResolvedValue([]);
    const { seal, check } = await hostSealAt(a, c);
    expect(check.of(seal).state).toBe('proven');
  });

  it('matches the receipts of its own snapshot when two snapshots overlap', async () => {
    const { nodes, states } = await start();
    const [a, , c] = nodes;
    const before = (await hostSealAt(a, c)).seal;
    const { seal, check } = await hostSealAt(a, c, async () => {
      states.set(c.name, 'a new token');
      c.party.redundancy.hostStateChanged();
      await settled(nodes);
      const second = await hostSealAt(a, c);
      expect(second.seal).not.toEqual(before);
      expect(second.check.of(second.seal).state).toBe('proven');
    });
    expect(check.of(seal).state).toBe('proven');
    expect(seal).toEqual(before);
  });

  it('is not replaced by a replay of an earlier one', async () => {
    const { nodes, cluster, states } = await start();
    const [a, , c] = nodes;
    const before = (await hostSealAt(a, c)).seal;
    states.set(c.name, 'a token was revoked');
    c.party.redundancy.hostStateChanged();
    await settled(nodes);
    const after = (await hostSealAt(a, c)).seal;
    await hostSealRpc.call(c.deps.direct, a.peerId, { v: 1, hostSeal: before, snapshot: null });
    await cluster.kill(c);
    const { seal, check } = await hostSealAt(a, c);
    expect(seal).toEqual(after);
    expect([check.isOutdated(after), check.isOutdated(before)]).toEqual([false, true]);
  });

  it('that cannot be renewed does not prevent receipts', async () => {
    const { nodes, states } = await start();
    const [a] = nodes;
    states.get = () => expect.fail('the TLS key is unreadable');
    a.party.redundancy.hostStateChanged();
    expect(await a.party.changeKey({ key }, forever())).not.toHaveProperty('unconfirmedBy');
    expect(a.log.join()).toContain('warn failed to renew the host seal');
  });

  it('is replaced by its host, but not with an identity key alone', async () => {
    const { nodes, cluster, states, keyOf } = await start(4);
    const [a, , c, d] = nodes;
    let changes = 0;
    a.party.sealSets.onChange(() => changes++);
    for (const node of [c, d]) {
      states.set(node.name, 'new token');
      node.party.redundancy.hostStateChanged();
    }
    await until('both seals are stored', () => changes === 2);
    const { recipient } = keyOf(c);
    const forged = {
      host: c.peerId,
      recipient,
      seal: await ageSealer.seal(recipient, utf8Bytes('forged')),
    };
    await hostSealRpc.call(c.deps.direct, a.peerId, { v: 1, hostSeal: forged, snapshot: null });
    for (const node of [c, d]) await cluster.kill(node);
    for (const [node, state] of [
      [c, 'proven'],
      [d, 'unproven'],
    ] as const) {
      const { seal, check } = await hostSealAt(a, node);
      expect(Buffer.from(await ageSealer.open(keyOf(node), seal.seal)).toString()).toBe(
        'new token',
      );
      expect(check.of(seal).state).toBe(state);
      expect(check.of(forged)).toEqual({ state: 'disputed', disputedBy: [key] });
    }
  });
});

describe('unlocking', () => {
  it('brings back lost shares, even below the threshold', async () => {
    const { nodes, unlock } = await start();
    const [a, b, c] = nodes;
    loseShares(b);
    await checkAll(nodes);
    expect(health(a)?.remedy).toMatchObject({
      action: 'repair',
      unlock: [b.peerId],
      text: expect.stringContaining('bzzz recovery unlock'),
    });
    loseShares(c);
    await checkAll(nodes);
    expect(health(a)?.remedy).toMatchObject({ action: 'recover-key', unlock: idsOf(nodes).sort() });
    expect([await unlock(a), await unlock(b)]).toEqual(['intact', 'repaired']);
    await sign(b, 'again');
  });

  it('finds an earlier set that only one peer has kept, once the key is unusable', async () => {
    const { nodes, cluster, restore, unlock } = await start();
    const [a, b, c] = nodes;
    await a.party.changeKey({ key }, forever());
    await converged(nodes, 1);
    await settled(nodes);
    expect(a.party.keysToUnlock()).toEqual([]);
    await cluster.kill(c);
    await restore(b);
    await checkAll([a, b]);
    expect(a.party.keysToUnlock()).toMatchObject([{ name: key }]);
    expect(await unlock(a)).toBe('supplied');
  });

  it('supplies the last whole set to a recovery', async () => {
    const { nodes, cluster, unlock, mute } = await start();
    const [a, b, c] = nodes;
    mute(c);
    vi.spyOn(c.deps.sealer, 'seal').mockImplementation(async (recipient, plaintext) => {
      if (recipient === c.deps.protection.recipientOf(c.peerId)) throw new Error('not sealed');
      return ageSealer.seal(recipient, plaintext);
    });
    await refreshUnconfirmed(nodes);
    const newer = await savedShare(a);
    await cluster.kill(b);
    for (const node of [a, c]) loseShares(node);
    vi.mocked(c.deps.sealer.seal).mockImplementation(ageSealer.seal);
    cluster.net.tamper = () => 'pass';
    await unlock(a);
    expect(await unlock(c)).toBe('supplied');
    // A file with only another epoch must not displace the share from the seal.
    await review(a, [a, c], { backups: [newer] });
    await recover([a, c]);
    await sign(c, 'recovered');
  });
});

describe('a restored host', () => {
  it('proves nothing about a protected key until a threshold of other holders have', async () => {
    const { nodes, cluster, restore } = await start();
    const [a, b, c] = nodes;
    await cluster.kill(c);
    await restore(a);
    await checkAll([a, b]);
    const request = { v: 1, nonce: new Uint8Array(32), keyIds: [entryAt(a).key.keyId] } as const;
    expect((await receiptsRpc.call(b.deps.direct, a.peerId, request)).receipts).toMatchObject([
      { proof: null },
    ]);
    expect(health(b)?.remedy).toMatchObject({ action: 'start-host', hosts: [c.peerId] });
    await expect(
      a.party.changeRules({ key, limits: { perMinute: 77 } }, forever()),
    ).rejects.toThrow('restored');
    await cluster.boot(c);
    await until('it is confirmed', () => a.party.key(key).status === 'active');
  });

  it('is not confirmed in a state that it adopted after the receipts were checked', async () => {
    const { nodes, cluster, restore } = await start();
    const [a, b, c] = nodes;
    const outdated = entryAt(a);
    await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
    await until('all have the rules', () => nodes.every((n) => entryAt(n).changeCount === 1));
    await cluster.kill(c);
    await restore(a);
    await until('it has caught up', () => entryAt(a).configHash === entryAt(b).configHash);
    const { keyring } = a.deps;
    const confirm = keyring.confirm.bind(keyring);
    const result = Promise.withResolvers<KeyEntry>();
    vi.spyOn(keyring, 'confirm').mockImplementationOnce(async (...args) => {
      // This update is still in the key's queue when the last receipt arrives.
      void keyring.trust(outdated.state, undefined, false);
      const isConfirmed = await confirm(...args);
      result.resolve(entryAt(a));
      return isConfirmed;
    });
    await cluster.boot(c);
    const { configHash, isRestored } = await result.promise;
    expect([configHash, isRestored]).toEqual([outdated.configHash, true]);
  });

  it.each([3, 2])(
    'does not bring back old rules when all %i holders are restored',
    async (count) => {
      const { nodes, restore, unlock } = await start(count);
      const [a] = nodes;
      await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
      await restore(...nodes);
      const { keyId } = entryAt(a).key;
      for (const { peerId } of nodes.slice(1))
        await a.party.kinds.dkg.context.states.compare(keyId, peerId);
      await checkAll(nodes);
      await expect(a.party.startKey(key)).rejects.toMatchObject({
        hint: expect.stringContaining('bzzz key recover'),
      });
      await expect(sign(a, 'unreviewed')).rejects.toThrow('restored');
      expect(health(a)?.remedy).toMatchObject({
        action: 'recover-key',
        unlock: idsOf(nodes).sort(),
      });
      for (const node of nodes) await unlock(node);
      await recover(nodes);
      await sign(a, 'reviewed');
    },
  );

  it('keeps an unprotected key stopped if the other holders were restored too', async () => {
    const { nodes, restore, seal } = await start(3, { isProtected: false });
    const [a] = nodes;
    await restore(a);
    await until('it resumes', () => !entryAt(a).isRestored);
    await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
    await restore(...nodes);
    for (const { peerId } of nodes.slice(1))
      await a.party.kinds.dkg.context.states.compare(entryAt(a).key.keyId, peerId);
    await expect(sign(a, 'unreviewed')).rejects.toThrow('restored');
    for (const { party } of nodes) await party.startKey(key);
    await sign(a, 'reviewed');
    expect([a.party.historyWarnings(), rows(a, 'seals!'), seal.mock.calls]).toEqual([[], [], []]);
  });
});
