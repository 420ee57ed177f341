/**
 * Tests key import. Each holder's operator imports a share that another program generated, and the
 * holders then certify the key together.
 */
import { schnorr } from '@noble/curves/secp256k1.js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { KeyId, PeerId, SessionId } from '../../../src/base/brands.ts';
import { fromHex, taggedHash, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { sentenceOf } from '../../../src/base/warning.ts';
import type { ImportKeyRequest } from '../../../src/mpc/api/requests.ts';
import { signJoinToken } from '../../../src/mpc/join-token.ts';
import { importConfigOf } from '../../../src/mpc/keys/import-config.ts';
import {
  keyFromJson,
  keyToBytes,
  keyToJson,
  publicFromJson,
  publicToBytes,
  publicToJson,
} from '../../../src/mpc/keys/key-package.ts';
import { MemoryShares } from '../../../src/mpc/keys/memory-shares.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { ImportManager } from '../../../src/mpc/protocols/dkg/imports.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { KeygenProposal } from '../../../src/mpc/types.ts';
import { reveal, Secret } from '../../../src/threshold/secret.ts';
import type { FrostSuiteName } from '../../../src/threshold/suite-names.ts';
import { frostSuiteOf } from '../../../src/threshold/suites/index.ts';
import { testClock, testRandom } from '../../support/world.ts';
import { makeKey } from '../../threshold/keys.ts';
import { clusterId, forever, restoreDisk, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await TestCluster.start(4);
});
afterAll(() => cluster.stop());

/** Generates a key as another program would, and returns an import request for each party. */
function externalKey(
  name: string,
  suiteName: FrostSuiteName,
  extra: Partial<ImportKeyRequest> = {},
) {
  const suite = frostSuiteOf(suiteName);
  const { key, shares } = makeKey(suite, 2, 3);
  const open = publicToJson({
    suite: suiteName,
    verifyingKey: key.groupKey,
    minSigners: 2,
    verifyingShares: new Map(key.verifyingShares.map((bytes, i) => [i + 1, bytes])),
  });
  const own = shares.map(({ index, signingShare }) =>
    keyToJson({
      suite: suiteName,
      index,
      signingShare,
      minSigners: 2,
      verifyingKey: key.groupKey,
      verifyingShare: key.verifyingShares[index - 1] ?? new Uint8Array(),
    }),
  );
  // Deliberately not in peer id order.
  const indices = [2, 0, 1];
  const participants = indices.map((i) => cluster.node(i).peerId);
  const request = (index: number, change: Partial<ImportKeyRequest> = {}): ImportKeyRequest => ({
    name,
    keyPackage: own[index] ?? '',
    publicKeyPackage: open,
    participants,
    ...extra,
    ...change,
  });
  const importShare = (index: number, change: Partial<ImportKeyRequest> = {}) =>
    cluster.node(indices[index] ?? 0).party.importKey(request(index, change), forever());
  return {
    key,
    own,
    open,
    request,
    bring: importShare,
    participants,
    nodeOf: (index: number) => indices[index] ?? 0,
  };
}
const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'accepted',
    (error: { code?: string }) => error.code,
  );

it('a memory-only holder also wipes its share from an earlier import', () => {
  const memory = new MemoryShares(testClock(), 1_000);
  const [one, other] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
  const keys = [one, other].map((groupKey) => {
    const sid = toHex(groupKey) as SessionId;
    memory.putPending(sid, { index: 1, signingShare: new Secret(groupKey) }, groupKey);
    return { sid, keyId: toHex(groupKey) as KeyId, epoch: 0 };
  });
  memory.eraseImportsOf(one);
  expect(keys.map((key) => memory.activate(key, 'temporary', () => {}))).toEqual([false, true]);
});

