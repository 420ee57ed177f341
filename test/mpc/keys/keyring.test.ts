/**
 * Tests the keyring: lookup, storage, migration, consent expiry and the admission of unknown keys.
 */
import { describe, expect, it } from 'vitest';
import type { ClusterId, KeyId, PeerId } from '../../../src/base/brands.ts';
import { encode } from '../../../src/base/codec.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import type { KeyValue, Signer } from '../../../src/base/ports.ts';
import { createChange, signConsent } from '../../../src/mpc/certificate/consents.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { KeyAdmission, type Membership } from '../../../src/mpc/keys/key-admission.ts';
import { markKeysRestored, putEntry } from '../../../src/mpc/keys/key-rows.ts';
import { type KeyEntry, Keyring } from '../../../src/mpc/keys/keyring.ts';
import type { DkgProposal, KeyConfig } from '../../../src/mpc/types.ts';
import type { Member, Role } from '../../../src/roster/types.ts';
import { migrate } from '../../../src/storage/migrations/migrate.ts';
import { amendCertificate } from '../../support/certificates.ts';
import { dealKey, manyCertificates } from '../../support/many-keys.ts';
import { memoryKeyValue, quietLogger, testRandom, testSigner } from '../../support/world.ts';
import { signRetirement } from '../retirement-statement.ts';

const clusterId = 'c1'.repeat(32) as ClusterId;
const [a, b, c, observer, outsider] = (await Promise.all(
  ['a', 'b', 'c', 'observer', 'outsider'].map((name) => testSigner(name)),
)) as [Signer, Signer, Signer, Signer, Signer];
const random = testRandom('key ring');
const outcome = dealKey(3, random).outcome;
const DAY_MS = 86_400_000;

const roles = new Map<PeerId, Role>([
  ...[a, b, c].map(({ peerId }) => [peerId, 'persistent'] as const),
  [observer.peerId, 'observer'],
]);
const roster: Membership = {
  members: new Map([...roles].map(([peerId, role]) => [peerId, { peerId, role } as Member])),
  statusOf: (peer) => (roles.has(peer) ? 'member' : 'stranger'),
};

function certificate(name: string, holders = [a, b, c]): Uint8Array {
  const [made] = manyCertificates(1, clusterId, holders, random, { outcome, called: () => name });
  return made!.certificate;
}

const open = (
  kv: KeyValue,
  { self = c, view = roster, wallMs = (): number => 1_000 } = {},
  local?: KeyValue,
) =>
  Keyring.open({
    kv,
    ...(local === undefined ? {} : { local }),
    self: self.peerId,
    clusterId,
    roster: () => view,
    wallMs,
    log: quietLogger,
  });

/** Builds a key's next change, with consents from a and b at time 1,000. */
function agreed({ key, changeCount }: KeyEntry, rules: Partial<KeyConfig>) {
  const { id, body } = createChange(key, changeCount, { ...keyConfigOf(key), ...rules });
  return { body, consents: [a, b].map((by) => signConsent(id, 1_000, clusterId, by).envelope) };
}

/** The row in which data formats 1 to 5 store a key's certificate. */
const rowOf = (bytes: Uint8Array, retirement: Uint8Array | null = null) =>
  encode({ v: 1, certificate: bytes, createdAtMs: null, sinceMs: 5, retirement });

const damage = (rows: Map<string, Uint8Array>, row: string) =>
  rows.set(
    row,
    rows.get(row)!.map((byte, i) => (i === 99 ? ~byte : byte)),
  );

/** Changes the last signature. */
function forged(bytes: Uint8Array): Uint8Array {
  const copy = bytes.slice();
  copy[copy.length - 40]! ^= 1;
  return copy;
}

