/** Imports private keys into an in-process cluster, with the importing host as the only dealer. */
import { createHash } from 'node:crypto';
import { ed25519, x25519 } from '@noble/curves/ed25519.js';
import { p256 } from '@noble/curves/nist.js';
import { schnorr, secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import type { CreateKeyRequest } from '../../../src/mpc/api/requests.ts';
import { markKeysRestored } from '../../../src/mpc/keys/key-rows.ts';
import { decodeKey } from '../../../src/mpc/protection/recovery-key.ts';
import { unpack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { reveal, Secret } from '../../../src/threshold/secret.ts';
import { privateScalar } from '../../../src/threshold/suites/private-scalar.ts';
import { leaksIn } from '../../support/private-key.ts';
import { isWiped } from '../../support/secret.ts';
import { memoryKeyValue } from '../../support/world.ts';
import {
  type ClusterOptions,
  forever,
  restoreDisk,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';
import { converged, idsOf, key, sign } from './key-fixture.ts';
import { protect, unlock } from './protect.ts';
import { recover, shareCount } from './recovery-fixture.ts';
import { exposedIn, takeTraffic } from './traffic.ts';

const bytesOf = (label: string): Uint8Array =>
  new Uint8Array(createHash('sha256').update(label).digest());
const SEED = bytesOf('seed');
const hello = utf8Bytes('hello');

async function start(count = 3, setup?: ClusterOptions) {
  const cluster = await TestCluster.start(count, setup);
  onTestFinished(() => cluster.stop());
  const [a, b, c, d] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
  /** Also checks that the private key is wiped, whatever the outcome. */
  async function bring(change: Partial<CreateKeyRequest> = {}, bytes = SEED, by = a) {
    const holders = change.parties === undefined && { participants: idsOf([a, b, c]) };
    const request = { name: key, suite: 'ed25519', threshold: 2, ...holders, ...change };
    const secret = new Secret(bytes.slice());
    try {
      return await by.party.importPrivateKey(request, secret, forever());
    } finally {
      expect(isWiped(secret)).toBe(true);
    }
  }
  const active = (name = key, nodes = [a, b, c]) =>
    until('the shares are active', () =>
      nodes.every(({ party }) =>
        party.keys().some((k) => k.name === name && k.status === 'active'),
      ),
    );
  return { cluster, a, b, c, d, bring, active };
}

/** Searches all disks, logs, events and network frames. */
function leaksOfSeed({ nodes, net }: TestCluster): readonly string[] {
  const data = [
    ...nodes.flatMap(({ disk, log, events }) => [
      ...disk.values(),
      utf8Bytes(JSON.stringify([[...disk.keys()], log, events])),
    ]),
    ...net.frames.map(({ body }) => body),
  ];
  return leaksIn(Buffer.concat(data), [SEED, reveal(privateScalar('ed25519', new Secret(SEED)))]);
}

/** Makes `faulty` withhold its statements and certificates. */
function withhold({ net }: TestCluster, faulty: TestNode): void {
  faulty.deps.keyring.add = () => new Promise(() => {});
  net.tamper = ({ from, topic, body }) =>
    from === faulty.peerId &&
    topic === TOPICS.message &&
    unpack(wire.readMessage(body).envelope).kind === 'statement'
      ? 'drop'
      : 'pass';
}

it('selects the importing host as a holder, even if it is a last choice', async () => {
  const { a, bring } = await start(4);
  const { eligible } = a.deps.pool;
  vi.spyOn(a.deps.pool, 'eligible').mockImplementation((suite, role) =>
    eligible(suite, role).map((one) => ({ ...one, isLastChoice: one.peerId === a.peerId })),
  );
  const { parties } = await bring({ parties: 3 });
  expect(parties.map(({ peerId }) => peerId)).toContain(a.peerId);
});

it('keeps the public key in every suite, and signs for it', async () => {
  const { b, bring, active } = await start();
  const withParity = (prefix: number): Uint8Array =>
    [...'abcdefgh'].map(bytesOf).find((one) => secp256k1.getPublicKey(one)[0] === prefix)!;
  const ecdsa = (curve: typeof p256) => (signature: Uint8Array, publicKey: Uint8Array) =>
    curve.verify(signature.subarray(0, 64), hello, publicKey);
  const taproot = (signature: Uint8Array, publicKey: Uint8Array) =>
    schnorr.verify(signature, hello, publicKey);
  const eddsa = (signature: Uint8Array, publicKey: Uint8Array) =>
    ed25519.verify(signature, hello, publicKey);
  const cases = [
    ['ed25519', SEED, ed25519, eddsa],
    ['ecdsa-p256', bytesOf('1'), p256, ecdsa(p256)],
    ['ecdsa-secp256k1', bytesOf('2'), secp256k1, ecdsa(secp256k1)],
    ['secp256k1-tr', withParity(2), schnorr, taproot],
    ['secp256k1-tr', withParity(3), schnorr, taproot],
    ['p256', bytesOf('3'), p256, undefined],
    ['secp256k1', bytesOf('4'), secp256k1, undefined],
    ['x25519', bytesOf('5'), x25519, undefined],
  ] as const;
  for (const [i, [suite, bytes, curve, verify]] of cases.entries()) {
    const [name, publicKey] = [`key${i}`, curve.getPublicKey(bytes)];
    const view = await bring({ name, suite }, bytes);
    expect(view).toMatchObject({
      publicKey: toHex(publicKey),
      imported: true,
      existedInFull: true,
    });
    expect([view.taproot, view.commitmentRound]).toEqual([undefined, undefined]);
    if (verify === undefined) continue;
    await active(name);
    const { signature } = await b.party.sign({ key: name, message: hello, fresh: true }, forever());
    expect(verify(Buffer.from(signature, 'hex'), publicKey), suite).toBe(true);
  }
});

it('an imported key can be refreshed, recovered, repaired and reshared, and stays marked', async () => {
  const { cluster, a, b, c, d, bring, active } = await start(4);
  await bring();
  await active();
  const backups = new Map([a, b, c].map((node) => [node, new Map(node.disk)]));
  const restart = async (node: TestNode, change: () => unknown) => {
    await cluster.kill(node);
    await change();
    await cluster.boot(node);
  };
  await a.party.changeKey({ key }, forever());
  await until('the old shares are erased', () => [a, b, c].every((n) => shareCount(n) === 1));
  for (const node of [b, c]) {
    await restart(node, () => {
      restoreDisk(node, backups.get(node)!);
      return markKeysRestored(memoryKeyValue(node.disk).sub('keys'));
    });
  }
  await converged([a, b, c], 1);
  await recover(a, b, c);
  await until('the old shares are erased', () => [a, b, c].every((n) => shareCount(n) === 1));
  await restart(c, () => c.disk.delete(`shares!a/${a.party.key(key).keyId}`));
  await a.party.repairKey({ key, peer: c.peerId }, forever());
  await a.party.changeKey({ key, threshold: 3, participants: idsOf([b, c, d]) }, forever());
  await active(key, [b, c, d]);
  const signature = Buffer.from((await sign(d, 'hello')).signature, 'hex');
  expect(ed25519.verify(signature, hello, ed25519.getPublicKey(SEED))).toBe(true);
  for (const { party } of cluster.nodes) expect(party.key(key).existedInFull).toBe(true);
  expect(leaksOfSeed(cluster)).toEqual([]);
});

describe('nothing is dealt', () => {
  it('for an invalid request', async () => {
    const { cluster, d, bring } = await start(4);
    await expect(bring({}, SEED, d)).rejects.toThrow('must be one of its holders');
    await expect(bring({ suite: 'tdh2' })).rejects.toThrow('tdh2 keys cannot be imported');
    await expect(bring({ threshold: 4 })).rejects.toThrow('invalid threshold');
    for (const byte of [0, 0xff]) {
      const outOfRange = bring({ suite: 'ecdsa-p256' }, new Uint8Array(32).fill(byte));
      await expect(outOfRange).rejects.toThrow('invalid private key');
    }
    expect(cluster.net.frames.filter(({ topic }) => topic === TOPICS.propose)).toEqual([]);
  });

  it('to the holders of a protected key until all have a pass, and then only encrypted', async () => {
    const { cluster, a, b, c, bring } = await start();
    const keys = await protect(cluster.nodes);
    const recoveryKey = decodeKey('age-secret-key-', keys.get(b.peerId)!.identity())!;
    await expect(bring({ suite: 'x25519' }, recoveryKey)).rejects.toThrow('the recovery key of');
    for (const node of [a, b]) await unlock(node, keys);
    await expect(bring({ name: 'early' })).rejects.toThrow(`${c.peerId} needs a pass`);
    expect(takeTraffic(cluster, a, c)).not.toContain('data');
    await unlock(c, keys);
    await bring();
    expect(exposedIn(takeTraffic(cluster))).toEqual([]);
  });
});

describe('a second copy of a key', () => {
  it('is refused by the importing host until the first is retired or lost', async () => {
    const { cluster, a, b, c, d, bring, active } = await start(4);
    await bring();
    await active();
    await until('every host knows the key', () => d.party.keys().length === 1);
    const copy = { name: 'copy', participants: idsOf([a, d]) };
    for (const by of [a, d])
      await expect(bring(copy, SEED, by)).rejects.toThrow(`already exists as ${key}`);
    for (const node of [b, c]) await cluster.kill(node);
    await a.party.retireKey({ key });
    await expect(bring(copy)).rejects.toThrow(`already exists as ${key}`);
    await a.party.retireKey({ key, wipe: true });
    expect(await bring(copy)).toMatchObject({ name: 'copy', status: 'active' });
  });

  it('is refused by a holder of the first, if the dealer does not check', async () => {
    const { b, d, bring, active } = await start(4);
    await bring();
    await active();
    d.deps.keyring.list = () => [];
    const copy = bring({ name: 'copy', participants: idsOf([b, d]) }, SEED, d);
    await expect(copy).rejects.toMatchObject({ code: 'SESSION_FAILED' });
    expect(b.log.join()).toContain(`already imported as ${key}`);
    expect(shareCount(b)).toBe(1);
  });

  it('cannot come from a failed attempt, whose shares the next attempt erases', async () => {
    const { cluster, a, b, c, d, bring, active } = await start(4);
    withhold(cluster, c);
    // The request ends with its host.
    bring({ name: 'first' }).catch(() => {});
    await until('two holders have attested', () => [a, b].every((n) => n.party.keys().length > 0));
    for (const node of [c, a]) await cluster.kill(node);
    await cluster.boot(a);
    expect([a, b].map(shareCount)).toEqual([1, 1]);
    expect(leaksOfSeed(cluster)).toEqual([]);
    for (const { party } of [a, b]) await party.sessions.cancel(party.key('first').sessionId);
    const participants = idsOf([a, b, d]);
    await expect(bring({ participants })).rejects.toThrow(`included ${c.peerId}`);
    cluster.removed.add(c.peerId);
    await bring({ participants });
    await active(key, [a, b, d]);
    expect([a, b].map(shareCount)).toEqual([1, 1]);
  });
});
