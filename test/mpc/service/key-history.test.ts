/**
 * Tests in a cluster that fewer than t holders cannot roll back or fork a key's history of
 * configuration changes and reshares.
 */

import { afterEach, describe, expect, it } from 'vitest';
import { encode } from '../../../src/base/codec.ts';
import { openLink } from '../../../src/mpc/certificate/link.ts';
import { keyConfigOf, withKeyConfig } from '../../../src/mpc/key-config.ts';
import { markKeysRestored } from '../../../src/mpc/keys/key-rows.ts';
import { pack, signMessage } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { planChange } from '../../../src/mpc/protocols/dkg/plan-change.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import { manyCertificates } from '../../support/many-keys.ts';
import { testSettings } from '../../support/settings.ts';
import { memoryKeyValue, testRandom, testSigner } from '../../support/world.ts';
import { clusterId, forever, restoreDisk, type TestNode, until } from './cluster.ts';
import {
  consented,
  converged,
  entryAt,
  idsOf,
  KeyFixture,
  key,
  send,
  sign,
} from './key-fixture.ts';

let fixture: KeyFixture;
afterEach(() => fixture.cluster.stop());

const SHORT = { limits: { messageBytes: 8 } };
const TOO_LONG = 'longer than eight bytes';
const refused = { code: 'REFUSED_BY_POLICY' };
const refresh = ({ party }: TestNode, timeoutMs = 20_000) =>
  party.changeKey({ key, timeoutMs }, forever());
const pendingAt = ({ deps }: TestNode) => deps.keystore.pendingSessions();

async function tighten(): Promise<void> {
  await fixture.nodes[0].party.changeRules({ key, ...SHORT }, forever());
  await converged(fixture.cluster.nodes.filter(({ up }) => up));
}

describe('K6: agreed rules stay in force', () => {
  it("when a holder presents a reshare's link without the changes before it", async () => {
    fixture = await KeyFixture.start(5);
    const [a, b, faulty, d, messenger] = fixture.nodes;
    const first = entryAt(a).linkBytes;
    await tighten();
    const participants = idsOf([a, b, faulty, d]);
    const link = await fixture.withheldLink(faulty, () =>
      a.party.changeKey({ key, participants }, forever()),
    );
    for (const node of [a, b, d])
      await send(messenger, node, encode({ v: 2, links: [first, link] }));
    await fixture.restart(a, b, d);
    for (const node of [a, b, d]) expect(entryAt(node).key).toMatchObject(SHORT);
    await expect(sign(a, TOO_LONG)).rejects.toMatchObject(refused);
  });

  it('and the certificate stays small when a holder presents all refreshes but no change', async () => {
    fixture = await KeyFixture.start(4);
    const [a, b, faulty, messenger] = fixture.nodes;
    const links = [entryAt(a).linkBytes];
    await tighten();
    for (let epoch = 1; epoch <= 4; epoch++) {
      await refresh(faulty);
      await converged([a, b, faulty], epoch);
      links.push(entryAt(a).linkBytes);
    }
    links.push(await fixture.withheldLink(faulty, () => refresh(faulty)));
    for (const node of [a, b]) await send(messenger, node, encode({ v: 2, links }));
    for (const node of [a, b]) {
      expect(entryAt(node).key).toMatchObject({ ...SHORT, epoch: 5 });
      expect(entryAt(node).state.links).toHaveLength(2);
    }
    await sign(a, 'short');
  });

  it('when t of the original holders sign a different history', async () => {
    fixture = await KeyFixture.start(5, SHORT);
    const [a, x, y, d, e] = fixture.nodes;
    const first = entryAt(a);
    await a.party.changeKey({ key, threshold: 3, participants: idsOf(fixture.nodes) }, forever());
    await converged(fixture.nodes, 1);
    const { limits: _limits, ...loose } = keyConfigOf(entryAt(a).key);
    const detour = { ...keyConfigOf(first.key), limits: { perMinute: 77 } };
    const changes = [
      consented(first.key, 0, detour, [x, y]),
      consented(withKeyConfig(first.key, detour), 1, loose, [x, y]),
    ];
    const forged = encode({ v: 3, links: [first.linkBytes, entryAt(a).linkBytes], changes });
    for (const node of [a, d, e]) {
      await send(x, node, forged);
      expect(entryAt(node)).toMatchObject({ changeCount: 1, key: SHORT });
    }
  });
});

