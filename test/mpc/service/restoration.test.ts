/** Tests what party services do by themselves after a restore from a snapshot. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { SignedList } from '../../../src/access/list.ts';
import type { SnapshotKey } from '../../../src/backup/snapshot/contents.ts';
import type { Snapshot } from '../../../src/backup/snapshot/read.ts';
import { planKeyRecovery, restoreKeys } from '../../../src/backup/snapshot/restore-keys.ts';
import { checkKeyRules } from '../../../src/cli/commands/snapshot-restore.ts';
import { configRows } from '../../../src/cli/commands/texts/key-recovery.ts';
import { encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import { type KeyHistory, reopenHistory } from '../../../src/mpc/certificate/history.ts';
import { createEntry } from '../../../src/mpc/keys/key-entry.ts';
import { openRetirement } from '../../../src/mpc/legacy/retirement.ts';
import { createSet, verifySealSet } from '../../../src/mpc/redundancy/seal-set.ts';
import { planKey } from '../../../src/mpc/replacement/plan.ts';
import { row } from '../../../src/mpc/review/detail.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { signRetirement } from '../retirement-statement.ts';
import { clusterId, forever, type TestNode, until } from './cluster.ts';
import { consented, converged, entryAt, idsOf, key, sign } from './key-fixture.ts';
import { protect, unlock } from './protect.ts';
import { consent, lie, review, savedShare, start } from './recovery-fixture.ts';
import { save, source } from './snapshot-fixture.ts';

async function setUp(count = 3) {
  const world = await start(count, { suite: 'ed25519' });
  const { cluster, a, b } = world;
  const recoveryKeys = await protect(cluster.nodes);
  const { list } = a.deps.protection;
  const snapshot = await save(a);
  const restore = async (node: TestNode, keys = snapshot, hosts: TestNode[] | null = [a, b]) => {
    if (node.up) await cluster.kill(node);
    node.disk.clear();
    const saved = { clusterId, self: node.peerId, createdAtMs: 0, list, keys };
    await restoreKeys(
      memoryKeyValue(node.disk),
      { ...saved, hosts: hosts ? idsOf(hosts) : undefined },
      [recoveryKeys.get(node.peerId)!],
      { ...node.deps, source },
    );
    await cluster.boot(node);
  };
  const destroy = async () => {
    for (const node of cluster.nodes) await cluster.kill(node);
  };
  return { ...world, recoveryKeys, snapshot, restore, destroy };
}

const says = ({ party }: TestNode, text: RegExp) =>
  until(`a warning matches ${text}`, () => text.test(party.restoration.warnings().join()));

const active = (...nodes: TestNode[]) =>
  until('all keys are active', () =>
    nodes.every(({ party }) => party.keys().every(({ status }) => status === 'active')),
  );

const consentEnds = ({ disk }: TestNode) =>
  until('the consent is deleted', () => ![...disk.keys()].some((row) => /^restoration!/.test(row)));

it('recovers after the pass has expired and is renewed, and then deletes the consent', async () => {
  const { a, b, c, d, cluster, restore, destroy, advanceClocks, recoveryKeys } = await setUp(4);
  await destroy();
  await restore(a);
  advanceClocks(3 * 3_600_000);
  await restore(b);
  for (const node of [a, b]) await says(node, /bzzz recovery unlock/);
  await unlock(a, recoveryKeys);
  await active(a, b);
  await sign(a, 'recovered');
  for (const node of [a, b]) await consentEnds(node);

  const replacing = (old: TestNode, next: TestNode) =>
    planKey(entryAt(a), [{ old: old.peerId, new: next.peerId }], cluster.roster());
  expect(replacing(c, d)).toMatchObject({ after: { threshold: 2, parties: { length: 3 } } });
  expect(replacing(d, c)).toEqual({ state: 'unaffected' });
});

it('recovers no key before the roster is recovered', async () => {
  const { a, b, cluster, restore, destroy } = await setUp();
  await destroy();
  cluster.isRollbackPending = true;
  for (const node of [a, b]) await restore(node);
  for (const node of [a, b]) await says(node, /waiting for the recovery of the roster/);
  cluster.isRollbackPending = false;
  await active(a, b);
});

it('explains snapshots of different epochs, and continues once they match', async () => {
  const { a, b, restore, destroy, refresh } = await setUp();
  await refresh();
  const newer = await save(a);
  await destroy();
  await restore(a);
  await restore(b, newer);
  for (const node of [a, b]) await says(node, /same epoch; restore all hosts from the newest/);
  await restore(a, newer);
  await active(a, b);
});

it('does not accept rules that its owner has not seen', async () => {
  const { a, b, c, restore, destroy, snapshot } = await setUp();
  await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
  await converged([a, b, c]);
  const newer = await save(a);
  const unproven = { entry: newer[0]!.entry, sets: snapshot[0]!.sets };
  expect(planKeyRecovery(unproven, idsOf([a, b]), { clusterId })).toBe('unconfirmed');
  await destroy();
  await restore(a);
  await restore(b, newer);
  for (const node of [a, b]) await says(node, /other rules or shares than you reviewed/);
  expect(await consent(b, [a, b])).toMatchObject({ state: 'waiting' });
  expect(await consent(a, [a, b])).toMatchObject({
    state: 'done',
    key: { limits: { perMinute: 77 } },
  });
});

describe('added and retired keys in a snapshot', () => {
  async function hardened() {
    const world = await setUp();
    const { a, b, cluster } = world;
    const check = (keys: SnapshotKey[], { view = {}, listed = '' } = {}, isStrict = true) => {
      const snapshot = {
        manifest: { clusterId, savedBy: b.peerId },
        chain: { view: { ...cluster.roster(), hardenedAt: 1, ...view } },
        keys: new Map(keys.entries()),
        nameOf: String,
      } as unknown as Snapshot;
      const chain = listed ? [{ list: { keys: [[key, listed]] } } as unknown as SignedList] : [];
      const access = { chain, warnings: [] };
      return checkKeyRules({ snapshot, hosts: undefined, access }, a.peerId, isStrict);
    };
    const doubts = (text: string, keys: SnapshotKey[], options = {}) => {
      const why = expect.stringContaining(text);
      expect(check(keys, options, false)).toEqual([why]);
      expect(() => check(keys, options)).toThrow(
        expect.objectContaining({ code: 'CONFLICT', why, hint: expect.stringContaining(b.peerId) }),
      );
    };
    return { ...world, check, doubts };
  }

  it('doubts a holder that was never a member, but not a removed one', async () => {
    const { c, cluster, snapshot, check, doubts } = await hardened();
    const statusOf = (peer: string) => (peer === c.peerId ? 'stranger' : 'member');
    doubts('never a member', snapshot, { view: { statusOf } });
    cluster.removed.add(c.peerId);
    expect(check(snapshot)).toEqual([]);
  });

  it('doubts an owned key of which only one holder is still a member', async () => {
    const { a, c, cluster, snapshot, check, doubts } = await hardened();
    const { entry, sets } = snapshot[0]!;
    const owner = { prefix: key, user: 'shop', request: '' };
    const owned = [{ entry: { ...entry, key: { ...entry.key, owner } }, sets }];
    cluster.removed.add(c.peerId);
    expect(check(owned)).toEqual([]);
    cluster.removed.add(a.peerId);
    doubts('confirm the owner', owned);
    expect(check(snapshot)).toEqual([]);
  });

  it('doubts two live keys with one name, unless the access list names one', async () => {
    const { a, b, snapshot, check, doubts } = await hardened();
    const real = snapshot[0]!;
    const { key: info, state } = real.entry;
    const keyId = '0'.repeat(64) as typeof info.keyId;
    const twin = { ...real, entry: { ...real.entry, key: { ...info, keyId } } };
    const keys = [twin, { ...real, entry: { ...real.entry, isShadowed: true } }];
    doubts('several keys', keys);
    doubts('several keys', keys, { listed: '1'.repeat(64) });
    expect(check(keys, { listed: info.keyId })).toEqual([]);
    const changes = [consented(info, 0, null, [a, b])];
    const retired = reopenHistory(encodeParts({ ...state, changes }), state.config, { clusterId });
    expect(check([twin, { entry: createEntry(retired, real.entry), sets: [] }])).toEqual([]);
  });

  it('doubts a retirement that one holder signed, in either format', async () => {
    const { b, snapshot, check, doubts } = await hardened();
    const { entry, sets } = snapshot[0]!;
    const { state } = entry;
    const statement = signRetirement(entry, 1, clusterId, b.signer);
    const retirement = openRetirement(statement, entry, clusterId);
    const keys = [{ entry: { ...entry, retirement }, sets }];
    doubts('signed the retirement', keys);
    expect(check(keys, { view: { hardenedAt: undefined } })).toEqual([]);
    const changes = [consented(entry.key, 0, null, [b])];
    const retired = reopenHistory(encodeParts({ ...state, changes }), state.config, { clusterId });
    doubts('signed the retirement', [{ entry: createEntry(retired, entry), sets }]);
  });

  it('accepts a key that its holders recovered and then retired', async () => {
    const { a, b, check, destroy, restore } = await hardened();
    await destroy();
    for (const node of [a, b]) await restore(node);
    await active(a, b);
    for (const { party } of [a, b]) await party.retireKey({ key });
    await until('the key is retired', () => entryAt(b).retirement !== undefined);
    expect(check([{ entry: entryAt(b), sets: [] }])).toEqual([]);
  });
});

describe('a snapshot from a compromised survivor', () => {
  /** The key gets a limit after its creation. Then `b` saves the snapshot, and `a` is restored. */
  async function limited() {
    const world = await setUp();
    const { a, b, c, cluster } = world;
    const weak = entryAt(b).state;
    await a.party.changeRules({ key, limits: { perMinute: 5 } }, forever());
    await converged([a, b, c]);
    const genuine = (await save(b))[0]!;
    await cluster.kill(c);
    await unlock(b, world.recoveryKeys);
    /** Puts a state into the key's entry and its sets, and keeps the genuine receipts. */
    const forge = (edits: Partial<KeyHistory>): SnapshotKey => {
      const entry = createEntry({ ...genuine.entry.state, ...edits }, genuine.entry);
      const sets = genuine.sets.map(({ seals }) =>
        verifySealSet(createSet(entry, seals), { clusterId }),
      );
      return { entry, sets };
    };
    const check = (saved: SnapshotKey, isStrict = true) => {
      const manifest = { clusterId, savedBy: b.peerId };
      const snapshot = {
        manifest,
        chain: { view: cluster.roster() },
        keys: new Map([[key, saved]]),
        nameOf: String,
      } as unknown as Snapshot;
      return checkKeyRules(
        { snapshot, hosts: idsOf([a, b]), access: { chain: [], warnings: [] } },
        a.peerId,
        isStrict,
      );
    };
    return { ...world, weak, genuine, forge, check };
  }

  it('restores the proven state in place of any unsigned one', async () => {
    const { a, b, genuine, forge, check, restore } = await limited();
    const { key: info, state } = genuine.entry;
    const edits = [{ limits: {} }, { guard: { approvals: 0 } }, { requesters: [b.peerId] }];
    for (const edit of edits) {
      const config = { ...state.config, ...edit };
      for (const added of [[], [consented(info, 1, config, [b])]]) {
        const { entry } = forge({ config, changes: [...state.changes, ...added] });
        await restore(a, [{ ...genuine, entry }]);
        expect(entryAt(a).configHash).toBe(genuine.entry.configHash);
        expect(() => check({ ...genuine, entry })).toThrow(
          expect.objectContaining({ code: 'CONFLICT', hint: expect.stringContaining(b.peerId) }),
        );
      }
    }
  });

  it.each(['unsigned', 'truncated'])('does not accept %s rules without a review', async (kind) => {
    const { a, b, fixture, weak, forge, check, restore } = await limited();
    const forged = forge(kind === 'unsigned' ? { config: weak.config } : weak);
    await b.deps.keyring.trust(forged.entry.state);
    await restore(a, [forged]);
    await fixture.restart(a);
    const { changesRules, config } = await review(a, [a, b]);
    expect(changesRules).toBe(true);
    expect(configRows(config, 'ed25519', String)).toContainEqual(row('guard', 'none'));
    expect(check(forged, kind === 'truncated')).toEqual([expect.stringContaining(b.peerId)]);
    if (kind === 'unsigned')
      return expect(() => check(forged)).toThrow('cannot trust the key rules');
    for (const node of [b, a]) await consent(node, [a, b]);
    expect(await review(a, [a, b])).toMatchObject({ changesRules: false });
    await fixture.restart(a);
    expect(entryAt(a).needsReview).toBeUndefined();
  });

  it("does not accept earlier rules if the host's receipt is withheld", async () => {
    const { a, weak, forge, restore } = await limited();
    await restore(a, [{ ...forge(weak), sets: [] }]);
    expect(entryAt(a)).toMatchObject({ isRestored: true, needsReview: true });
  });

  it('keeps the reviewed rules if the survivor reports weaker ones', async () => {
    const { a, b, weak, genuine, restore } = await limited();
    await restore(a, [genuine]);
    const { state, key: info } = genuine.entry;
    const changes = [...state.changes, consented(info, 1, weak.config, [b])];
    await b.deps.keyring.trust({ ...state, config: weak.config, changes });
    await expect(review(a, [a, b])).rejects.toThrow('cannot verify');
    await b.deps.keyring.trust(weak);
    expect(await review(a, [a, b])).toMatchObject({ config: { limits: { perMinute: 5 } } });
  });

  it('accepts a signed change that no receipt names yet', async () => {
    const { a, b, weak, genuine, forge, check, restore } = await limited();
    const { state, key: info } = genuine.entry;
    const changes = [...state.changes, consented(info, 1, weak.config, [a, b])];
    const { entry, sets: unproven } = forge({ config: weak.config, changes });
    for (const sets of [genuine.sets, unproven]) {
      expect(check({ entry, sets })).toEqual([]);
      await restore(a, [{ entry, sets }]);
      expect(entryAt(a).configHash).toBe(entry.configHash);
      expect(entryAt(a).needsReview).toBeUndefined();
    }
  });
});

