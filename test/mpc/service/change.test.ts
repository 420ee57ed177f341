/** Tests refresh, reshare, share repair and key retirement in an in-process cluster. */
import { afterEach, describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { pack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { deliverRetirement, signRetirement } from '../retirement-statement.ts';
import {
  type ClusterOptions,
  clusterId,
  forever,
  restoreDisk,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

let cluster: TestCluster;
const start = async (count: number, setup: ClusterOptions = {}): Promise<readonly TestNode[]> => {
  cluster = await TestCluster.start(count, setup);
  return cluster.nodes;
};
afterEach(() => cluster.stop());

const makeKey = (node: TestNode, threshold: number, participants: readonly TestNode[]) =>
  node.party.createKey(
    {
      name: 'release',
      suite: 'ed25519',
      threshold,
      participants: participants.map(({ peerId }) => peerId),
    },
    forever(),
  );
const change = (node: TestNode, keyRequest: object = {}) =>
  node.party.changeKey({ key: 'release', ...keyRequest }, forever());
const sign = (node: TestNode, text: string, more = {}) =>
  node.party.sign({ key: 'release', message: utf8Bytes(text), fresh: false, ...more }, forever());
const ids = (nodes: readonly TestNode[]) => nodes.map(({ peerId }) => peerId);
const shareStatus = (node: TestNode): string => {
  const { status, epoch } = node.party.key('release');
  return `${status} ${epoch}`;
};
const all = (nodes: readonly TestNode[], what: string) =>
  until(`${what}: ${nodes.map(shareStatus).join(', ')}`, () =>
    nodes.every((node) => shareStatus(node) === what),
  );
const onDisk = (node: TestNode, prefix: string): number =>
  [...node.disk.keys()].filter((key) => key.startsWith(`shares!${prefix}/`)).length;
const failure = async (work: Promise<unknown>): Promise<BzzzError> => {
  const error = await work.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (error instanceof BzzzError) return error;
  throw new Error(`no failure: ${error}`);
};

describe('a refresh', () => {
  it('waits briefly for a connecting holder and lists the missing ones', async () => {
    const nodes = await start(3);
    const [a, , c] = nodes as [TestNode, TestNode, TestNode];
    await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    cluster.net.cut(a.peerId, c.peerId);
    setTimeout(() => cluster.net.cut(a.peerId, c.peerId, false), 300);
    expect((await change(a)).epoch).toBe(1);
    cluster.net.cut(a.peerId, c.peerId);
    const { code, details } = await failure(change(a));
    expect([code, details]).toEqual([
      'INSUFFICIENT_PARTIES',
      { need: 3, have: 2, missing: [c.peerId] },
    ]);
  });

  it('reaches a node that the proposer could not reach', async () => {
    const nodes = await start(4);
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    await makeKey(a, 2, [a, b, c]);
    await until('all know it', () => nodes.every((node) => node.party.keys().length === 1));
    cluster.net.cut(a.peerId, d.peerId);
    await change(a);
    await until('the others have sent the certificate', () => shareStatus(d) === 'public 1');
  });

  it('K2: gives every holder a new share of the same key, which still signs', async () => {
    const nodes = await start(3);
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    const key = await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    const before = new Map(a.disk);
    const { signature } = await sign(b, 'before');
    const fresh = await change(b);
    expect(fresh).toMatchObject({ keyId: key.keyId, publicKey: key.publicKey, epoch: 1 });
    await all(nodes, 'active 1');
    expect(a.party.sessions.get(fresh.sessionId)).toMatchObject({ kind: 'reshare', refresh: true });
    for (const node of nodes) expect([onDisk(node, 'a'), onDisk(node, 'p')]).toEqual([1, 0]);
    const share = `shares!a/${key.keyId}`;
    expect(a.disk.get(share)).not.toEqual(before.get(share));
    expect((await sign(c, 'after')).publicKey).toBe(key.publicKey);
    // Earlier signatures stay valid.
    expect(await sign(c, 'before')).toMatchObject({ signature, cached: true });
    expect((await change(a)).epoch).toBe(2);
    await all(nodes, 'active 2');
    expect((await sign(a, 'again')).publicKey).toBe(key.publicKey);
    const { byAddress } = cluster.records;
    expect(byAddress.get(key.address)?.size).toBeGreaterThan(1);
  });

  it("S5: does not blame a peer whose certificate arrives after the next epoch's", async () => {
    const nodes = await start(3);
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    await change(a);
    await all(nodes, 'active 1');
    const { linkBytes: newest, key } = c.deps.keyring.get('release');
    await change(a);
    await all(nodes, 'active 2');
    await cluster.kill(c);
    await cluster.boot(c);
    const late = wire.message(key.sid, pack('certificate', newest));
    await b.deps.direct.request(c.peerId, TOPICS.message, late);
    expect(shareStatus(c)).toBe('active 2');
  });

  it('needs every holder and lists the missing ones', async () => {
    const nodes = await start(3);
    await makeKey(cluster.node(0), 2, nodes);
    await cluster.kill(cluster.node(2));
    const error = await failure(change(cluster.node(0)));
    expect(error.code).toBe('INSUFFICIENT_PARTIES');
    expect(error.details.missing).toEqual([cluster.node(2).peerId]);
  });

  it('refuses a second change of the same epoch while one is open', async () => {
    const nodes = await start(3);
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    // The refreshes refuse each other and retry, but they never produce two rival epochs.
    await Promise.all([change(a), change(b), change(c)]);
    await until('rest', () => nodes.every(({ party }) => party.runningSessions === 0), 20_000);
    const epoch = Math.max(...nodes.map(({ party }) => party.key('release').epoch));
    await all(nodes, `active ${epoch}`);
    const sids = new Set(nodes.map(({ party }) => party.key('release').sessionId));
    expect(sids.size).toBe(1);
    await sign(a, 'after');
  });
});

describe('a change that one host never finishes', () => {
  it('K4: does not block a reshare without that host', async () => {
    // The lowest peer ids are the dealers, so d is not one.
    const nodes = [...(await start(4))].sort((x, y) => (x.peerId < y.peerId ? -1 : 1));
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    // Drop d's statement and everything after it, then destroy d. It may have had the certificate,
    // built from the others' statements and its own.
    let silent = false;
    cluster.net.tamper = ({ from, to, topic }) => {
      silent ||= onDisk(d, 'p') > 0;
      const isChallenge = to === d.peerId && topic === 'mpc/receipts';
      return silent && (from === d.peerId || isChallenge) ? 'drop' : 'pass';
    };
    await failure(change(a, { timeoutMs: 6_000 }));
    await until('the others wait', () => [a, b, c].every((node) => onDisk(node, 'p') === 1));
    await cluster.kill(d);
    cluster.net.tamper = () => 'pass';
    await sign(b, 'the old epoch signs');
    const keyRequest = { participants: ids([a, b, c]), threshold: 2 };
    await until('the first has ended', () => a.party.runningSessions === 0);
    const { epoch } = await change(a, keyRequest);
    expect(epoch).toBe(1);
    await all([a, b, c], 'active 1');
    // The unfinished session has the same epoch, so its share is kept until the next epoch.
    for (const node of [a, b, c]) expect([onDisk(node, 'a'), onDisk(node, 'p')]).toEqual([1, 1]);
    expect(a.party.keysWithRivalShares()).toHaveLength(1);
    await sign(c, 'the new epoch signs');
    await change(a);
    await until('it is erased', () => [a, b, c].every((node) => onDisk(node, 'p') === 0));
  });
});

describe('a reshare', () => {
  it('moves a 2-of-3 key to five other holders, after which the old holders cannot sign', async () => {
    const nodes = await start(8);
    const old = nodes.slice(0, 3);
    const next = nodes.slice(3);
    const [a] = old as [TestNode];
    const key = await makeKey(a, 2, old);
    await sign(a, 'first');
    await until('all know it', () => nodes.every(({ party }) => party.keys().length === 1));
    const moved = await change(a, { threshold: 3, participants: ids(next) });
    expect(moved).toMatchObject({ keyId: key.keyId, publicKey: key.publicKey, threshold: 3 });
    await all(next, 'active 1');
    await all(old, 'public 1');
    // A departing holder may be left out of the session, even the one that asked for the reshare.
    const [d] = next as [TestNode];
    expect(d.party.sessions.get(moved.sessionId)).not.toHaveProperty('refresh');
    for (const node of old) expect([onDisk(node, 'a'), onDisk(node, 'p')]).toEqual([0, 0]);
    for (const node of old) await cluster.kill(node);
    const { publicKey, signers } = await sign(d, 'second');
    expect(publicKey).toBe(key.publicKey);
    expect(signers.every((peer) => ids(next).includes(peer as never))).toBe(true);
    // `keysHeldBy` lists only the keys that a host holds now.
    expect([a, d].map(({ peerId }) => d.party.keysHeldBy(peerId))).toEqual([[], ['release']]);
    // The old holders' result is still valid.
    expect((await sign(d, 'first')).cached).toBe(true);
  });

  it('leaves out a disconnected holder and records that in the certificate', async () => {
    const nodes = await start(4);
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    await makeKey(a, 2, [a, b, c]);
    await all([a, b, c], 'active 0');
    await cluster.kill(c);
    await change(a, { participants: ids([a, b, d]) });
    await all([a, b, d], 'active 1');
    // The holder returns with its old share, learns that it was removed, and wipes the share.
    await cluster.boot(c);
    await until('c has learned it', () => shareStatus(c) === 'public 1' && onDisk(c, 'a') === 0);
    expect((await failure(sign(c, 'mine'))).code).toBe('REFUSED_BY_POLICY');
    await sign(d, 'ours');
  });

  it('K2: erases the outdated shares on a holder that missed two changes', async () => {
    const nodes = await start(4);
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    await makeKey(a, 2, [a, b, c]);
    await all([a, b, c], 'active 0');
    // Once c has stored its new share, it receives nothing more, including the certificate.
    cluster.net.tamper = ({ from, to, topic }) => {
      const informs = to === c.peerId || (from === c.peerId && topic !== TOPICS.message);
      return informs && onDisk(c, 'p') > 0 ? 'drop' : 'pass';
    };
    await change(a);
    expect([shareStatus(c), onDisk(c, 'a'), onDisk(c, 'p')]).toEqual(['active 0', 1, 1]);
    for (const { peerId } of [a, b, d]) cluster.net.cut(peerId, c.peerId);
    await change(a, { participants: ids([a, b, d]) });
    cluster.net.tamper = ({ to, topic }) =>
      to === c.peerId && topic === TOPICS.message ? 'drop' : 'pass';
    for (const { peerId } of [a, b, d]) cluster.net.cut(peerId, c.peerId, false);
    await until('it has learned it', () => shareStatus(c) === 'public 2', 10_000);
    await until('nothing is left', () => onDisk(c, 'a') + onDisk(c, 'p') === 0, 5_000);
    await until('its session is over', () => c.party.runningSessions === 0, 5_000);
  });

  it('is refused without a majority of the holders', async () => {
    const nodes = await start(5);
    const [a, b] = nodes as [TestNode, TestNode];
    await makeKey(a, 2, nodes);
    for (const node of nodes.slice(2)) await cluster.kill(node);
    const error = await failure(change(a, { participants: ids([a, b]) }));
    expect(error).toMatchObject({ code: 'REFUSED_BY_POLICY', details: { rule: 'majority' } });
  });
});

describe('a restored backup', () => {
  it('K2: shows its share from an older epoch as stale and never signs with it', async () => {
    const nodes = await start(3);
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    const backup = new Map(c.disk);
    await change(a);
    await all(nodes, 'active 1');
    await cluster.kill(c);
    restoreDisk(c, backup);
    await cluster.kill(b);
    await cluster.boot(c);
    await until('stale', () => shareStatus(c) === 'stale 1');
    expect(c.events.some(({ kind }) => kind === 'key.stale')).toBe(true);
    const error = await failure(sign(a, 'with the old one', { timeoutMs: 1_500 }));
    // The holder refused, rather than being blamed for an invalid signature share.
    const { culprits = [] } = error.details as { culprits?: unknown[] };
    expect(culprits).toEqual([]);
  });
});

const lose = async (node: TestNode): Promise<void> => {
  await cluster.kill(node);
  for (const key of node.disk.keys()) if (key.startsWith('shares!a/')) node.disk.delete(key);
  await cluster.boot(node);
};

describe('a holder that lost its share', () => {
  it.each([0, 1, 2])('gets a new one when holder %i requests a refresh', async (lost) => {
    const nodes = await start(3);
    await makeKey(cluster.node(0), 2, nodes);
    await all(nodes, 'active 0');
    await lose(cluster.node(lost));
    await until('lost', () => shareStatus(cluster.node(lost)) === 'lost 0');
    await change(cluster.node(0));
    await all(nodes, 'active 1');
  });
});

describe('a repair', () => {
  const repair = (node: TestNode, lost: TestNode) =>
    node.party.repairKey({ key: 'release', peer: lost.peerId }, forever());

  it('restores a lost share, and its holder signs again', async () => {
    const nodes = await start(3);
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    const key = await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    await lose(c);
    await until('lost', () => shareStatus(c) === 'lost 0');
    expect(c.events.some(({ kind }) => kind === 'key.lost')).toBe(true);
    await repair(a, c);
    expect(shareStatus(c)).toBe('active 0');
    await cluster.kill(b);
    const { signers, publicKey } = await sign(a, 'with the new one');
    expect(publicKey).toBe(key.publicKey);
    expect([...signers].sort()).toEqual(ids([a, c]).sort());
    // The repaired share must be on disk, not only in memory.
    await cluster.kill(c);
    await cluster.boot(c);
    expect(shareStatus(c)).toBe('active 0');
  });

  it('picks another helper if the first one has died unnoticed', async () => {
    const nodes = await start(4);
    const [a, , , d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    const { parties } = await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    await lose(d);
    await until('lost', () => shareStatus(d) === 'lost 0');
    const peerId = parties
      .map((party) => party.peerId)
      .find((id) => id !== a.peerId && id !== d.peerId);
    let unheard = 0;
    cluster.net.tamper = ({ from, to }) => {
      if (from !== peerId && to !== peerId) return 'pass';
      unheard++;
      return 'drop';
    };
    await a.party.repairKey({ key: 'release', peer: d.peerId, timeoutMs: 6_000 }, forever());
    expect(shareStatus(d)).toBe('active 0');
    expect(unheard, 'it was asked').toBeGreaterThan(0);
  });

  it('restores a share that is lost on disk but still in memory', async () => {
    const nodes = await start(3);
    const [a, , c] = nodes as [TestNode, TestNode, TestNode];
    await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    await sign(c, 'opens the share');
    for (const key of c.disk.keys()) if (key.startsWith('shares!a/')) c.disk.delete(key);
    await repair(a, c);
    expect([shareStatus(c), onDisk(c, 'a')]).toEqual(['active 0', 1]);
  });

  it("replaces a stale share at its own holder's request", async () => {
    const nodes = await start(3);
    const [a, , c] = nodes as [TestNode, TestNode, TestNode];
    await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    const backup = new Map(c.disk);
    await change(a);
    await all(nodes, 'active 1');
    await cluster.kill(c);
    restoreDisk(c, backup);
    await cluster.boot(c);
    await until('stale', () => shareStatus(c) === 'stale 1');
    await repair(c, c);
    expect(shareStatus(c)).toBe('active 1');
    await cluster.kill(cluster.node(1));
    await sign(c, 'again');
  });

  it('is refused if no share is lost or there are too few helpers', async () => {
    const nodes = await start(3);
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    for (const node of [a, c]) {
      const { code, hint } = await failure(repair(node, c));
      expect([code, hint]).toEqual(['CONFLICT', expect.stringContaining('key refresh release')]);
    }
    await lose(c);
    await cluster.kill(b);
    expect((await failure(repair(a, c))).code).toBe('INSUFFICIENT_PARTIES');
    expect(shareStatus(c)).toBe('lost 0');
  });
});

describe('a retired key', () => {
  it('no longer signs on any holder, but its shares remain until they are wiped', async () => {
    const nodes = await start(3);
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    await makeKey(a, 2, nodes);
    await all(nodes, 'active 0');
    await sign(a, 'before');
    await cluster.kill(c);
    const { status } = await b.party.retireKey({ key: 'release' });
    expect(status).toBe('retired');
    await all([a, b], 'retired 0');
    await cluster.boot(c);
    await all(nodes, 'retired 0');
    expect(c.events.some(({ kind }) => kind === 'key.retired')).toBe(true);
    for (const node of nodes) {
      const error = await failure(sign(node, 'after'));
      expect(error).toMatchObject({ code: 'REFUSED_BY_POLICY', details: { rule: 'retired' } });
      expect((await failure(change(node))).code).toBe('REFUSED_BY_POLICY');
      // The host that ran the command no longer has an active share.
      expect(onDisk(node, 'a')).toBe(node === b ? 0 : 1);
    }
    await a.party.retireKey({ key: 'release', wipe: true });
    expect([onDisk(a, 'a'), onDisk(c, 'a')]).toEqual([0, 1]);
    // The retirement survives a restart, and the share is not reported as lost.
    await cluster.kill(a);
    await cluster.boot(a);
    expect(shareStatus(a)).toBe('retired 0');
    expect(a.events.some(({ kind }) => kind === 'key.lost')).toBe(false);
  });

  it('can be retired only by its requesters or its creator', async () => {
    const nodes = await start(4);
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    await makeKey(a, 2, [a, b, c]);
    await until('d knows it', () => d.party.keys().length === 1);
    expect((await failure(d.party.retireKey({ key: 'release' }))).code).toBe('REFUSED_BY_POLICY');
    await sign(a, 'still in use');
    // Every node must reject a forged statement.
    const entry = a.deps.keyring.get('release');
    const forged = signRetirement({ ...entry, creator: d.peerId }, 0, clusterId, d.signer);
    await deliverRetirement(d, a, forged);
    expect(a.party.key('release').changes).toBeUndefined();
    expect(a.log.join()).toContain('rejected keys received from another host');
    await sign(a, 'still in use');
  });
});
