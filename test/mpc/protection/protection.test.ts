/** The recovery list and the pass of one host, across restarts. */
import { expect, it, onTestFinished } from 'vitest';
import { toHex } from '../../../src/base/bytes.ts';
import { issuePass, PASS_MS } from '../../../src/mpc/protection/pass.ts';
import { reveal } from '../../../src/threshold/secret.ts';
import { isWiped } from '../../support/secret.ts';
import { clusterId, until } from '../service/cluster.ts';
import { entryAt, KeyFixture } from '../service/key-fixture.ts';
import { protect, unlock } from '../service/protect.ts';

async function start() {
  const fixture = await KeyFixture.start(4);
  onTestFinished(() => fixture.cluster.stop());
  const [a, b, c, d] = fixture.nodes;
  const keys = await protect([a], [a, b, c]);
  const issue = (nowMs = Date.now(), by = a) =>
    issuePass(keys.get(by.peerId)!, { clusterId, host: a.peerId, nowMs }, a.deps.random);
  return { a, b, d, keys, issue, restart: () => fixture.restart(a), key: entryAt(a).key };
}

it('keeps a key protected when a holder is unlisted, until the list is emptied', async () => {
  const { a, b, key, restart } = await start();
  await protect([a], [a, b]);
  await restart();
  expect(a.party.protection.isProtected(key)).toBe(true);
  await protect([a], []);
  await protect([a], [a, b]);
  expect(a.party.protection.isProtected(key)).toBe(false);
  await restart();
  expect(a.party.protection.isProtected(key)).toBe(false);
});

it('keeps a key protected when a certificate moves it to an unlisted host', async () => {
  const { a, d, key, restart } = await start();
  const moved = { ...key, parties: [a, d] };
  expect(a.party.protection.isProtected(moved)).toBe(false);
  await a.party.protection.keepProtected(key, moved);
  await restart();
  expect(a.party.protection.isProtected(moved)).toBe(true);
});

it('does not start unprotected if the list is corrupt', async () => {
  const { a, restart } = await start();
  a.disk.set('recovery!list', Uint8Array.of(0xff));
  await expect(restart()).rejects.toMatchObject({ code: 'STORE_CORRUPT' });
});

it("refuses another host's recovery key, and wipes the secret", async () => {
  const { a, b, issue } = await start();
  const { pass, oneTimeSecret } = issue(Date.now(), b);
  await expect(a.party.protection.unlock(pass, oneTimeSecret)).rejects.toThrow('cannot unlock');
  expect(isWiped(oneTimeSecret)).toBe(true);
});

it('forgets a pass on a restart, and when its recovery key is unlisted', async () => {
  const { a, b, keys, restart } = await start();
  for (const event of [restart, () => protect([a], [b])]) {
    await unlock(a, keys);
    expect(a.party.protection.unlockedUntilMs).toBeDefined();
    await event();
    expect(a.party.protection.unlockedUntilMs).toBeUndefined();
  }
});

it.each([0, 1])(
  'stores a pass encrypted, and deletes it when it expires (%i ms after startup)',
  async (leftMs) => {
    const { a, issue, restart } = await start();
    const { pass, oneTimeSecret, expiresMs } = issue(Date.now() - PASS_MS / 2);
    const secret = toHex(reveal(oneTimeSecret));
    await a.party.protection.unlock(pass, oneTimeSecret, { persist: true });
    await restart();
    expect(a.party.protection.unlockedUntilMs).toBe(expiresMs);
    expect(toHex(a.disk.get('pass!pass')!)).not.toContain(secret);
    a.clock.wallMs = () => expiresMs - leftMs;
    await restart();
    await until('the pass is deleted', () => !a.disk.has('pass!pass'));
    expect(a.party.protection.proveWithPass(pass)).toBeUndefined();
  },
);
