/** Forks of a key's configuration, and the operator's remedies: resolve, trust and forget. */
import { afterEach, describe, expect, it } from 'vitest';
import { encode } from '../../../src/base/codec.ts';
import { sentenceOf } from '../../../src/base/warning.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import type { KeyConfig } from '../../../src/mpc/types.ts';
import { forever, type TestNode, until } from './cluster.ts';
import { consented, converged, entryAt, idsOf, KeyFixture, key, sign } from './key-fixture.ts';

let fixture: KeyFixture;
afterEach(() => fixture.cluster.stop());

const rate = (perMinute: number): Partial<KeyConfig> => ({ limits: { perMinute } });
const conflictsAt = ({ party }: TestNode) => party.key(key).conflicts ?? [];
const resolve = ({ party }: TestNode, { peerId }: TestNode) =>
  party.resolveKey({ key, with: peerId });

/** Applies changes on one host only, as in a partition. null retires the key. */
async function applyAt(node: TestNode, ...changes: readonly (Partial<KeyConfig> | null)[]) {
  for (const rules of changes) {
    const entry = entryAt(node);
    const config = rules && { ...keyConfigOf(entry.key), ...rules };
    const agreed = consented(entry.key, entry.changeCount, config, fixture.nodes.slice(0, 2));
    await node.deps.keyring.addChange(entry.key.keyId, agreed);
  }
}

/** Host a applies `own`, and hosts b and c apply `others`. */
async function fork(
  own: readonly (Partial<KeyConfig> | null)[],
  others: readonly Partial<KeyConfig>[],
) {
  fixture = await KeyFixture.start(3, {}, { consents: () => false });
  const [a, b, c] = fixture.nodes;
  await Promise.all([applyAt(a, ...own), applyAt(b, ...others), applyAt(c, ...others)]);
  await until(
    'the conflict is known',
    () => conflictsAt(a).length === 2 && conflictsAt(b).length === 1,
  );
  return fixture.nodes;
}