describe('the keyring', () => {
  it('finds a key by id, name and session, including after a restart', async () => {
    const kv = memoryKeyValue();
    const ring = await open(kv);
    const bytes = certificate('release');
    const { entry, added } = await ring.add(bytes, { createdAtMs: 1_000 });
    expect(added).toBe(true);
    expect((await ring.add(bytes)).added).toBe(false);
    for (const one of [ring, await open(kv)]) {
      expect(one.get('release')).toEqual(entry);
      expect(one.get(entry.key.keyId)).toEqual(entry);
      expect(one.bySession(entry.key.sid)).toEqual(entry);
    }
    expect(() => ring.get('other')).toThrow(expect.objectContaining({ code: 'NOT_FOUND' }));
    expect(ring.list()).toBe(ring.list());
  });

  it('records the creation time of its own key even if a peer sent the certificate first', async () => {
    const kv = memoryKeyValue();
    const ring = await open(kv);
    const bytes = certificate('release');
    expect((await ring.add(bytes)).entry.createdAtMs).toBeNull();
    await ring.add(bytes, { createdAtMs: 5_000 });
    await ring.add(bytes, { createdAtMs: 6_000 });
    expect((await open(kv)).get('release').createdAtMs).toBe(5_000);
  });

  it('adds a certificate only if it is valid and was stored, and notifies listeners once', async () => {
    const inner = memoryKeyValue();
    let isFull = false;
    const ring = await open({
      ...inner,
      batch: async (...args) => {
        if (isFull) throw new BzzzError('DISK_FAILED', 'full');
        await inner.batch(...args);
      },
    });
    const heard: string[] = [];
    const stop = ring.onChange(({ key }) => heard.push(key.name));
    await expect(ring.add(Buffer.from('forged'))).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
    const first = certificate('a');
    await Promise.all([ring.add(first), ring.add(first)]);
    isFull = true;
    await expect(ring.add(certificate('b'))).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(ring.byName('b')).toEqual([]);
    stop();
    isFull = false;
    await ring.add(certificate('c'));
    expect(heard).toEqual(['a']);
    expect(ring.list().map(({ key }) => key.name)).toEqual(['a', 'c']);
  });

  it('skips a key whose row is corrupt, and has its rules confirmed once a peer has sent it', async () => {
    const map = new Map<string, Uint8Array>();
    const ring = await open(memoryKeyValue(map));
    const { entry } = await ring.add(certificate('a'));
    await ring.add(certificate('b'));
    expect(map.size).toBe(2);
    damage(map, `h/${entry.key.keyId}`);
    const restarted = await open(memoryKeyValue(map));
    expect(restarted.list().map(({ key }) => key.name)).toEqual(['b']);
    await restarted.add(entry.certificate, { from: a.peerId });
    expect((await open(memoryKeyValue(map))).get('a').isRestored).toBe(true);
  });
});

describe('the migration of key rows', () => {
  /** A host that has stored the key `release`, and has been restarted. */
  async function host() {
    const rows = new Map<string, Uint8Array>();
    const root = memoryKeyValue(rows);
    const keys = root.sub('keys');
    const start = () => open(keys, {}, root.sub('node'));
    const bytes = certificate('release');
    const { entry } = await (await start()).add(bytes, { createdAtMs: 7 });
    const upgrade = async () => {
      await migrate(root, { from: 1 });
      return start();
    };
    const prefixes = () => Array.fromAsync(keys.entries(), ([row]) => row.slice(0, 2));
    return { rows, keys, bytes, entry, keyId: entry.key.keyId, upgrade, prefixes };
  }

  it('deletes the copy of a key, and keeps its state', async () => {
    const { keys, bytes, entry, keyId, upgrade, prefixes } = await host();
    await keys.put(`c/${keyId}`, rowOf(bytes));
    expect((await upgrade()).get(keyId)).toEqual(entry);
    expect(await prefixes()).toEqual(['h/']);
  });

  it('makes a certificate the state of its key, and otherwise treats it as untrusted evidence', async () => {
    const { keys, bytes, entry, keyId, upgrade, prefixes } = await host();
    const limits = { perMinute: 3 };
    const strict = amendCertificate(bytes, agreed(entry, { limits }), clusterId);
    await keys.del(`h/${keyId}`);
    await keys.put(`d/${keyId}`, rowOf(strict));
    const migrated = (await upgrade()).get(keyId);
    expect(migrated).toMatchObject({ key: { limits }, sinceMs: 5, isRestored: false });

    // After a downgrade, the earlier release lost the change.
    await keys.put(`c/${keyId}`, rowOf(bytes));
    expect((await upgrade()).get(keyId)).toEqual(migrated);

    // Or it applied a further change, whose consents must be valid.
    const change = agreed(migrated, { limits: { perMinute: 7 } });
    const amended = (consents: Uint8Array[]) =>
      rowOf(amendCertificate(strict, { ...change, consents }, clusterId));
    await keys.put(`d/${keyId}`, amended(change.consents.map(forged)));
    expect((await upgrade()).get(keyId)).toEqual(migrated);
    await keys.put(`d/${keyId}`, amended(change.consents));
    expect((await upgrade()).get(keyId).key.limits).toEqual({ perMinute: 7 });
    expect(await prefixes()).toEqual(['h/']);
  });

  it('rebuilds a corrupt state from its copy, and has its rules confirmed', async () => {
    const { rows, keys, bytes, entry, keyId, upgrade } = await host();
    await keys.put(`c/${keyId}`, rowOf(bytes));
    damage(rows, `keys!h/${keyId}`);
    expect((await upgrade()).get(keyId)).toMatchObject({ key: entry.key, isRestored: true });
  });

  it('keeps an invalid certificate on disk, and treats its key as corrupt', async () => {
    const { keys, bytes, keyId, upgrade, prefixes } = await host();
    await keys.del(`h/${keyId}`);
    await keys.put(`c/${keyId}`, rowOf(forged(bytes)));
    const ring = await upgrade();
    expect([ring.size, await prefixes()]).toEqual([0, ['c/', 'h/']]);
    expect((await ring.add(bytes)).entry.isRestored).toBe(true);
  });

  it("does not adopt another cluster's key", async () => {
    const { keys, upgrade } = await host();
    const other = 'c2'.repeat(32) as ClusterId;
    const [made] = manyCertificates(1, other, [a, b, c], random, { outcome });
    await keys.put(`c/${made!.keyId}`, rowOf(made!.certificate));
    expect((await upgrade()).list().map(({ key }) => key.name)).toEqual(['release']);
  });

  it('keeps a key retired that a statement retired, and ignores a forged statement', async () => {
    const { keys, bytes, entry, keyId, upgrade } = await host();
    await keys.put(`c/${keyId}`, rowOf(bytes, signRetirement(entry, 9, clusterId, outsider)));
    expect((await upgrade()).get(keyId)).toEqual(entry);
    await keys.put(`c/${keyId}`, rowOf(bytes, signRetirement(entry, 9, clusterId, a)));
    expect((await upgrade()).get(keyId).retirement).toMatchObject({ by: a.peerId, timeMs: 9 });
  });

  it('keeps the mark on rules that need a review, until the key is confirmed', async () => {
    const { keys, entry, keyId, upgrade, prefixes } = await host();
    await keys.batch(putEntry({ ...entry, isRestored: true }));
    await keys.put(`r/${keyId}`, new Uint8Array(1));
    const ring = await upgrade();
    expect([ring.get(keyId).needsReview, await prefixes()]).toEqual([true, ['h/']]);
    await ring.confirm(keyId, ring.get(keyId));
    expect((await upgrade()).get(keyId)).toEqual(entry);
  });
});