it('withdraws the consent when the key is stopped', async () => {
  const { a, restore, destroy } = await setUp();
  await destroy();
  await restore(a);
  await a.party.stopKey(key);
  await consentEnds(a);
});

it('finishes on a host that crashed before it stored the result', async () => {
  const { a, b, fixture, restore, destroy } = await setUp();
  await destroy();
  await restore(a);
  const { keyring } = a.deps;
  const add = keyring.add.bind(keyring);
  keyring.trust = () => new Promise(() => {});
  keyring.add = () => add(entryAt(a).certificate);
  await restore(b);
  await active(b);
  expect(entryAt(a).isRestored).toBe(true);
  await fixture.restart(a);
  await active(a);
  await sign(a, 'recovered');
});

it('does not accept the result of an earlier restore as its own', async () => {
  const { a, b, cluster, restore, destroy } = await setUp();
  await destroy();
  for (const node of [a, b]) await restore(node);
  for (const node of [a, b]) await active(node);
  const first = entryAt(a).key.sid;
  const share = await savedShare(a);
  await until(
    'b has all proofs',
    () => b.deps.keyring.proofs.get(entryAt(b).key.keyId)?.proofs.length === 2,
  );
  await restore(a);
  await until('a learns the first result', () => entryAt(a).key.sid === first);
  await cluster.kill(b);
  expect(await a.party.installShare([share])).toBe('repaired');
  await sleep(4_000);
  expect(entryAt(a).isRestored).toBe(true);
});

it('repairs the shares of a rejoining host, also of keys that the snapshot lacks', async () => {
  const { a, b, c, cluster, restore, refresh, snapshot } = await setUp();
  await refresh();
  await a.party.createKey({ name: 'later', suite: 'tdh2', threshold: 2, parties: 3 }, forever());
  await restore(c, snapshot, null);
  await until('both keys are known', () => c.party.keyCount === 2);
  await active(c);
  await cluster.kill(b);
  await sign(c, 'repaired');
});

it('believes no inventory of a protected key that a pass does not cover', async () => {
  const { a, b, recoveryKeys } = await setUp();
  await expect(review(a, [a, b])).rejects.toThrow(`${a.peerId} needs a pass`);
  await unlock(a, recoveryKeys);
  await expect(review(a, [a, b])).rejects.toThrow(`${b.peerId} needs a pass`);
  await unlock(b, recoveryKeys);
  expect(await review(a, [a, b])).toMatchObject({ state: 'needed' });
  lie(b, a, { isRetired: true });
  await expect(review(a, [a, b])).rejects.toThrow(`cannot authenticate ${b.peerId}`);
});
