/**
 * Tests holders that cannot sign at first. They must either join the request later or refuse in
 * time.
 */
import { afterEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import { type ClusterOptions, forever, keyEverywhere, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

/**
 * Starts a cluster without preprocessing, so coordinators contact all holders before picking
 * signers.
 */
async function start(threshold: number, parties: number, setup: ClusterOptions = {}) {
  cluster = await TestCluster.start(parties, setup);
  const key = { name: 'release', suite: 'ed25519', threshold, parties };
  await cluster.node(0).party.createKey(key, forever());
  await keyEverywhere(cluster);
  cluster.net.tamper = ({ topic }) => (topic === TOPICS.nonces ? 'drop' : 'pass');
}

const sign = () => {
  const request = { key: 'release', message: utf8Bytes('late'), fresh: false, timeoutMs: 5_000 };
  return cluster.node(0).party.sign(request, forever());
};

/** Returns a policy program that refuses everything on one node. */
const refuses = (who: string) => (name: string) => async () =>
  name === who ? { ok: false as const, reason: 'not today' } : { ok: true as const };

/** Drops the first proposal. The holder requests it when later messages arrive. */
function loseProposal(): void {
  let isLost = false;
  cluster.net.tamper = ({ topic }) => {
    if (topic === TOPICS.nonces) return 'drop';
    const isFirst = topic === TOPICS.propose && !isLost;
    isLost ||= isFirst;
    return isFirst ? 'drop' : 'pass';
  };
}

it('S3: a briefly full disk does not cost the request a signer', async () => {
  let isFull = false;
  const wrap = (inner: KeyValue): KeyValue => ({
    ...inner,
    put: async (key, value, options) => {
      if (isFull && key.startsWith('s/')) throw new BzzzError('DISK_FAILED', 'no space left');
      await inner.put(key, value, options);
    },
    sub: (name) => wrap(inner.sub(name)),
  });
  await start(2, 2, { kv: (name, inner) => (name === 'node1' ? wrap(inner) : inner) });
  loseProposal();
  isFull = true;
  const signing = sign();
  const { log, peerId } = cluster.node(1);
  await until('it cannot join', () =>
    log.some((line) => line.includes('failed to join session: no space')),
  );
  isFull = false;
  expect((await signing).signers).toContain(peerId);
});

it('S4: a coordinator learns of a refusal even if the response to its proposal was lost', async () => {
  const policyFor = refuses('node1');
  await start(2, 2, { judge: policyFor });
  loseProposal();
  await expect(sign()).rejects.toMatchObject({ message: 'not enough holders can sign (1 of 2)' });
});

it('S3: a holder whose share is repaired signs its own earlier request', async () => {
  const policyFor = refuses('node2');
  await start(2, 3, { judge: policyFor });
  const [victim, helper] = [cluster.node(0), cluster.node(1)];
  await cluster.kill(victim);
  for (const row of [...victim.disk.keys()]) if (row.includes('shares!a/')) victim.disk.delete(row);
  await cluster.boot(victim);
  const signing = sign();
  await until('the helper takes part', () => helper.party.runningSessions === 1);
  await victim.party.repairKey({ key: 'release', peer: victim.peerId }, forever());
  expect((await signing).signers).toEqual([victim.peerId, helper.peerId].sort());
});

it('S3: a requester learns of a newer epoch from a holder that refused it earlier', async () => {
  await start(2, 3);
  const late = cluster.node(0);
  const epoch = () => late.party.key('release').epoch;
  const hasShare = () => [...late.disk.keys()].some((key) => key.startsWith('shares!p/'));
  // The late host receives nothing about the new shares unless it asks.
  cluster.net.tamper = ({ from, to, topic }) => {
    const isCheck = from === late.peerId && topic === 'mpc/receipts';
    return isCheck || (to === late.peerId && hasShare()) ? 'drop' : 'pass';
  };
  // Skip the wait for confirmation, during which the late host would inquire.
  cluster.node(1).party.redundancy.confirm = async () => [];
  await cluster.node(1).party.changeKey({ key: 'release' }, forever());
  expect([epoch(), hasShare()]).toEqual([0, true]);
  const lost = new Set<unknown>();
  cluster.net.tamper = ({ from, to, topic }) => {
    if (topic === TOPICS.nonces || topic === 'mpc/receipts') return 'drop';
    if (epoch() === 0 && (to === undefined || (to === late.peerId && topic === TOPICS.message))) {
      return 'drop';
    }
    const isFirst = topic === TOPICS.propose && from === late.peerId && !lost.has(to);
    if (isFirst) lost.add(to);
    return isFirst ? 'drop' : 'pass';
  };
  expect((await sign()).signers).toHaveLength(2);
  expect(epoch()).toBe(1);
});