describe('an imported key', () => {
  it('exists once every holder has imported its share, and keeps its public key', async () => {
    const { bring: importShare, participants, key } = externalKey('brought', 'ed25519');
    expect(await importShare(0)).toEqual({
      state: 'waiting',
      key: null,
      waitingFor: participants.slice(1),
    });
    expect(await importShare(2)).toMatchObject({ state: 'waiting', waitingFor: [participants[1]] });
    const done = await importShare(1);
    expect(done).toMatchObject({
      state: 'done',
      waitingFor: [],
      key: { name: 'brought', publicKey: toHex(key.groupKey), imported: true, threshold: 2 },
    });
    expect(done.key?.parties.map(({ peerId }) => peerId)).toEqual(participants);
    await until('everywhere', () => cluster.nodes.every((n) => n.party.keys().length === 1));
    for (const i of [0, 1, 2]) expect(cluster.node(i).party.key('brought').status).toBe('active');
    const message = utf8Bytes('as before');
    const { party } = cluster.node(0);
    const signed = await party.sign({ key: 'brought', message, fresh: false }, forever());
    const signature = fromHex(signed.signature) ?? new Uint8Array();
    expect(frostSuiteOf('ed25519').verify(key.groupKey, message, signature)).toBe(true);
    // K1: each holder has the share on disk, so it survives a restart.
    await cluster.kill(cluster.node(1));
    await cluster.boot(cluster.node(1));
    expect(cluster.node(1).party.key('brought').status).toBe('active');
  });

  it('in the binary BIP 340 format produces signatures that other libraries verify', async () => {
    const { bring: importShare, own, open, key } = externalKey('taproot', 'secp256k1-tr');
    const binary = (index: number) => ({
      keyPackage: toHex(keyToBytes(keyFromJson(own[index] ?? ''))),
      publicKeyPackage: toHex(publicToBytes(publicFromJson(open))),
    });
    await importShare(0, binary(0));
    await importShare(1, binary(1));
    expect(await importShare(2, binary(2))).toMatchObject({ state: 'done' });
    const message = utf8Bytes('spend');
    const { party } = cluster.node(1);
    const signed = await party.sign({ key: 'taproot', message, fresh: false }, forever());
    const publicKey = key.groupKey.subarray(1);
    expect(schnorr.verify(fromHex(signed.signature)!, message, publicKey)).toBe(true);
    // The key's creator may have hidden a script path, so no Taproot details are shown.
    expect(party.key('taproot')).not.toHaveProperty('taproot');
  });

  it('can be exported share by share and imported again under another name', async () => {
    const { party } = cluster.node(0);
    const made = await party.createKey(
      { name: 'native', suite: 'secp256k1-tr', threshold: 2, parties: 3 },
      forever(),
    );
    expect(made.taproot?.scriptPubKey).toBe(`5120${made.publicKey}`);
    const holders = made.parties.map(({ peerId }) =>
      cluster.nodes.find((node) => node.peerId === peerId),
    );
    await until('active', () => holders.every((n) => n?.party.key('native').status === 'active'));
    const publicKeyPackage = await party.exportKey('native', 'zf-json');
    let last: unknown;
    for (const node of holders) {
      if (node === undefined) throw new Error('no such node');
      const keyPackage = await node.party.exportShare('native');
      const participants = made.parties.map(({ peerId }) => peerId);
      const request = { name: 'again', keyPackage, publicKeyPackage, participants };
      last = await node.party.importKey(request, forever());
    }
    expect(last).toMatchObject({ state: 'done', key: { publicKey: made.publicKey } });
    await until('known here', () => cluster.node(0).deps.keyring.byName('again').length > 0);
    const addressOf = (name: string) => party.exportKey(name, 'taproot', { path: 'm/0/7' });
    expect(await addressOf('again')).toBe(await addressOf('native'));
    const message = utf8Bytes('same key');
    const signed = await party.sign({ key: 'again', message, fresh: false }, forever());
    expect(party.verify('native', message, fromHex(signed.signature)!)).toBe(true);
  });

  it('K3: never leaks a share into a log line, event or frame', async () => {
    const { bring: importShare, own } = externalKey('canary', 'ed25519');
    for (const index of [0, 1, 2]) await importShare(index);
    await until('known', () =>
      cluster
        .node(3)
        .party.keys()
        .some((k) => k.name === 'canary'),
    );
    const secrets = own.map((text) => reveal(keyFromJson(text).signingShare));
    for (const node of cluster.nodes) {
      const text = [...node.log, JSON.stringify(node.events)].join('\n');
      for (const secret of secrets) {
        expect(text).not.toContain(toHex(secret));
        const disk = Buffer.concat([...node.disk.values()]);
        expect(disk.includes(Buffer.from(secret))).toBe(false);
      }
    }
  });

  it('is fully validated before anything is stored or sent', async () => {
    const good = externalKey('odd', 'ed25519');
    const other = externalKey('odd', 'ed25519');
    const cases: [string, Partial<ImportKeyRequest>, string][] = [
      ['the public file of another key', { publicKeyPackage: other.open }, 'BAD_MESSAGE'],
      ['another party’s share', { keyPackage: good.own[1] ?? '' }, 'BAD_REQUEST'],
      ['too few participants', { participants: good.participants.slice(1) }, 'BAD_REQUEST'],
      [
        'a duplicate participant',
        { participants: [1, 1, 1].map(() => good.participants[0]!) },
        'BAD_REQUEST',
      ],
      ['a stranger', { participants: [good.participants[0]!, 'x', 'y'] }, 'NOT_A_MEMBER'],
      ['a name in use', { name: 'brought' }, 'CONFLICT'],
      ['no package', { keyPackage: 'zz' }, 'BAD_MESSAGE'],
    ];
    for (const [what, change, code] of cases) {
      expect(await codeOf(good.bring(0, change)), what).toBe(code);
    }
    const tampered = JSON.parse(good.own[0] ?? '{}');
    const share = reveal(keyFromJson(other.own[0] ?? '').signingShare);
    const keyPackage = JSON.stringify({ ...tampered, signing_share: toHex(share) });
    expect(await codeOf(good.bring(0, { keyPackage }))).toBe('SHARE_CORRUPT');
  });

  it('with a different configuration is a separate import that needs its own agreement', async () => {
    const { bring: importShare, participants } = externalKey('terms', 'ed25519');
    await importShare(0);
    await importShare(1, { limits: { perMinute: 77 } });
    expect(await importShare(2)).toMatchObject({ state: 'waiting', waitingFor: [participants[1]] });
    expect(await importShare(1)).toMatchObject({ state: 'done' });
  });

  it('cannot be completed twice by a holder that makes the first attempt fail', async () => {
    const { bring: importShare, key, nodeOf, participants } = externalKey('twice', 'ed25519');
    const honest = [0, 1].map((index) => cluster.node(nodeOf(index)));
    const faulty = cluster.node(nodeOf(2));
    const unfinished = () =>
      Promise.all(honest.map(({ deps }) => deps.keystore.pendingSessions())).then((all) =>
        all.flat(),
      );
    // The others attest and the faulty host refuses, though it could still sign its statement
    // later.
    const { keystore } = faulty.deps;
    const { putPending } = keystore;
    keystore.putPending = async () => {
      await expect.poll(unfinished, { timeout: 30_000 }).toHaveLength(2);
      throw new Error('refused');
    };
    await importShare(0);
    await importShare(1);
    await expect(importShare(2)).rejects.toThrow();
    keystore.putPending = putPending;
    await until('the attempt has ended', () =>
      cluster.nodes.every(({ party }) => party.runningSessions === 0),
    );

    // The share of the last attempt survives a restart.
    await cluster.kill(cluster.node(nodeOf(0)));
    await cluster.boot(cluster.node(nodeOf(0)));
    expect(await unfinished()).toHaveLength(2);
    const replaced = participants.with(1, cluster.node(3).peerId);
    await expect(importShare(0, { participants: replaced })).rejects.toThrow(
      `included ${participants[1]}`,
    );
    const waitingFor = honest.map(({ peerId }) => peerId);
    expect(await importShare(2)).toMatchObject({ state: 'waiting', waitingFor });
    expect(await importShare(0)).toMatchObject({ state: 'waiting' });
    expect(await unfinished()).toHaveLength(1);
    expect(await importShare(1)).toMatchObject({ key: { publicKey: toHex(key.groupKey) } });
    await expect.poll(unfinished).toEqual([]);
  });

  it('can be retried under its name while a silent holder keeps the first attempt open', async () => {
    const { bring: importShare, nodeOf } = externalKey('stalled', 'ed25519');
    const pendingAt = (index: number) =>
      cluster.node(nodeOf(index)).deps.keystore.pendingSessions();
    const faulty = cluster.node(nodeOf(2));
    faulty.deps.keystore.putPending = () => new Promise(() => {});
    await importShare(0);
    await importShare(2);
    const first = codeOf(importShare(1, { timeoutMs: 120_000 }));
    await expect.poll(() => pendingAt(0), { timeout: 30_000 }).toHaveLength(1);
    for (const index of [0, 1]) await importShare(index);
    expect(await first).toBe('CANCELLED');
    await expect.poll(async () => [await pendingAt(0), await pendingAt(1)]).toEqual([[], []]);
    Reflect.deleteProperty(faulty.deps.keystore, 'putPending');
    expect(await importShare(2)).toMatchObject({ state: 'done' });
  });

  it('keeps its share if the command is repeated just as the import completes', async () => {
    const { bring: importShare, nodeOf } = externalKey('raced', 'ed25519');
    const { deps, party } = cluster.node(nodeOf(0));
    const add = deps.keyring.add.bind(deps.keyring);
    const arrival = Promise.withResolvers<void>();
    deps.keyring.add = (...args) => arrival.promise.then(() => add(...args));
    for (const index of [0, 1]) await importShare(index);
    expect(await importShare(2)).toMatchObject({ state: 'done' });
    setTimeout(arrival.resolve, 300);
    await expect(importShare(0)).rejects.toThrow('already imported as raced');
    Reflect.deleteProperty(deps.keyring, 'add');
    expect(party.key('raced').status).toBe('active');
  });

  it('can be imported only once, unless the first key was retired', async () => {
    const { bring: importShare, nodeOf } = externalKey('once', 'ed25519');
    for (const index of [0, 1, 2]) await importShare(index);
    await expect(importShare(2, { name: 'copy' })).rejects.toThrow('already imported as once');
    const { party } = cluster.node(nodeOf(2));
    await party.retireKey({ key: 'once' });
    await until('it is retired', () => party.key('once').waitingFor === undefined);
    expect(await importShare(2, { name: 'copy' })).toMatchObject({ state: 'waiting' });
  });

  it('uses the configuration that the operator corrected, not the original one', async () => {
    const { bring: importShare, participants } = externalKey('corrected', 'ed25519');
    await importShare(0);
    await importShare(1);
    await importShare(0, { limits: { perMinute: 77 } });
    expect(await importShare(2)).toMatchObject({ state: 'waiting', waitingFor: [participants[0]] });
  });

  it('has the share of an unrecorded attempt deleted on startup', async () => {
    const node = cluster.node(3);
    const share = { index: 1, signingShare: new Secret(new Uint8Array(32).fill(1)) };
    const [imported, generated] = ['cd', 'ef'].map((byte) => byte.repeat(32)) as [
      SessionId,
      SessionId,
    ];
    // An import is recognised by its transcript, which hashes only the session id.
    const transcript = taggedHash('bzzz/keygen/transcript/1', fromHex(imported)!);
    const attached = encode({ keyId: 'ab'.repeat(32), groupKey: new Uint8Array(32), transcript });
    for (const sid of [imported, generated]) {
      await node.deps.keystore.putPending(sid, { share, epoch: 0, attached }, () => true);
    }
    await cluster.kill(node);
    await cluster.boot(node);
    expect(await node.deps.keystore.pendingSessions()).toEqual([generated]);
  });

  it('does not count as imported on a host that received it by a reshare', async () => {
    const { bring: importShare, nodeOf, participants, request } = externalKey('handed', 'ed25519');
    for (const index of [0, 1, 2]) await importShare(index);
    const { deps, party, peerId } = cluster.node(3);
    await until('it is known', () => deps.keyring.byName('handed').length > 0);
    const reshare = { key: 'handed', participants: [...participants, peerId] };
    await cluster.node(nodeOf(2)).party.changeKey(reshare, forever());
    await until('it is active', () => party.key('handed').status === 'active');
    const real = request(0, { name: 'real', participants: participants.with(0, peerId) });
    expect(await party.importKey(real, forever())).toMatchObject({ state: 'waiting' });
  });

  it('keeps the holders of its last attempt when an earlier attempt completes', async () => {
    const { key, participants } = externalKey('late', 'ed25519');
    const manager = new ImportManager(cluster.node(0).deps);
    const proposal = {
      v: 1,
      requesters: [],
      name: 'late',
      suite: 'ed25519',
      threshold: 2,
      purpose: '',
      policy: 'auto',
      parties: participants.map((peerId) => ({ peerId })),
      imported: key,
    } as unknown as KeygenProposal;
    const config = importConfigOf(proposal)!;
    const [earlier, last] = ['01', '02'].map((byte) => byte.repeat(32) as SessionId) as [
      SessionId,
      SessionId,
    ];
    manager.add(config, {
      share: { index: 1, signingShare: new Secret(new Uint8Array(32)) },
      public: key,
    });
    await manager.consume({ sid: last, proposal, envelope: new Uint8Array() });
    const retry = () => codeOf(manager.checkRetry({ ...config, parties: config.parties.slice(1) }));
    await manager.completed(earlier, key.groupKey);
    expect(await retry()).toBe('CONFLICT');
    await manager.completed(last, key.groupKey);
    expect(await retry()).toBe('accepted');
  });

  it('is refused by a holder that did not import it', async () => {
    const { key, participants } = externalKey('forced', 'ed25519');
    const evil = cluster.node(0);
    const random = testRandom('import');
    const proposal: KeygenProposal = {
      v: 1,
      kind: 'keygen',
      clusterId,
      proposer: evil.peerId,
      rosterEpoch: cluster.roster().epoch,
      ttlMs: 10_000,
      nonce: random.bytes(16),
      suite: 'ed25519',
      name: 'forced',
      threshold: 2,
      purpose: '',
      policy: 'auto',
      parties: participants.map((peerId, i) => ({
        peerId: peerId as PeerId,
        index: i + 1,
        role: 'persistent',
      })),
      requesters: [evil.peerId],
      imported: { groupKey: key.groupKey, verifyingShares: key.verifyingShares },
    };
    const signed = signProposal(proposal, evil.signer);
    const victim = proposal.parties[0]!;
    const deps = { signer: evil.signer, random };
    const token = signJoinToken(clusterId, signed.sid, [victim], 10_000, deps);
    const body = wire.propose({ proposal: signed.envelope, token, message: null });
    const response = await evil.deps.direct.request(victim.peerId, TOPICS.propose, body);
    expect(wire.readProposeResponse(response)).toMatchObject({
      code: 'REFUSED_BY_POLICY',
      details: { rule: 'import' },
    });
  });
});

it('an import that reappears after a rollback of the disks is reported as a duplicate', async () => {
  await cluster.stop();
  cluster = await TestCluster.start(3);
  const { bring: importShare } = externalKey('first', 'ed25519');
  const disks = cluster.nodes.map(({ disk }) => new Map(disk));
  for (const index of [0, 1, 2]) await importShare(index);
  await until('everywhere', () =>
    cluster.nodes.every(({ deps }) => deps.keyring.byName('first').length > 0),
  );
  const { certificate, key } = cluster.node(1).deps.keyring.get('first');
  await cluster.stop();
  for (const [i, node] of cluster.nodes.entries()) {
    restoreDisk(node, disks[i]!);
    await cluster.boot(node);
  }
  for (const index of [0, 1, 2]) await importShare(index, { name: 'second' });
  const { party, deps } = cluster.node(1);
  expect(party.historyWarnings()).toEqual([]);
  await deps.keyring.add(certificate);
  expect(party.key('second').duplicate?.keyId).toBe(key.keyId);
  expect(party.historyWarnings().map(sentenceOf)).toEqual([
    expect.stringContaining('public key of imported key first'),
  ]);
  await party.retireKey({ key: 'first' });
  await until('the warning is gone', () => party.historyWarnings().length === 0);
});
