/** Tests the persistent store of DKG refusals, which are signed promises never to attest a key. */
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { ClusterId, Epoch, KeyId } from '../../../src/base/brands.ts';
import type { KeyValue, Signer } from '../../../src/base/ports.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { RefusalStore } from '../../../src/mpc/sessions/refusals.ts';
import type { DkgProposal, SignedProposal } from '../../../src/mpc/types.ts';
import { memoryKeyValue, quietLogger, testRandom, testSigner } from '../../support/world.ts';

const clusterId = 'ab'.repeat(32) as ClusterId;
const random = testRandom('refusals');
const no = Uint8Array.of(9);
let ann: Signer;
let ben: Signer;
let rows: Map<string, Uint8Array>;

beforeAll(async () => {
  [ann, ben] = (await Promise.all(['ann', 'ben'].map(testSigner))) as [Signer, Signer];
});
beforeEach(() => {
  rows = new Map();
});

const open = (kv: KeyValue = memoryKeyValue(rows)) => RefusalStore.open(kv, quietLogger);

const common = (signer: Signer) => ({
  v: 1 as const,
  clusterId,
  proposer: signer.peerId,
  rosterEpoch: 0 as Epoch,
  ttlMs: 1_000,
  nonce: random.bytes(16),
  suite: 'ed25519' as const,
  threshold: 2,
  parties: [ann, ben].map(({ peerId }, i) => ({ peerId, index: i + 1, role })),
  requesters: [ann.peerId],
});
const role = 'persistent' as const;

const newKey = (signer: Signer) =>
  signProposal(
    { ...common(signer), kind: 'keygen', name: 'k', purpose: '', policy: 'auto' },
    signer,
  ) as SignedProposal<DkgProposal>;

const refreshOf = (keyId: KeyId, keyEpoch: number) =>
  signProposal(
    {
      ...common(ann),
      kind: 'reshare',
      keyId,
      keyEpoch,
      previous: new Uint8Array(32),
      dealers: [ann.peerId, ben.peerId],
      witnesses: [],
      removed: [],
    },
    ann,
  ) as SignedProposal<DkgProposal>;

describe('stored refusals', () => {
  it('are on disk before the call returns', async () => {
    const inner = memoryKeyValue(rows);
    const synced: unknown[] = [];
    const batch: KeyValue['batch'] = async (ops, options) => {
      synced.push(options?.sync);
      await inner.batch(ops, options);
    };
    const { sid, proposal, envelope } = newKey(ann);
    await (await open({ ...inner, batch })).put({ sid, proposal, envelope }, no);
    expect(synced).toEqual([true]);
    const again = await open();
    expect(again.has(sid)).toBe(true);
    expect(await again.get(sid)).toEqual(no);
    expect(again.has(newKey(ann).sid)).toBe(false);
  });

  it('from the first release, which have no info row, stay valid', async () => {
    const { sid } = newKey(ann);
    rows.set(`r/${sid}`, no);
    expect((await open()).has(sid)).toBe(true);
  });

  it('are limited per proposer, even across a restart', async () => {
    const refusals = await open();
    const writes = Array.from({ length: 2_100 }, () => refusals.put(newKey(ann), no));
    const ends = await Promise.allSettled(writes);
    expect(ends.filter(({ status }) => status === 'fulfilled')).toHaveLength(2_048);
    for (const { hasQuota, put } of [refusals, await open()].map((one) => ({
      hasQuota: one.hasQuota.bind(one),
      put: one.put.bind(one),
    }))) {
      expect([hasQuota(ann.peerId), hasQuota(ben.peerId)]).toEqual([false, true]);
      await expect(put(newKey(ann), no)).rejects.toMatchObject({ code: 'BUSY' });
    }
    await refusals.put(newKey(ben), no);
  });

  it('do not count against the quota if the write failed', async () => {
    const batch = () => Promise.reject(new Error('full'));
    const refusals = await open({ ...memoryKeyValue(rows), batch });
    const signed = newKey(ann);
    for (let i = 0; i < 2_100; i++) await expect(refusals.put(signed, no)).rejects.toThrow('full');
    expect(refusals.has(signed.sid)).toBe(false);
    expect(refusals.hasQuota(ann.peerId)).toBe(true);
  });

  it('are deleted only once the key has moved past their epoch', async () => {
    const refusals = await open();
    const [one, two] = ['01', '02'].map((byte) => byte.repeat(32) as KeyId) as [KeyId, KeyId];
    const kept = [newKey(ann), refreshOf(one, 4), refreshOf(two, 1)];
    const passed = refreshOf(one, 3);
    for (const signed of [...kept, passed]) await refusals.put(signed, no);
    await refusals.pruneSuperseded((keyId) => (keyId === one ? 4 : undefined));
    for (const here of [refusals, await open()]) {
      expect(kept.map(({ sid }) => here.has(sid))).toEqual([true, true, true]);
      expect(here.has(passed.sid)).toBe(false);
    }
    expect([...rows.keys()].filter((row) => row.includes(passed.sid))).toEqual([]);
  });
});