describe('a holder that withholds its statement', () => {
  it('K7: cannot leave the other holders with incompatible shares', async () => {
    fixture = await KeyFixture.start(4);
    const [a, b, faulty, messenger] = fixture.nodes;
    const links: Uint8Array[] = [];
    await fixture.cluster.kill(faulty);
    const backup = new Map(faulty.disk);
    for (let round = 0; round < 2; round++) {
      await fixture.cluster.boot(faulty);
      links.push(await fixture.withheldLink(faulty, () => refresh(faulty)));
      // Having forgotten the session, the faulty host refuses it, which frees the epoch.
      restoreDisk(faulty, backup);
      await fixture.cluster.boot(faulty);
      await until('the session has failed', () =>
        [a, b].every(({ party }) => party.runningSessions === 0),
      );
      await fixture.cluster.kill(faulty);
    }
    await Promise.all([send(messenger, a, links[0]!), send(messenger, b, links[1]!)]);
    expect(entryAt(a).key.sid).not.toBe(entryAt(b).key.sid);
    await converged([a, b], 1);
    await fixture.restart(a, b);
    await sign(a, 'after');

    // The share of the losing link stays until the next epoch. The faulty holder has not confirmed
    // the winning link, so the first share stays too, and no automatic refresh is due.
    expect(await Promise.all([a, b].map(pendingAt))).toMatchObject([{ length: 2 }, { length: 2 }]);
    expect(a.party.keysWithRivalShares()).toEqual([]);
    await a.party.changeKey({ key, participants: idsOf([a, b, messenger]) }, forever());
    await converged([a, b], 2);
    await fixture.restart(a, b);
    expect(await Promise.all([a, b].map(pendingAt))).toEqual([[], []]);
  });

  it('K7: cannot get refreshes to overtake the reshare that it is withholding', async () => {
    fixture = await KeyFixture.start(5);
    const [a, b, faulty, d, messenger] = fixture.nodes;
    const first = entryAt(a);
    await fixture.cluster.kill(faulty);
    const backup = new Map(faulty.disk);
    await fixture.cluster.boot(faulty);
    const participants = idsOf([a, b, faulty, d]);
    const link = await fixture.withheldLink(faulty, () =>
      a.party.changeKey({ key, participants }, forever()),
    );
    // The new holder goes offline, so the reshare is not retried; the faulty host refuses it.
    await fixture.cluster.kill(d);
    restoreDisk(faulty, backup);
    await fixture.cluster.boot(faulty);
    await until('the session has failed', () =>
      [a, b].every(({ party }) => party.runningSessions === 0),
    );
    await refresh(faulty);
    await converged([a, b, faulty], 1);
    await fixture.restart(a, b);
    await expect(refresh(faulty)).rejects.toThrow(/while a reshare is unfinished/);
    for (const { party } of [a, b, faulty]) {
      for (const { sessionId } of party.key(key).changes ?? []) {
        // It fails while the other holders' approvals still suffice, but is recorded.
        await party.sessions.deny(sessionId, '').catch(({ code }) => expect(code).toBe('CONFLICT'));
      }
    }
    await expect(tighten()).rejects.toMatchObject({ details: { waitingFor: [d.peerId] } });
    fixture.cluster.remove(d);
    await tighten();
    await expect(refresh(faulty)).rejects.toThrow(/while a reshare is unfinished/);

    const { threshold, parties, requesters } = openLink(link, clusterId).signed.proposal;
    const changes = [
      consented(entryAt(a).key, 1, { ...keyConfigOf(first.key), threshold, parties, requesters }, [
        a,
        b,
      ]),
    ];
    await fixture.cluster.kill(faulty);
    await send(messenger, a, encode({ v: 3, links: [first.linkBytes, link], changes }));
    await converged([a, b], 1);
    expect(entryAt(b)).toMatchObject({ changeCount: 2, reshareEpoch: null });
    await sign(a, 'with the shares of the reshare');
  });

  it('cannot block its own removal', async () => {
    fixture = await KeyFixture.start(4);
    const [a, b, faulty, d] = fixture.nodes;
    fixture.withhold(faulty);
    faulty.deps.keyring.addEpoch = () => new Promise(() => {});
    await expect(refresh(a, 1_500)).rejects.toMatchObject({ code: 'SESSION_EXPIRED' });
    await a.party.changeKey({ key, participants: idsOf([a, b, d]), timeoutMs: 120_000 }, forever());
    await converged([a, b, d], 1);
    const holders = entryAt(a).key.parties.map(({ peerId }) => peerId);
    expect(new Set(holders)).toEqual(new Set(idsOf([a, b, d])));
  });

  it('cannot make unfinished keys accumulate shares without bound', async () => {
    fixture = await KeyFixture.start(3);
    const [a, , faulty] = fixture.nodes;
    fixture.withhold(faulty);
    faulty.deps.keyring.add = () => new Promise(() => {});
    const create = (i: number) => {
      const request = {
        name: `k${i}`,
        suite: 'ed25519',
        threshold: 2,
        participants: idsOf([a, faulty]),
      };
      return faulty.party.createKey({ ...request, timeoutMs: 10_000 }, forever());
    };
    // These never return, because the faulty host never stores the key.
    for (let i = 0; i < 64; i++) void create(i);
    await until('all are attested', () => a.party.keyCount === 65);
    await until('all have timed out', () => a.party.runningSessions === 0);
    await expect(create(64)).rejects.toMatchObject({ code: 'BUSY' });
  });

  it('cannot block its removal by stalling the sessions of an honest proposer', async () => {
    fixture = await KeyFixture.start(3);
    const [a, b, faulty] = fixture.nodes;
    fixture.withhold(faulty);
    faulty.deps.keyring.add = () => new Promise(() => {});
    const create = (i: number) => {
      const participants = idsOf([a, b, faulty]);
      const request = { name: `k${i}`, suite: 'ed25519', threshold: 2, participants };
      return a.party.createKey({ ...request, timeoutMs: 20_000 }, forever());
    };
    await Promise.allSettled(Array.from({ length: 64 }, (_, i) => create(i)));
    await expect(create(64)).rejects.toMatchObject({ code: 'BUSY' });
    const others = { name: 'k64', suite: 'ed25519', threshold: 2, participants: idsOf([a, b]) };
    expect(await a.party.createKey(others, forever())).toMatchObject({ status: 'active' });
    await fixture.cluster.kill(faulty);
    await a.party.changeKey({ key, participants: idsOf([a, b]), timeoutMs: 120_000 }, forever());
    await converged([a, b], 1);
    expect(openLink(entryAt(a).linkBytes, clusterId).signed.proposal.proposer).toBe(a.peerId);
  });

  it('cannot make a host rerun a session that it attested and then evicted', async () => {
    fixture = await KeyFixture.start(3);
    const [a, , faulty] = fixture.nodes;
    const { signed, body } = planChange(
      { key, timeoutMs: 60_000 },
      entryAt(faulty),
      {},
      { settings: testSettings(), boot: 1 },
      faulty.deps,
    );
    // Only the pending share remains once the first run's records have been evicted.
    const share = { index: 1, signingShare: new Secret(new Uint8Array(32).fill(1)) };
    const attached = encode({ keyId: entryAt(a).key.keyId });
    await a.deps.keystore.putPending(signed.sid, { share, epoch: 1, attached }, () => true);
    const response = await faulty.deps.direct.request(a.peerId, TOPICS.propose, wire.propose(body));
    expect(wire.readProposeResponse(response)).toMatchObject({ code: 'CONFLICT' });
    await faulty.deps.direct.request(a.peerId, TOPICS.cancel, wire.cancel(signed.sid, 'no'));
    expect(await pendingAt(a)).toEqual([signed.sid]);
  });

  it('cannot have an attested share erased by making its host refuse afterwards', async () => {
    fixture = await KeyFixture.start(3);
    const [a, , faulty] = fixture.nodes;
    const { signed } = openLink(
      await fixture.withheldLink(faulty, () => refresh(faulty)),
      clusterId,
    );
    const payload = { v: 1, sid: signed.sid, reason: 'cancelled', complaint: null } as const;
    await a.deps.sessions.refusals.put(
      signed,
      signMessage(clusterId, a.signer, 'refusal', payload),
    );
    await fixture.restart(a);
    await until('the session has ended', () => a.party.runningSessions === 0);
    await fixture.restart(a);
    expect(await pendingAt(a)).toEqual([signed.sid]);
  });

  it('cannot crash a session with the certificate of another suite', async () => {
    fixture = await KeyFixture.start(3);
    const [a, , faulty] = fixture.nodes;
    const other = { name: 'other', suite: 'secp256k1', threshold: 2, parties: 3 };
    await faulty.party.createKey(other, forever());
    const packet = pack('certificate', faulty.deps.keyring.get('other').linkBytes);
    const { keystore } = faulty.deps;
    const putPending = keystore.putPending.bind(keystore);
    keystore.putPending = async (sid, ...rest) => {
      await faulty.deps.direct.request(a.peerId, TOPICS.message, wire.message(sid, packet));
      return putPending(sid, ...rest);
    };
    expect(await refresh(a)).toMatchObject({ epoch: 1 });
  });

  it('leaves no pending share behind after `key retire --wipe`', async () => {
    fixture = await KeyFixture.start(3);
    const [a, b, faulty] = fixture.nodes;
    await fixture.withheldLink(faulty, () => refresh(faulty));
    expect(await pendingAt(a)).toHaveLength(1);
    for (const { party } of [a, b]) await party.retireKey({ key, wipe: true });
    await fixture.restart(a, b);
    expect(await Promise.all([a, b].map(pendingAt))).toEqual([[], []]);
    expect(await a.deps.keystore.activeKeys()).toEqual([]);
  });
});