describe('two rival changes', () => {
  it('are reported once, and each host keeps its own branch and signs but does not deal', async () => {
    const [a, b, c] = await fork([rate(50)], [rate(60)]);
    expect(conflictsAt(b)).toMatchObject([
      { peerId: a.peerId, configHash: entryAt(a).configHash, configNumber: 1, terms: rate(50) },
    ]);
    expect(a.party.historyWarnings().map(sentenceOf)).toEqual([
      expect.stringContaining('holders have conflicting configurations'),
    ]);
    await sign(a, 'during the fork');
    await expect(b.party.changeKey({ key }, forever())).rejects.toThrow(
      /a different configuration|request was canceled/,
    );
    expect([a, b, c].map((node) => entryAt(node).key.epoch)).toEqual([0, 0, 0]);
    expect(a.events.filter(({ kind }) => kind === 'key.conflict')).toHaveLength(1);
    expect(entryAt(a).key).toMatchObject(rate(50));
  });

  it.each([
    ['of equal length', [rate(50)], [rate(60)]],
    ['where the losing one is longer', [rate(50), rate(51), rate(52)], [rate(60)]],
    ['where the winning one is longer', [rate(50)], [rate(58), rate(59), rate(60)]],
  ])('are resolved by a threshold of operators: branches %s', async (_case, own, others) => {
    const [a, b, c] = await fork(own, others);
    const { state, waitingFor } = await resolve(a, b);
    expect([state, new Set(waitingFor)]).toEqual(['waiting', new Set(idsOf([b, c]))]);
    expect(entryAt(a).key).toMatchObject(own.at(-1)!);
    expect(await resolve(c, b)).toMatchObject({ state: 'done', key: rate(60) });
    await converged([a, b, c]);
    await until('no conflict is left', () =>
      [a, b, c].every((node) => conflictsAt(node).length === 0),
    );
    await fixture.restart(a);
    expect((await a.party.changeKey({ key }, forever())).epoch).toBe(1);
    await sign(a, 'afterwards');
  });

  it('can be resolved only towards the retirement if one of them retires the key', async () => {
    const [a, b, c] = await fork([null], [rate(60)]);
    for (const node of [a, b])
      await expect(resolve(node, b)).rejects.toMatchObject({ code: 'CONFLICT' });
    await resolve(a, a);
    expect((await resolve(b, a)).state).toBe('done');
    await until('it is retired', () =>
      [b, c].every(({ party }) => party.key(key).status === 'retired'),
    );
  });

  it('are no longer reported for a host that was corrected while offline', async () => {
    const [a, b] = await fork([rate(50)], [rate(60)]);
    await fixture.cluster.kill(a);
    await a.deps.keyring.trust(entryAt(b).state);
    await fixture.cluster.boot(a);
    b.party.peerConnected(a.peerId);
    await until('the conflict is gone', () => conflictsAt(b).length === 0);
  });

  it('prevent a repair from giving a share to the host on the other branch', async () => {
    const [a, b] = await fork([rate(50)], [rate(60)]);
    await a.deps.keystore.dropActive(entryAt(a).key.keyId);
    const repair = b.party.repairKey({ key, peer: a.peerId }, forever());
    await expect(repair).rejects.toThrow(/a different configuration/);
    expect(await a.deps.keystore.activeKeys()).toEqual([]);
  });

  it('cannot overflow the certificate of the chosen branch', async () => {
    const [a, b, c] = await fork([50, 51, 52, 53, 54].map(rate), [rate(60)]);
    for (const node of [a, b, c])
      await expect(resolve(node, b)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(entryAt(b).changeCount).toBe(1);
  });

  it('get no consent for a configuration that this host could still reach', async () => {
    const [a, b] = await fork([rate(50), rate(51)], [rate(60)]);
    // Only b's padding changes are signed. Adding a's consent must not move a to the target.
    await resolve(b, b);
    await resolve(a, b);
    expect(entryAt(b).changeCount).toBe(3);
    expect(entryAt(a).key).toMatchObject(rate(51));
    expect((await resolve(b, b)).state).toBe('done');
  });

  it('are resolved only towards the configuration that the operator saw', async () => {
    const [a, b] = await fork([rate(50)], [rate(60)]);
    const request = { key, with: b.peerId, configHash: 'ab'.repeat(32) };
    await expect(a.party.resolveKey(request)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect((await resolve(b, b)).state).toBe('waiting');
  });
});

it('a new member on a forged branch reports the conflict, and `key trust` rescues it', async () => {
  fixture = await KeyFixture.start(5, { limits: { messageBytes: 8 } });
  const [x, y, c, d, newcomer] = fixture.nodes;
  const first = entryAt(c);
  await fixture.cluster.kill(newcomer);
  await c.party.changeKey({ key, threshold: 3, participants: idsOf([x, y, c, d]) }, forever());
  await converged([x, y, c, d], 1);

  // Two of the three original holders show the newcomer a forged history with the same holders.
  const { limits: _limits, ...loose } = keyConfigOf(entryAt(c).key);
  const changes = [consented(first.key, 0, loose, [x, y])];
  const forged = encode({ v: 3, links: [first.linkBytes, entryAt(c).linkBytes], changes });
  fixture.cluster.net.tamper = ({ from, to }) =>
    [from, to].includes(newcomer.peerId) ? 'drop' : 'pass';
  await fixture.cluster.boot(newcomer);
  await newcomer.deps.keyring.add(forged);
  await fixture.cluster.kill(newcomer);
  fixture.cluster.net.tamper = () => 'pass';
  await fixture.cluster.boot(newcomer);
  await until('it sees the conflict', () => conflictsAt(newcomer).length > 0);
  expect(entryAt(newcomer).key.limits).toBeUndefined();

  const unknown = { key, configHash: 'ab'.repeat(32) };
  await expect(newcomer.party.trustKey(unknown)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  const trusted = await newcomer.party.trustKey({ key, configHash: entryAt(c).configHash });
  expect(trusted).toMatchObject({ limits: { messageBytes: 8 } });
  expect(trusted.conflicts).toBeUndefined();
  await c.party.changeKey({ key, participants: idsOf(fixture.nodes) }, forever());
  await converged(fixture.nodes, 2);
});

describe('key forget', () => {
  it('deletes and blocks a key that this host does not hold, and can be undone', async () => {
    fixture = await KeyFixture.start(4);
    const [a, , , d] = fixture.nodes;
    const { keyId } = entryAt(a).key;
    await expect(a.party.forgetKeys({ key })).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
    expect(await d.party.forgetKeys({ key })).toEqual({ forgotten: [keyId], kept: [] });
    await fixture.restart(d);
    await until('it was offered again', () =>
      d.log.some((line) => line.includes('was removed from this host')),
    );
    expect(d.party.keyCount).toBe(0);
    await d.party.forgetKeys({ key: keyId, undo: true });
    await until('it is back', () => {
      d.party.peerConnected(a.peerId);
      return d.party.keyCount === 1;
    });
  });

  it('deletes a key that the other holders will not retire, once the share is wiped', async () => {
    fixture = await KeyFixture.start(3, {}, { consents: () => false });
    const [a] = fixture.nodes;
    await a.party.retireKey({ key, wipe: true });
    expect((await a.party.forgetKeys({ key })).forgotten).toHaveLength(1);
    expect(a.party.sessions.waiting()).toEqual([]);
  });

  it('by creator keeps the keys that this host holds', async () => {
    fixture = await KeyFixture.start(4);
    const [a, b, , d] = fixture.nodes;
    const request = { name: 'held', suite: 'ed25519', threshold: 2, participants: idsOf([b, d]) };
    const held = await a.party.createKey(request, forever());
    await until('d has both', () => d.deps.keyring.size === 2);
    expect(await d.party.forgetKeys({ creator: a.peerId })).toEqual({
      forgotten: [entryAt(a).key.keyId],
      kept: [held.keyId],
    });
    await expect(d.party.forgetKeys({})).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  });
});
