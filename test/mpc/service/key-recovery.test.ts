/** `key recover` with honest hosts: lost disks, old backups and unfinished sessions. */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { isDecryptionSuite, SUITES } from '../../../src/threshold/suite-names.ts';
import { forever, until } from './cluster.ts';
import { decrypt, encrypt, refusedBy, SECRET } from './decryption-fixture.ts';
import { consented, converged, entryAt, idsOf, key, send, sign } from './key-fixture.ts';
import { consent, recover, review, savedShare, shareCount, start } from './recovery-fixture.ts';

const DAY_MS = 86_400_000;
const unixTime = (): number => Math.floor(Date.now() / 1_000);

describe('backups from before a refresh', () => {
  it('restore the key, also for a host that has only a newer share', async () => {
    const { a, b, c, d, refresh, restore } = await start(4);
    const ciphertext = encrypt(a);
    await refresh();
    await restore(b, c);
    await converged([a, b, c], 1);
    const began = unixTime();
    expect(await review(a, [a, b, c])).toMatchObject({ epoch: 0, sources: idsOf([b, c]).sort() });
    expect(await consent(c, [c, b, a])).toMatchObject({ waitingFor: idsOf([a, b]) });
    expect(await consent(a, [a, b, c])).toMatchObject({ waitingFor: idsOf([b]) });
    expect(await consent(b, [b, a, c])).toMatchObject({ state: 'done' });
    expect([a, b, c].map(({ party }) => party.key(key).status)).toEqual(Array(3).fill('active'));
    expect(await decrypt(a, ciphertext)).toBe(SECRET);
    await converged([a, b, c, d], began);
    const { epoch } = entryAt(a).key;
    expect(epoch).toBeLessThanOrEqual(unixTime());
    await refresh();
    expect(entryAt(a).key.epoch).toBe(epoch + 1);
  });

  it('restore the key without the survivor, which follows days later', async () => {
    const { cluster, a, b, c, refresh, restore, advanceClocks } = await start();
    const ciphertext = encrypt(a);
    await refresh();
    await restore(b, c);
    await converged([a, b, c], 1);
    await cluster.kill(a);
    expect(await recover(b, c)).toEqual(['waiting', 'done']);
    advanceClocks(3 * DAY_MS);
    await cluster.boot(a);
    await converged([a, b, c], 2);
    expect([a, b].map((node) => entryAt(node).isPortable)).toEqual([true, true]);
    await b.party.changeKey({ key, threshold: 2, participants: idsOf([a, b, c]) }, forever());
    expect(await decrypt(b, ciphertext)).toBe(SECRET);
  });

  it("need the survivor's own backup if only one other host is restored", async () => {
    const { cluster, a, b, c, refresh, restore } = await start();
    const ciphertext = encrypt(a);
    const [own, foreign] = [await savedShare(a), await savedShare(c)];
    await refresh();
    await cluster.kill(c);
    await restore(b);
    await expect(consent(a, [a, b])).rejects.toMatchObject({
      code: 'INSUFFICIENT_PARTIES',
      reason: expect.stringContaining(`${a.peerId} has epoch 1, ${b.peerId} has epoch 0`),
    });
    await expect(consent(a, [a, b], { backups: [foreign] })).rejects.toThrow(/not this host's/);
    await consent(a, [a, b], { backups: [own] });
    await consent(b, [a, b]);
    expect(await decrypt(a, ciphertext)).toBe(SECRET);
    expect(a.party.kinds.dkg.timers).toBe(0);
  });

  it.each(SUITES)('keep the id and the public key of a %s key', async (suite) => {
    const { cluster, a, b, c, refresh, restore } = await start(3, { suite });
    const { keyId, publicKey } = a.party.key(key);
    await refresh();
    await restore(b, c);
    await cluster.kill(a);
    await recover(b, c);
    expect(b.party.key(key)).toMatchObject({ keyId, publicKey, status: 'active' });
    if (isDecryptionSuite(suite)) return;
    const { signature } = await sign(b, 'hello');
    expect(a.party.verify(key, utf8Bytes('hello'), Buffer.from(signature, 'hex'))).toBe(true);
    if (suite === 'ecdsa-secp256k1')
      expect(await b.party.exportKey(key, 'xpub')).toBe(await a.party.exportKey(key, 'xpub'));
  });
});

describe('a reshare to hosts that are gone', () => {
  it('is undone from the retained shares, although it completed late', async () => {
    const { fixture, cluster, a, b, c, d, e, advanceClocks } = await start(5);
    const ciphertext = encrypt(a);
    const move = { key, threshold: 2, participants: idsOf([a, d, e]) };
    await fixture.withheldLink(c, () => a.party.changeKey(move, forever()));
    for (const node of [d, e]) await cluster.kill(node);
    advanceClocks(7 * DAY_MS);
    await cluster.boot(c);
    await converged([a, b, c], 1);
    expect(b.party.key(key).status).toBe('public');
    await recover(a, b, c);
    expect(await decrypt(b, ciphertext)).toBe(SECRET);
    await b.party.changeKey({ key }, forever());
  });

  it('keeps its newer rules, and leaves its holders to `key trust`', async () => {
    const { cluster, a, b, c, d, e, restore } = await start(5);
    await a.party.changeKey({ key, threshold: 2, participants: idsOf([a, d, e]) }, forever());
    await converged([a, d, e], 1);
    await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
    await converged([a, d, e], 1);
    for (const node of [d, e]) await cluster.kill(node);
    await restore(b, c);
    await recover(b, c, a);
    const { configHash, key: recovered } = entryAt(b);
    expect(recovered.limits).toEqual({ perMinute: 77 });
    await cluster.boot(d);
    await until('d reports a conflict', () => d.party.key(key).conflicts !== undefined);
    await d.party.trustKey({ key, configHash });
    await converged([a, b, c, d], recovered.epoch);
  });
});

describe('the command', () => {
  it('recovers once if it runs simultaneously and repeatedly', async () => {
    const { a, b, c } = await start();
    const all = [a, b, c];
    const results = await Promise.all([...all, ...all].map((node) => consent(node, all)));
    expect(results.map(({ state }) => state)).toContain('done');
    expect(await recover(...all)).toEqual(['done', 'done', 'done']);
    expect(all.map((node) => entryAt(node).changeCount)).toEqual([1, 1, 1]);
  });

  it('uses a stopped share, and leaves the key stopped', async () => {
    const { a, b } = await start();
    await b.party.stopKey(key);
    await recover(a, b);
    expect(b.party.key(key).status).toBe('stopped');
    await b.party.startKey(key);
    expect(await decrypt(a, encrypt(a))).toBe(SECRET);
  });

  it('refuses a key that one participant knows to be retired', async () => {
    const { a, b, c, restore, advanceClocks } = await start();
    const { key: info } = entryAt(a);
    await a.party.retireKey({ key });
    await until('retired', () => a.deps.keyring.get(info.keyId).retirement !== undefined);
    advanceClocks(3 * DAY_MS);
    await restore(b, c);
    await expect(consent(b, [a, b, c])).rejects.toEqual(refusedBy('retired'));
  });

  it('rejects participants that cannot take part', async () => {
    const roles = ['persistent', 'persistent', 'persistent', 'observer'] as const;
    const { cluster, a, b, c, d } = await start(4, {}, { roles });
    await cluster.kill(c);
    await expect(consent(a, [a, a])).rejects.toThrow(/different participants/);
    await expect(consent(a, [b, c])).rejects.toThrow(/not one of the participants/);
    await expect(consent(a, [a, b, d])).rejects.toThrow(/role observer/);
    await expect(consent(a, [a, c])).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
  });

  it('works when the certificate is almost full', async () => {
    const { cluster, a, b, c } = await start(3, { suite: 'ed25519' });
    await cluster.kill(c);
    await cluster.kill(b);
    const allow = [{ form: 'raw', limits: Array(4).fill(['prefix', 'x'.repeat(230)]) }];
    while (entryAt(a).certificate.length < 121_500) {
      const { key: info, changeCount, certificate } = entryAt(a);
      const { allow: _, ...plain } = info;
      const config = certificate.length < 118_000 ? { ...plain, allow } : plain;
      await a.deps.keyring.addChange(info.keyId, consented(info, changeCount, config, [a, b]));
    }
    for (const node of [b, c]) await cluster.boot(node);
    expect(await recover(a, b)).toEqual(['waiting', 'done']);
    await sign(a, 'hello');
  });
});

describe('a consent', () => {
  it('covers only the reviewed plan', async () => {
    const { a, b, c } = await start();
    const { planHash } = await review(a, [a, b]);
    await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
    await expect(consent(a, [a, b], { planHash })).rejects.toThrow(/has changed since/);
    await consent(a, [a, b, c]);
    expect(await consent(b, [a, b])).toMatchObject({ waitingFor: [a.peerId] });
  });

  it.each(['restart', 'stop', 'hour'])('lapses after: %s', async (event) => {
    const { fixture, a, b } = await start();
    await consent(a, [a, b]);
    const { now } = a.clock;
    if (event === 'restart') await fixture.restart(a);
    else if (event === 'stop') await a.party.stopKey(key);
    else Object.assign(a.clock, { now: () => now() + 3_600_001 });
    expect(await consent(b, [a, b])).toMatchObject({ waitingFor: [a.peerId] });
  });

  it("lapses when the host's link changes, even if the plan stays the same", async () => {
    const { cluster, a, b, c, refresh, restore } = await start();
    await refresh();
    await cluster.kill(a);
    await restore(b, c);
    const { planHash } = await review(b, [b, c]);
    await consent(b, [b, c]);
    await send(c, b, entryAt(a).certificate);
    expect(await consent(c, [b, c], { planHash })).toMatchObject({ waitingFor: [b.peerId] });
    expect(shareCount(b)).toBe(1);
  });
});
