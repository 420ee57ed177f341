/** Tests the delegate and temporary roles, whose shares exist only in memory. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { fromHex, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { keyFromJson } from '../../../src/mpc/keys/key-package.ts';
import { reveal } from '../../../src/threshold/secret.ts';
import { forever, TestCluster, takeShare, until } from './cluster.ts';

let cluster: TestCluster;
const DELEGATE_MS = 1_500;
beforeAll(async () => {
  cluster = await TestCluster.start(5, {
    roles: ['persistent', 'persistent', 'delegate', 'temporary', 'observer'],
    settings: { delegateTtl: DELEGATE_MS },
  });
});
afterAll(() => cluster.stop());

const make = (name: string, composition: Record<string, number>, ephemeral = false) =>
  cluster
    .node(0)
    .party.createKey({ name, suite: 'ed25519', threshold: 2, composition, ephemeral }, forever());
const status = (i: number, name: string) => cluster.node(i).party.key(name).status;
const known = (name: string, nodes: readonly number[]) =>
  until(`${name} known`, () =>
    nodes.every((i) => cluster.node(i).deps.keyring.byName(name).length > 0),
  );
const sign = (i: number, key: string, text: string, share?: string) =>
  cluster.node(i).party.sign(
    {
      key,
      message: utf8Bytes(text),
      fresh: false,
      timeoutMs: 3_000,
      ...(share === undefined ? {} : { share }),
    },
    forever(),
  );
const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'accepted',
    (error: { code?: string }) => error.code,
  );

describe('delegates', () => {
  it('hold a share in memory, export it once, and sign with it when it is supplied', async () => {
    const key = await make('shared', { persistent: 2, delegate: 1 });
    expect(key.parties.map(({ role }) => role).sort()).toEqual([
      'delegate',
      'persistent',
      'persistent',
    ]);
    await known('shared', [0, 1, 2]);
    await until('held', () => status(2, 'shared') === 'active');
    const delegate = cluster.node(2);
    const text = takeShare(delegate.party, 'shared');
    expect(() => takeShare(delegate.party, 'shared')).toThrow(
      expect.objectContaining({ code: 'NOT_FOUND' }),
    );
    expect(status(2, 'shared')).toBe('public');
    await cluster.kill(cluster.node(1));
    expect(await codeOf(sign(0, 'shared', 'one holder'))).not.toBe('accepted');
    const signed = await sign(2, 'shared', 'brought', text);
    expect(signed.signers).toContain(delegate.peerId);
    const signature = fromHex(signed.signature)!;
    expect(delegate.party.verify('shared', utf8Bytes('brought'), signature)).toBe(true);
    // The supplied share was valid for that one signature only.
    expect(await codeOf(sign(2, 'shared', 'not brought'))).not.toBe('accepted');
    await cluster.boot(cluster.node(1));
    // K3: the share must not appear on the delegate's disk or in its log or events.
    const secret = reveal(keyFromJson(text).signingShare);
    const disk = Buffer.concat([...delegate.disk.values()]);
    expect(disk.includes(Buffer.from(secret))).toBe(false);
    expect([...delegate.log, JSON.stringify(delegate.events)].join()).not.toContain(toHex(secret));
    expect([...delegate.disk.keys()].filter((k) => /^shares!(a|p)\//.test(k))).toEqual([]);
  });

  it('wipe the share when it expires', async () => {
    await make('timed', { persistent: 2, delegate: 1 });
    await until('held', () =>
      cluster
        .node(2)
        .party.keys()
        .some((k) => k.name === 'timed'),
    );
    await until('gone', () => status(2, 'timed') === 'public', DELEGATE_MS + 3_000);
    expect(() => takeShare(cluster.node(2).party, 'timed')).toThrow(
      expect.objectContaining({ code: 'NOT_FOUND' }),
    );
    expect(cluster.node(2).events.map(({ kind }) => kind)).toContain('key.share-expired');
  });

  it('keep the share unless the operator confirms that it was stored', async () => {
    await make('lent', { persistent: 2, delegate: 1 });
    await known('lent', [0, 1, 2]);
    await until('held', () => status(2, 'lent') === 'active');
    const { party, events } = cluster.node(2);
    const taken = () => events.filter(({ kind }) => kind === 'key.share-taken').length;
    const before = taken();
    const died = party.lendShare('lent');
    // A killed client may have written the whole file, so the share is unusable but can be exported
    // again.
    expect(status(2, 'lent')).toBe('public');
    const failed = party.lendShare('lent');
    expect(failed.text).toBe(died.text);
    const conflict = expect.objectContaining({ code: 'CONFLICT' });
    expect(() => party.settleShare('lent', died.receipt, true)).toThrow(conflict);
    party.settleShare('lent', failed.receipt, false);
    expect(status(2, 'lent')).toBe('active');
    expect(taken()).toBe(before);
    const written = party.lendShare('lent');
    party.settleShare('lent', written.receipt, true);
    expect(taken()).toBe(before + 1);
    expect(() => party.lendShare('lent')).toThrow(expect.objectContaining({ code: 'NOT_FOUND' }));
    expect(() => party.settleShare('lent', written.receipt, true)).toThrow(conflict);
  });

  it('reject a share from another node or key, or in another format', async () => {
    await make('other', { persistent: 2, delegate: 1 });
    await until('held', () =>
      cluster
        .node(2)
        .party.keys()
        .some((k) => k.name === 'other'),
    );
    await until('active', () => status(2, 'other') === 'active');
    const text = takeShare(cluster.node(2).party, 'other');
    expect(await codeOf(sign(0, 'other', 'x', text))).toBe('BAD_REQUEST');
    expect(await codeOf(sign(2, 'timed', 'x', text))).toBe('BAD_REQUEST');
    expect(await codeOf(sign(2, 'other', 'x', '{}'))).toBe('BAD_MESSAGE');
    expect(() => takeShare(cluster.node(0).party, 'other')).toThrow(
      expect.objectContaining({ code: 'REFUSED_BY_POLICY' }),
    );
  });

  it('K4: lose only their share on a restart', async () => {
    await make('restarted', { persistent: 2, delegate: 1 });
    await known('restarted', [0, 1, 2]);
    await cluster.kill(cluster.node(2));
    await cluster.boot(cluster.node(2));
    expect(status(2, 'restarted')).toBe('public');
    expect(cluster.node(2).party.unready()).toEqual([]);
    expect((await sign(0, 'restarted', 'still here')).signers).toHaveLength(2);
  });
});

describe('temporary parties', () => {
  it('sign until their process ends, and need --ephemeral if too few parties are persistent', async () => {
    expect(await codeOf(make('brief', { persistent: 1, temporary: 1 }))).toBe(
      'INVALID_COMPOSITION',
    );
    await make('brief', { persistent: 1, temporary: 1 }, true);
    const holder = cluster
      .node(0)
      .party.key('brief')
      .parties.find((p) => p.role === 'persistent');
    const at = cluster.nodes.findIndex(({ peerId }) => peerId === holder?.peerId);
    await known('brief', [at, 3]);
    await until('held', () => status(3, 'brief') === 'active');
    await expect(
      cluster.node(at).party.changeKey({ key: 'brief' }, forever()),
    ).rejects.toMatchObject({ hint: expect.stringMatching(/^create a new key/) });
    expect((await sign(at, 'brief', 'now')).signers).toHaveLength(2);
    expect(() => takeShare(cluster.node(3).party, 'brief')).toThrow(
      expect.objectContaining({ code: 'REFUSED_BY_POLICY' }),
    );
    await cluster.kill(cluster.node(3));
    await cluster.boot(cluster.node(3));
    expect(await codeOf(sign(at, 'brief', 'later'))).not.toBe('accepted');
  });

  it('are never replaced by another role, and a shortage fails before anything is sent', async () => {
    const before = cluster.node(1).party.sessions.list().length;
    expect(await codeOf(make('few', { persistent: 2, delegate: 2 }))).toBe('INSUFFICIENT_PARTIES');
    expect(await codeOf(make('few', { persistent: 3 }))).toBe('INSUFFICIENT_PERSISTENT_PARTIES');
    expect(cluster.node(1).party.sessions.list().length).toBe(before);
  });
});