describe('stored rows', () => {
  it('are marked as restored on a holder after a restore, until they are confirmed', async () => {
    for (const [self, isMarked] of [
      [c, true],
      [observer, false],
    ] as const) {
      const kv = memoryKeyValue();
      const { keyId } = (await (await open(kv, { self })).add(certificate('a'))).entry.key;
      await markKeysRestored(kv);
      await open(kv, { self });
      const ring = await open(kv, { self });
      expect(ring.get(keyId).isRestored).toBe(isMarked);
      expect(await ring.confirm(keyId, { ...ring.get(keyId), isRestored: false })).toBe(!isMarked);
      await ring.confirm(keyId, ring.get(keyId));
      expect((await open(kv, { self })).get(keyId).isRestored).toBe(false);
    }
  });
});

describe('startup', () => {
  /** A host that has stored two keys and has been restarted. */
  async function host() {
    const rows = new Map<string, Uint8Array>();
    const local = memoryKeyValue();
    const start = (own = local) => open(memoryKeyValue(rows), {}, own);
    const ring = await start();
    const { entry } = await ring.add(certificate('a'));
    await ring.add(certificate('b'));
    const names = async (own = local) => (await start(own)).list().map(({ key }) => key.name);
    const { keyId } = entry.key;
    /** Stores key `a` with an invalid signature and a valid checksum, which only verifying finds. */
    const forge = () =>
      memoryKeyValue(rows).batch(putEntry({ ...entry, certificate: forged(entry.certificate) }));
    return { rows, start, names, entry, keyId, forge };
  }

  it('reads its own rows without verifying their signatures again', async () => {
    const { start, names, entry, forge } = await host();
    expect((await start()).get('a')).toEqual(entry);
    await forge();
    expect(await names()).toEqual(['a', 'b']);
  });

  it('notices a damaged row by its checksum', async () => {
    const { rows, names, entry, keyId } = await host();
    const row = Buffer.from(rows.get(`h/${keyId}`)!);
    row.set(forged(entry.certificate), row.indexOf(entry.certificate));
    rows.set(`h/${keyId}`, new Uint8Array(row));
    expect(await names()).toEqual(['b']);
  });

  it('verifies restored rows, and keeps doing so while a rejected one remains', async () => {
    const { rows, names, forge } = await host();
    await forge();
    await markKeysRestored(memoryKeyValue(rows));
    expect([await names(), await names()]).toEqual([['b'], ['b']]);
  });

  it('verifies rows that were copied into a new database', async () => {
    const { names, forge } = await host();
    await forge();
    const empty = memoryKeyValue();
    expect([await names(empty), await names(empty)]).toEqual([['b'], ['b']]);
  });

  it("verifies a peer's certificate afterwards", async () => {
    const ring = await (await host()).start();
    await expect(ring.add(forged(certificate('c')))).rejects.toThrow('invalid message signature');
  });
});

