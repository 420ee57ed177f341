/** Tests the management of ECDSA and decryption keys, and what their holders refuse. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { createChange } from '../../../src/mpc/certificate/consents.ts';
import { CHANGE_TOPIC, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { openProposal } from '../../../src/mpc/proposal.ts';
import { encodeNonceRequest } from '../../../src/mpc/protocols/sign/nonces/batch.ts';
import { signPlan } from '../../../src/mpc/runtime/plan.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { KeygenProposal } from '../../../src/mpc/types.ts';
import { DECRYPTION_SUITES, ECDSA_SUITES } from '../../../src/threshold/suite-names.ts';
import { SUITE_TABLE, suiteOf } from '../../../src/threshold/suites/index.ts';
import type { Suite } from '../../../src/threshold/types.ts';
import { clusterId, forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

const NOT_SUPPORTED = { code: 'NOT_SUPPORTED' };
const ids = (...indices: number[]): PeerId[] => indices.map((i) => cluster.node(i).peerId);
const keyOn = (i: number) => cluster.node(i).party.key('main');

async function create(suite: string, more: object = {}) {
  const request = { name: 'main', suite, threshold: 2, participants: ids(0, 1, 2), ...more };
  const key = await cluster.node(0).party.createKey(request, forever());
  await keyEverywhere(cluster);
  return key;
}

const reached = (nodes: number[], epoch: number, status = 'active'): Promise<void> =>
  until(`epoch ${epoch}`, () =>
    nodes.every((i) => keyOn(i).epoch === epoch && keyOn(i).status === status),
  );

/** The proposal that created the key, with another name and these changes. */
function proposalLike(node: TestNode, changes: Partial<KeygenProposal>): KeygenProposal {
  const { proposal } = node.deps.sessions.get(node.deps.keyring.get('main').key.sid)!.signed;
  return { ...(proposal as KeygenProposal), name: 'other', ...changes };
}

describe.each([...ECDSA_SUITES, ...DECRYPTION_SUITES])('%s', (suite) => {
  it('keeps its public key through refresh, reshare, repair and a rule change, and retires', async () => {
    cluster = await TestCluster.start(4);
    const { party } = cluster.node(0);
    const { publicKey, limits } = await create(suite);
    expect(limits).toEqual(suite.startsWith('ecdsa') ? {} : { perMinute: 600 });
    await party.changeKey({ key: 'main' }, forever());
    await reached([0, 1, 2], 1);
    await party.changeKey({ key: 'main', threshold: 2, participants: ids(0, 1, 3) }, forever());
    await reached([0, 1, 3], 2);

    const victim = cluster.node(3);
    await cluster.kill(victim);
    for (const row of victim.disk.keys()) if (row.includes('shares!a/')) victim.disk.delete(row);
    await cluster.boot(victim);
    expect(keyOn(3).status).toBe('lost');
    await party.repairKey({ key: 'main', peer: victim.peerId }, forever());
    await reached([3], 2);
    const { key } = victim.deps.keyring.get('main');
    const { share } = (await victim.deps.keystore.share(key.keyId))!;
    expect(suiteOf(suite).verifyingShareOf(share)).toEqual(key.verifyingShares[share.index - 1]);

    const changed = await party.changeRules({ key: 'main', limits: { perMinute: 7 } }, forever());
    expect(changed).toMatchObject({ publicKey, limits: { perMinute: 7 } });
    const reset = await party.changeRules({ key: 'main', limits: { perMinute: null } }, forever());
    expect(reset.limits).toEqual(limits);
    await party.retireKey({ key: 'main' });
    await reached([0, 1, 3], 2, 'retired');
  });

  it('gives out no nonce and no share, and cannot be imported (rule 2)', async () => {
    cluster = await TestCluster.start(3);
    await create(suite);
    const [own, holder] = [cluster.node(0), cluster.node(1)];
    const { keyId, groupKey, verifyingShares, parties } = own.deps.keyring.get('main').key;
    const request = encodeNonceRequest({ keyId, epoch: 0, driverBoot: 1, count: 1 });
    await expect(
      own.deps.direct.request(holder.peerId, TOPICS.nonces, request),
    ).rejects.toMatchObject(NOT_SUPPORTED);
    await expect(own.party.exportShare('main')).rejects.toMatchObject(NOT_SUPPORTED);
    const imported = proposalLike(own, { imported: { groupKey, verifyingShares } });
    expect(() =>
      openProposal(signPlan(imported, parties, own.deps).signed.envelope, clusterId),
    ).toThrow('only FROST keys can be imported');
  });
});

describe('a decryption key', () => {
  it('does not sign, even for a requester that treats it as a FROST key', async () => {
    const disguised = { ...suiteOf('ed25519'), name: 'x25519' } as unknown as Suite;
    const suites = new Map(SUITE_TABLE).set('x25519', disguised);
    cluster = await TestCluster.start(3, {
      patchDeps: (name, deps) => (name === 'node0' ? { ...deps, suites } : deps),
    });
    await create('x25519');
    const sign = (i: number) =>
      cluster
        .node(i)
        .party.sign({ key: 'main', message: utf8Bytes('hi'), fresh: false }, forever());
    const reads = [1, 2].map((i) => vi.spyOn(cluster.node(i).deps.keystore, 'share'));
    await expect(sign(1)).rejects.toMatchObject({
      ...NOT_SUPPORTED,
      message: 'x25519 keys decrypt and cannot be used for signatures',
    });
    await expect(sign(0)).rejects.toThrow();
    for (const i of [1, 2])
      expect(cluster.node(i).log.join()).toContain('rejected proposal: x25519 keys decrypt');
    for (const read of reads) expect(read).not.toHaveBeenCalled();
  });

  it.each([
    ['tdh2', { ephemeral: true }],
    ['x25519', { allow: ['raw'] }],
    ['x25519', { limits: { messageBytes: 10 } }],
    ['tdh2', { composition: { persistent: 2, temporary: 1 } }],
    ['x25519', { composition: { persistent: 2, delegate: 1 } }],
  ])('%s refuses %j', async (suite, more) => {
    cluster = await TestCluster.start(3);
    await expect(create(suite, more)).rejects.toThrow(`${suite} keys cannot have`);
  });

  it('has holders that refuse those options from a modified proposer', async () => {
    cluster = await TestCluster.start(3);
    await create('tdh2', { limits: { perMinute: 9 } });
    const own = cluster.node(0);
    expect(keyOn(0).limits).toEqual({ perMinute: 9 });
    const allow = [{ form: 'raw', limits: [] }];
    const changes: Partial<KeygenProposal>[] = [{ ephemeral: true }, { v: 2, allow }];
    for (const proposal of changes.map((change) => proposalLike(own, change))) {
      const { body } = signPlan(proposal, proposal.parties, own.deps);
      const response = await own.deps.direct.request(
        ids(1)[0]!,
        TOPICS.propose,
        wire.propose(body),
      );
      expect(wire.readProposeResponse(response)).toMatchObject(NOT_SUPPORTED);
    }
    await expect(
      own.party.changeRules({ key: 'main', allow: ['raw'] }, forever()),
    ).rejects.toMatchObject(NOT_SUPPORTED);

    const { key } = own.deps.keyring.get('main');
    const { body } = createChange(key, 0, { ...keyConfigOf(key), allow });
    await own.deps.direct.request(
      ids(1)[0]!,
      CHANGE_TOPIC,
      encodeChanges([{ body, consents: [], denials: [] }]),
    );
    expect(cluster.node(1).log.join()).toContain(
      'key change from another host: tdh2 keys cannot have',
    );
  });
});
