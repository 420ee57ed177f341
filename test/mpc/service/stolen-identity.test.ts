/** An identity key alone obtains no share of a protected key, while its owners still can. */
import { ed25519 } from '@noble/curves/ed25519.js';
import { describe, expect, it } from 'vitest';
import { toHex } from '../../../src/base/bytes.ts';
import { currentLink } from '../../../src/mpc/certificate/history.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { reveal } from '../../../src/threshold/secret.ts';
import { testRandom } from '../../support/world.ts';
import { forever, restoreDisk, type TestCluster, type TestNode, until } from './cluster.ts';
import { converged, entryAt, idsOf, key, sign } from './key-fixture.ts';
import { protect, unlock } from './protect.ts';
import { recover, savedShare, start } from './recovery-fixture.ts';
import { exposedIn, takeTraffic } from './traffic.ts';

const SIGNING = { suite: 'ed25519' };
const WARNING = 'warn a participant failed to authenticate';

const repair = (by: TestNode, lost: TestNode) =>
  by.party.repairKey({ key, peer: lost.peerId }, forever());
const reshare = (by: TestNode, to: readonly TestNode[]) =>
  by.party.changeKey({ key, participants: idsOf(to) }, forever());
const needsPass = ({ peerId }: TestNode): string =>
  `${peerId} needs a pass; run \`sudo bzzz recovery unlock -i -\` on that host`;

async function loseShare(node: TestNode): Promise<void> {
  await node.deps.keystore.dropActive(entryAt(node).key.keyId);
  await node.party.redundancy.check();
}

/** Runs `attack` on a host with the victim's identity key and an empty disk, while the victim is off. */
async function impersonate<T>(cluster: TestCluster, victim: TestNode, attack: () => Promise<T>) {
  const { keyId, sid } = entryAt(victim).key;
  await cluster.kill(victim);
  const disk = new Map(victim.disk);
  victim.disk.clear();
  await cluster.boot(victim);
  await until(
    'the thief has the certificate',
    () => victim.deps.keyring.byId(keyId)?.key.sid === sid,
  );
  const result = await attack();
  await cluster.kill(victim);
  restoreDisk(victim, disk);
  await cluster.boot(victim);
  return result;
}

describe('a thief with identity keys', () => {
  it('computes the private key from two repairs, if there are no recovery keys', async () => {
    const { cluster, byIndex, refresh, a } = await start(3, SIGNING);
    await refresh();
    const { Fn, BASE } = ed25519.Point;
    const steal = (victim: TestNode) =>
      impersonate(cluster, victim, async () => {
        await repair(victim, victim);
        return Fn.fromBytes(reveal((await savedShare(victim)).share.signingShare));
      });
    const secret = Fn.create(2n * (await steal(byIndex[0])) - (await steal(byIndex[1])));
    expect(BASE.multiply(secret).toHex()).toBe(toHex(entryAt(a).key.groupKey));
    const traffic = takeTraffic(cluster);
    expect(new Set(exposedIn(traffic)).size).toBe(5);
    expect(traffic.filter((kind) => /hello|data/.test(kind))).toEqual([]);
  });

  it.each(['repair', 'refresh'])('obtains no share of a protected key from a %s', async (how) => {
    const { cluster, refresh, a, b, c } = await start(3, SIGNING);
    await protect([a, b, c]);
    await refresh();
    for (const victim of [a, b]) {
      await impersonate(cluster, victim, async () => {
        takeTraffic(cluster);
        const helpers = [a, b, c].filter((node) => node !== victim);
        for (const { log } of helpers) log.length = 0;
        const attempt = how === 'repair' ? repair(victim, victim) : refresh(victim);
        await expect(attempt).rejects.toThrow(needsPass(victim));
        await until('the helpers warn', () =>
          helpers.every(({ log }) => log.some((line) => line.startsWith(WARNING))),
        );
        const traffic = takeTraffic(cluster, undefined, victim);
        expect(exposedIn(traffic)).toEqual([]);
        expect(traffic).not.toContain('data');
        expect(await victim.deps.keystore.activeKeys()).toEqual([]);
      });
    }
    await refresh();
    await sign(a, 'still works');
  });

  it('cannot use a recovery key of its own, or that of another host', async () => {
    const { cluster, a, b, c } = await start(3, SIGNING);
    const keys = await protect([a, b, c]);
    await impersonate(cluster, a, async () => {
      for (const own of [RecoveryKey.generate(testRandom('thief')), keys.get(b.peerId)!]) {
        await a.party.setRecoveryList([{ ...own, peerId: a.peerId }]);
        await unlock(a, new Map([[a.peerId, own]]));
        await expect(repair(a, a)).rejects.toThrow('by the listed recovery key');
      }
    });
  });
});