it("a member cannot take over a key's name with a fabricated key", async () => {
  fixture = await KeyFixture.start(4);
  const [a, , , faulty] = fixture.nodes;
  const ghosts = await Promise.all(['x', 'y', 'z'].map((name) => testSigner(`ghost ${name}`)));
  const [made] = manyCertificates(1, clusterId, ghosts, testRandom('ghosts'), {
    called: () => key,
  });
  await expect(send(faulty, a, made!.certificate)).rejects.toMatchObject({ code: 'NOT_A_MEMBER' });
  expect(a.party.keyCount).toBe(1);
});

describe('a host that was restored from a backup', () => {
  async function restored(): Promise<void> {
    fixture = await KeyFixture.start(3);
    const [, b, c] = fixture.nodes;
    await fixture.cluster.kill(c);
    await tighten();
    await fixture.cluster.kill(b);
    await markKeysRestored(memoryKeyValue(c.disk).sub('keys'));
    await fixture.cluster.boot(c);
  }

  it('neither signs nor consents until t other holders have responded', async () => {
    await restored();
    const [a, b, c] = fixture.nodes;
    await converged([a, c]);
    expect(c.party.key(key)).toMatchObject({ status: 'stopped', restored: true });
    await expect(sign(c, 'short')).rejects.toMatchObject(refused);
    await expect(c.party.retireKey({ key })).rejects.toMatchObject(refused);
    await fixture.cluster.boot(b);
    c.party.peerConnected(b.peerId);
    await until('it is confirmed', () => c.party.key(key).status === 'active');
    await fixture.cluster.kill(a);
    await sign(c, 'short');
  });

  it('asks again if a holder did not respond', async () => {
    await restored();
    const [, b, c] = fixture.nodes;
    const { net } = fixture.cluster;
    const isComparison = ({ topic }: { topic: string }) => topic === TOPICS.keyState;
    await converged([fixture.nodes[0], c]);
    net.tamper = (frame) => (isComparison(frame) ? 'drop' : 'pass');
    await fixture.cluster.boot(b);
    c.party.peerConnected(b.peerId);
    const lost = () => net.frames.filter((frame) => isComparison(frame) && frame.to === b.peerId);
    await until(
      'three comparisons have failed',
      () => lost().filter(({ from }) => from === c.peerId).length >= 3,
    );
    net.tamper = () => 'pass';
    await until('it is confirmed', () => c.party.key(key).status === 'active');
  });

  it('is not confirmed by holders with a different configuration', async () => {
    fixture = await KeyFixture.start(3);
    const [a, b, c] = fixture.nodes;
    await fixture.cluster.kill(c);
    const first = entryAt(c);
    await tighten();
    // Give it a longer history, so that the others appear to be merely behind.
    for (const [number, perMinute] of [50, 51].entries()) {
      const config = { ...keyConfigOf(first.key), limits: { perMinute } };
      await c.deps.keyring.addChange(
        first.key.keyId,
        consented(entryAt(c).key, number, config, [a, b]),
      );
    }
    await markKeysRestored(memoryKeyValue(c.disk).sub('keys'));
    await fixture.cluster.boot(c);
    await until('both have answered', () => c.party.key(key).conflicts?.length === 2);
    expect(c.party.key(key)).toMatchObject({ status: 'stopped', restored: true });
  });

  it('signs after `key start`', async () => {
    await restored();
    const [, , c] = fixture.nodes;
    expect(await c.party.startKey(key)).toMatchObject({ status: 'active' });
    await sign(c, 'short');
  });
});