describe('a change whose consents have expired', () => {
  const later = { wallMs: () => 3 * DAY_MS };

  async function changed() {
    const bytes = certificate('release');
    const ring = await open(memoryKeyValue(), later);
    const { entry } = await ring.add(bytes);
    return {
      ring,
      newer: amendCertificate(bytes, agreed(entry, { policy: 'approve' }), clusterId),
    };
  }

  it('takes effect only after a threshold of holders have sent it', async () => {
    const { ring, newer } = await changed();
    for (const { peerId } of [a, a, observer]) await ring.add(newer, { from: peerId });
    expect(ring.get('release').key.policy).toBe('auto');
    await ring.add(newer, { from: b.peerId });
    expect(ring.get('release').key.policy).toBe('approve');
  });

  it('is not activated by a later change whose consents have also expired', async () => {
    const { ring, newer } = await changed();
    const { entry } = await (await open(memoryKeyValue())).add(newer);
    await ring.add(amendCertificate(newer, agreed(entry, {}), clusterId), { from: a.peerId });
    expect(ring.get('release').changeCount).toBe(0);
  });

  it('is accepted by a new member only if too few holders remain to confirm it', async () => {
    const { newer } = await changed();
    const policyAt = async (self: Signer, removed: readonly Signer[]) => {
      const members = new Map(roster.members);
      for (const { peerId } of removed) members.delete(peerId);
      const view: Membership = {
        members,
        statusOf: (peer) => (members.has(peer) ? 'member' : 'removed'),
      };
      const ring = await open(memoryKeyValue(), { ...later, self, view });
      return (await ring.add(newer, { from: a.peerId })).entry.key.policy;
    };
    expect(await policyAt(observer, [b])).toBe('auto');
    expect(await policyAt(observer, [a, b])).toBe('approve');
    expect(await policyAt(c, [a, b])).toBe('auto');
  });
});

describe('an unknown key', () => {
  it.each([
    ['its creator is not a member', [outsider, a, b]],
    ['a holder is not a member', [a, b, outsider]],
    ['a holder is an observer', [a, b, observer]],
  ])('is rejected if %s', async (_why, holders) => {
    const ring = await open(memoryKeyValue());
    await expect(ring.add(certificate('x', holders))).rejects.toMatchObject({
      code: 'NOT_A_MEMBER',
    });
    expect(ring.size).toBe(0);
  });

  it('is rejected if its proposal has already produced another key', async () => {
    const ring = await open(memoryKeyValue());
    const [first, second] = [outcome, dealKey(3, random).outcome].map((dealt) => {
      const made = { outcome: dealt, called: () => 'x' };
      return [...manyCertificates(1, clusterId, [a, b, c], testRandom('one proposal'), made)][0]!;
    });
    await ring.add(first!.certificate);
    await expect(ring.add(second!.certificate)).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('does not take the name of an existing key, including after a restart', async () => {
    let nowMs = 0;
    const kv = memoryKeyValue();
    const ring = await open(kv, { wallMs: () => nowMs });
    const first = (await ring.add(certificate('release'))).entry.key.keyId;
    nowMs += 600_000;
    const second = (await ring.add(certificate('release'))).entry.key.keyId;
    for (const one of [ring, await open(kv)]) {
      expect(one.get('release').key.keyId).toBe(first);
      expect(one.get(second).isShadowed).toBe(true);
    }
  });

  it('makes the name ambiguous if two keys arrive together, until one is forgotten', async () => {
    const kv = memoryKeyValue();
    const ring = await open(kv);
    const unwanted = certificate('twin');
    const one = (await ring.add(unwanted)).entry.key.keyId;
    const two = (await ring.add(certificate('twin'))).entry.key.keyId;
    expect(() => ring.get('twin')).toThrow(
      expect.objectContaining({ code: 'CONFLICT', details: { keyIds: [one, two].sort() } }),
    );
    await ring.forget([one], one);
    const again = await open(kv);
    await expect(again.add(unwanted)).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
    expect(again.get('twin').key.keyId).toBe(two);
    await again.unblock(one);
    expect((await again.add(unwanted)).added).toBe(true);
  });

  it("counts against its creator's quota of half the free capacity", () => {
    const admission = new KeyAdmission(() => roster, new Set());
    const fill = ({ peerId }: Signer): number => {
      let count = 0;
      for (; admission.hasCapacity(peerId); count++) admission.charge(peerId, 1);
      return count;
    };
    expect([fill(a), fill(b)]).toEqual([LIMITS.keys, LIMITS.keys / 2]);
    const check =
      ({ peerId: proposer }: Signer) =>
      () =>
        admission.check('aa' as KeyId, { proposer, parties: [] } as unknown as DkgProposal, false);
    expect(check(a)).toThrow(expect.objectContaining({ code: 'TOO_LARGE' }));
    expect(check(c)).not.toThrow();
  });
});