describe('the owners of a protected key', () => {
  it.each(['ed25519', 'secp256k1-tr', 'ecdsa-p256', 'x25519'])(
    'refresh it without a pass, and repair it with one: %s',
    async (suite) => {
      const { cluster, refresh, a, b, c, d } = await start(4, { suite });
      const keys = await protect([a, b, c, d]);
      takeTraffic(cluster);
      await refresh(d);
      await loseShare(c);
      await expect(repair(a, c)).rejects.toThrow(needsPass(c));
      await expect(refresh(d)).rejects.toThrow(needsPass(c));
      await unlock(c, keys);
      await repair(a, c);
      expect(c.party.key(key).status).toBe('active');
      expect(exposedIn(takeTraffic(cluster))).toEqual([]);
    },
  );

  it.each([1, 2])('keep working while only %i of the holders have the list', async (count) => {
    const { cluster, refresh, a, b, c } = await start(3, SIGNING);
    const keys = await protect([a, b].slice(0, count), [a, b, c]);
    takeTraffic(cluster);
    for (const by of [a, c])
      await converged([a, b, c], (await by.party.changeKey({ key }, forever())).epoch);
    await loseShare(a);
    await unlock(a, keys);
    await repair(c, a);
    await sign(a, 'halfway');
    expect(exposedIn(takeTraffic(cluster, a))).toEqual([]);
    await protect([a, b, c]);
    await refresh();
  });

  it('list and unlock a new holder before anyone is asked for consent', async () => {
    const { cluster, a, b, c, d } = await start(4, SIGNING);
    await protect([a, b, c]);
    await expect(reshare(a, [a, b, d])).rejects.toThrow(`${d.peerId} is not on the recovery list`);
    // The departing holder's line is already gone, which must not end the protection.
    const keys = await protect([a, b, c, d], [a, b, d]);
    await expect(reshare(a, [a, b, d])).rejects.toThrow(needsPass(d));
    expect(a.events.filter(({ kind }) => kind === 'key.change')).toEqual([]);
    await unlock(d, keys);
    takeTraffic(cluster);
    await reshare(a, [a, b, d]);
    await converged([a, b, d], 1);
    await sign(d, 'moved');
    expect(exposedIn(takeTraffic(cluster))).toEqual([]);
  });

  it('cannot consent to a holder that only the proposer has listed', async () => {
    const { a, b, c, d } = await start(4, SIGNING, { consents: () => false });
    await protect([b, c], [a, b, c]);
    await protect([a], [a, b, c, d]);
    const config = keyConfigOf(entryAt(a).key);
    const parties = [...config.parties, { index: 4, peerId: d.peerId, role: d.role }];
    const id = await a.party.kinds.dkg.context.changes.propose(entryAt(a), { ...config, parties });
    await until('b is asked', () => b.party.pendingApprovals === 1);
    await expect(b.party.sessions.approve(id)).rejects.toThrow('is not on the recovery list');
  });

  it('need a pass for a holder without a share only if it stays', async () => {
    const { a, b, c, d } = await start(4, SIGNING);
    await unlock(d, await protect([a, b, c, d]));
    await loseShare(c);
    await a.party.redundancy.check();
    await expect(reshare(a, [a, b, c, d])).rejects.toThrow(needsPass(c));
    await reshare(a, [a, b, d]);
    expect(currentLink(entryAt(a).state).signed.proposal).toMatchObject({ witnesses: [c.peerId] });
  });

  it('recover it with passes, even if they have current shares', async () => {
    const { cluster, a, b, c } = await start(3, SIGNING);
    const keys = await protect([a, b, c]);
    await cluster.kill(c);
    await unlock(a, keys);
    await expect(recover(a, b)).rejects.toThrow(needsPass(b));
    await unlock(b, keys);
    takeTraffic(cluster);
    expect(await recover(a, b)).toEqual(['waiting', 'done']);
    const traffic = takeTraffic(cluster);
    expect(traffic.filter((kind) => kind.startsWith('hello'))).toEqual([
      'hello pass',
      'hello pass',
    ]);
    expect(exposedIn(traffic)).toEqual([]);
  });
});
