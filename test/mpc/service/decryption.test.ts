/** The decryption exchange between party services, with honest and modified hosts. */
import { ed25519, x25519 } from '@noble/curves/ed25519.js';
import { describe, expect, it, vi } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { sha256, toHex } from '../../../src/base/bytes.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { signJoinToken } from '../../../src/mpc/join-token.ts';
import { markKeysRestored } from '../../../src/mpc/keys/key-rows.ts';
import type { PolicyInput } from '../../../src/mpc/policy/policy-program.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { decryptRpc } from '../../../src/mpc/protocols/decrypt/wire.ts';
import { encodeNonceRequest } from '../../../src/mpc/protocols/sign/nonces/batch.ts';
import { requestIdOf } from '../../../src/mpc/request-id.ts';
import { keyFields, proposalHeader } from '../../../src/mpc/runtime/plan.ts';
import { wire } from '../../../src/mpc/runtime/wire.ts';
import { testSettings } from '../../support/settings.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { ageFile, NOT_POINTS, WRONG_ORDER } from '../../threshold/decrypt/support.ts';
import { clusterId, forever, type TestNode, until } from './cluster.ts';
import {
  ask,
  caller,
  decrypt,
  encrypt,
  eventsOf,
  inputOf,
  label,
  refusedBy,
  SECRET,
  start,
} from './decryption-fixture.ts';
import { converged, entryAt, idsOf, key } from './key-fixture.ts';

const BASE = ed25519.Point.BASE.toBytes();
const invalid = { code: 'BAD_MESSAGE' };
const recipientOf = ({ party }: TestNode) => Buffer.from(party.key(key).publicKey, 'hex');

/** Passes each response that `node` receives from a holder through `change`. */
function onResponses(node: TestNode, change: (from: PeerId, bytes: Uint8Array) => Uint8Array) {
  const { direct } = node.deps;
  const request = direct.request.bind(direct);
  direct.request = async (to, topic, ...rest) => {
    const response = await request(to, topic, ...rest);
    return topic === decryptRpc.topic ? change(to, response) : response;
  };
}

describe('a tdh2 ciphertext', () => {
  it('is decrypted with one holder down, and not again once two are down', async () => {
    const { cluster, a, b, c, d, e } = await start();
    const ciphertext = encrypt(e);
    await cluster.kill(c);
    for (const requester of [a, d]) expect(await decrypt(requester, ciphertext)).toBe(SECRET);
    await cluster.kill(b);
    for (const requester of [a, d]) {
      await expect(decrypt(requester, ciphertext, caller(200))).rejects.toMatchObject({
        code: 'INSUFFICIENT_PARTIES',
        details: { need: 2, missing: expect.arrayContaining(idsOf([b, c])) },
      });
    }
    expect(Object.fromEntries(d.party.decryptionStats().requested)).toMatchObject({
      decrypted: 1,
      failed: 1,
    });
  });

  it('fails with one error, before any holder is asked, if anything differs', async () => {
    const { cluster, d } = await start();
    const request = { ciphertext: encrypt(d), label, associatedData: new Uint8Array() };
    const flipped = (at: number) => request.ciphertext.with(at, request.ciphertext.at(at)! ^ 1);
    for (const change of [
      { label: 'test/db' },
      { associatedData: Uint8Array.of(1) },
      ...[flipped(0), flipped(1), flipped(-1), new Uint8Array()].map((ciphertext) => ({
        ciphertext,
      })),
    ]) {
      await expect(d.party.decrypt({ ...request, ...change }, caller())).rejects.toMatchObject({
        code: 'NOT_DECRYPTABLE',
        message: 'cannot decrypt the ciphertext',
        why: undefined,
      });
    }
    expect(cluster.net.frames.filter(({ topic }) => topic === decryptRpc.topic)).toEqual([]);
  });

  it('is decrypted although another key claims the same public key', async () => {
    const { a, d, e } = await start();
    const real = entryAt(d);
    const parties = real.key.parties.map((party) => ({ ...party, peerId: e.peerId }));
    const impostor = { ...real, key: { ...real.key, keyId: 'ee'.repeat(32) as never, parties } };
    const { keyring } = d.deps;
    const get = keyring.get.bind(keyring);
    keyring.list = () => [impostor, real];
    keyring.get = (name) => (name === impostor.key.keyId ? impostor : get(name));
    expect(await decrypt(d, encrypt(a))).toBe(SECRET);
  });

  it('is decrypted after a refresh, a reshare, a repair and a restore', async () => {
    const { cluster, nodes, a, b, c, d, e } = await start();
    const ciphertext = encrypt(a);
    await a.party.changeKey({ key }, forever());
    expect(await decrypt(d, ciphertext)).toBe(SECRET);
    const participants = idsOf([a, b, e]);
    await a.party.changeKey({ key, threshold: 2, participants }, forever());
    await converged(nodes, 2);
    await cluster.kill(c);
    await cluster.kill(e);
    await e.deps.keystore.dropActive(entryAt(e).key.keyId);
    await cluster.boot(e);
    await a.party.repairKey({ key, peer: e.peerId }, forever());
    await cluster.kill(b);
    expect(await decrypt(d, ciphertext)).toBe(SECRET);
    await cluster.kill(e);
    await markKeysRestored(memoryKeyValue(e.disk).sub('keys'));
    await cluster.boot(e);
    await expect(ask(d, e, inputOf(ciphertext))).rejects.toEqual(refusedBy('stopped'));
    await e.party.startKey(key);
    expect(await decrypt(d, ciphertext)).toBe(SECRET);
  });
});

describe('an age file key', () => {
  const others = (count: number) => Array.from({ length: count }, () => x25519.keygen().publicKey);

  it('is unwrapped in batches of 32 stanzas, without the invalid ones', async () => {
    const { cluster, b, c, d } = await start({ suite: 'x25519' });
    await cluster.kill(c);
    const { fileKey, stanzas } = await ageFile(...others(33), recipientOf(d));
    const zero = { share: new Uint8Array(32), body: new Uint8Array(32) };
    const short = { ...stanzas[0]!, body: new Uint8Array(3) };
    const result = await d.party.unwrapFileKey(recipientOf(d), [zero, short, ...stanzas], caller());
    expect(result?.plaintext).toEqual(fileKey);
    expect(eventsOf(b, 'key.decrypted').map(({ count }) => count)).toEqual([32, 2]);
  });

  it('is not returned, and nor is anything else, unless its stanza is authentic', async () => {
    const { d } = await start({ suite: 'x25519' });
    const { stanzas } = await ageFile(...others(1), recipientOf(d));
    const altered = stanzas.map(({ share, body }) => ({ share, body: body.with(0, body[0]! ^ 1) }));
    expect(await d.party.unwrapFileKey(recipientOf(d), altered, caller())).toBeUndefined();
  });
});

describe('suites', () => {
  it('are served only by their own operations', async () => {
    const { a } = await start({ suite: 'x25519' });
    expect(() => encrypt(a)).toThrow(expect.objectContaining({ code: 'NOT_SUPPORTED' }));
    const { d } = await start({ suite: 'ed25519' });
    const recipient = ed25519.utils.toMontgomery(entryAt(d).key.groupKey);
    await expect(
      d.party.unwrapFileKey(recipient, (await ageFile(recipient)).stanzas, caller()),
    ).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });

  it.each(['tdh2', 'ed25519', 'ristretto255'])(
    'a holder of a %s key refuses bare points',
    async (suite) => {
      const { b, d } = await start({ suite });
      for (const point of [BASE, entryAt(b).key.groupKey]) {
        await expect(ask(d, b, { points: [point] })).rejects.toMatchObject(invalid);
      }
    },
  );

  it('a holder of a signing key refuses a header that is valid for its public key', async () => {
    const { b, d } = await start({ suite: 'ristretto255' });
    const entry = entryAt(d);
    d.deps.keyring.get = () => ({ ...entry, key: { ...entry.key, suite: 'tdh2' } });
    await expect(ask(d, b, inputOf(encrypt(d)))).rejects.toMatchObject(invalid);
  });

  it.each(['tdh2', 'x25519'])(
    'a holder of a %s key refuses to sign or commit to nonces',
    async (suite) => {
      const { a, b } = await start({ suite });
      const info = entryAt(a).key;
      const { direct, signer, random } = a.deps;
      const message = Uint8Array.of(1);
      const fields = {
        ...proposalHeader(5_000, { settings: testSettings(), boot: 1 }, a.deps),
        ...keyFields(info),
        ...({ kind: 'sign', threshold: 2, purpose: '', fresh: true } as const),
        messageHash: sha256(message),
      };
      const { sid, envelope } = signProposal({ ...fields, requestId: requestIdOf(fields) }, signer);
      const token = signJoinToken(clusterId, sid, info.parties, 5_000, { signer, random });
      const opened = vi.spyOn(b.deps.keystore, 'share');
      await direct.request(
        b.peerId,
        'mpc/propose',
        wire.propose({ proposal: envelope, token, message }),
      );
      expect(eventsOf(b, 'session.refused')).toMatchObject([{ code: 'NOT_SUPPORTED' }]);
      const nonces = encodeNonceRequest({ keyId: info.keyId, epoch: 0, driverBoot: 1, count: 1 });
      await expect(direct.request(b.peerId, 'mpc/nonces', nonces)).rejects.toMatchObject({
        code: 'NOT_SUPPORTED',
      });
      expect(opened).not.toHaveBeenCalled();
    },
  );
});

describe('a holder', () => {
  it('refuses invalid points and oversized requests before it opens its share', async () => {
    const { b, d } = await start({ suite: 'x25519' });
    const opened = vi.spyOn(b.deps.keystore, 'share');
    const lists = [...WRONG_ORDER, ...NOT_POINTS].map((point) => [BASE, point]);
    for (const points of [...lists, [], Array(LIMITS.decryptPoints + 1).fill(BASE)]) {
      await expect(ask(d, b, { points })).rejects.toMatchObject(invalid);
    }
    expect(opened).not.toHaveBeenCalled();
    await ask(d, b, { points: [BASE] });
    expect(opened).toHaveBeenCalled();
  });

  it('refuses an invalid header before it logs it', async () => {
    const { b, d, e } = await start();
    const { header } = inputOf(encrypt(d));
    for (const change of [
      { label: 'forged' },
      { label: 'forged\n' },
      { bodyHash: new Uint8Array(64) },
    ]) {
      for (const from of [d, e]) {
        await expect(ask(from, b, { header: { ...header, ...change } })).rejects.toMatchObject(
          invalid,
        );
      }
    }
    expect(JSON.stringify([b.log, b.events])).not.toContain('forged');
  });

  it('enforces the requesters, a stop and retirement itself', async () => {
    const { nodes, a, b, d, e } = await start();
    const input = inputOf(encrypt(d));
    await expect(ask(e, b, input)).rejects.toEqual(refusedBy('requester'));
    await b.party.stopKey(key);
    await expect(ask(d, b, input)).rejects.toEqual(refusedBy('stopped'));
    await b.party.startKey(key);
    await a.party.retireKey({ key });
    await until('retired', () => nodes.every((node) => entryAt(node).retirement !== undefined));
    await expect(ask(d, b, input)).rejects.toEqual(refusedBy('retired'));
    expect(() => encrypt(d)).toThrow(refusedBy('retired'));
    expect(eventsOf(b, 'key.decrypted')).toEqual([]);
    expect(eventsOf(b, 'key.decrypt-refused').map(({ rule }) => rule)).toEqual([
      'requester',
      'stopped',
      'retired',
    ]);
  });

  it('counts points against the rate limit of the key', async () => {
    const { a, b, d } = await start({ suite: 'x25519', limits: { perMinute: 3 } });
    await expect(ask(d, b, { points: Array(4).fill(BASE) })).rejects.toEqual(refusedBy('stanzas'));
    const two = { points: [BASE, BASE] };
    await ask(d, b, two);
    await expect(ask(d, b, two)).rejects.toEqual(refusedBy('rate'));
    await expect(ask(a, b, two)).rejects.toEqual(refusedBy('rate'));
    expect(await ask(a, b, { points: [BASE] })).toMatchObject({ type: 'partials' });
  });

  it("passes the request to its policy program, and returns the program's reason", async () => {
    const inputs: PolicyInput[] = [];
    const judge = () => async (input: PolicyInput) => {
      inputs.push(input);
      return { ok: false, reason: 'not today' } as const;
    };
    const { d } = await start({}, { judge });
    const failure = decrypt(d, encrypt(d));
    await expect(failure).rejects.toEqual(refusedBy('program'));
    await expect(failure).rejects.toMatchObject({ why: expect.stringContaining('not today') });
    expect(inputs[0]).toMatchObject({
      requester: d.peerId,
      message: null,
      what: { form: 'decrypt', fields: { count: 1, label } },
    });
  });
});

describe('a requester', () => {
  it('D2: names a lying holder, and finishes with the others', async () => {
    const { cluster, a, b, c, d } = await start();
    onResponses(d, (from, bytes) => {
      const response = decryptRpc.response.decode(bytes);
      if (from !== a.peerId || response.type !== 'partials') return bytes;
      const partials = response.partials.map(({ proof }) => ({
        value: entryAt(a).key.groupKey,
        proof,
      }));
      return decryptRpc.response.encode({ type: 'partials', partials });
    });
    // The last honest response must not arrive before the lie.
    cluster.net.cut(d.peerId, b.peerId);
    const decrypted = decrypt(d, encrypt(d));
    await until('a is named', () => eventsOf(d, 'key.invalid-partial').length > 0, 10_000);
    cluster.net.cut(d.peerId, b.peerId, false);
    expect(await decrypted).toBe(SECRET);
    expect(eventsOf(d, 'key.invalid-partial')).toMatchObject([{ peerId: a.peerId }]);
    await c.party.stopKey(key);
    await expect(decrypt(d, encrypt(d))).rejects.toMatchObject({
      why: expect.stringContaining(`${a.peerId}: sent an invalid partial result`),
      details: { culprits: [a.peerId] },
    });
  });

  it('discards the results of an old epoch, catches up, and blames nobody', async () => {
    const { cluster, a, b, c, d } = await start();
    for (const holder of [b, c]) cluster.net.cut(d.peerId, holder.peerId);
    let responses = 0;
    onResponses(d, (_from, bytes) => {
      responses++;
      return bytes;
    });
    const decrypted = decrypt(d, encrypt(d));
    await until('a has answered', () => responses === 1);
    cluster.net.cut(d.peerId, a.peerId);
    await a.party.changeKey({ key }, forever());
    await converged([a, b, c], 1);
    expect(entryAt(d).key.epoch).toBe(0);
    for (const holder of [b, c]) cluster.net.cut(d.peerId, holder.peerId, false);
    expect(await decrypted).toBe(SECRET);
    expect(eventsOf(b, 'key.decrypted')).toMatchObject([{ epoch: 1 }]);
    expect(eventsOf(d, 'key.invalid-partial')).toEqual([]);
  });

  it('stops asking when its client disconnects', async () => {
    const { cluster, a, b, c } = await start();
    for (const holder of [b, c]) await cluster.kill(holder);
    const client = new AbortController();
    const decrypted = decrypt(a, encrypt(a), caller(30_000, client.signal));
    client.abort();
    await expect(decrypted).rejects.toMatchObject({ code: 'INTERRUPTED' });
  });
});

it('D3: a decryption is reported by every holder, and leaves no secret or message elsewhere', async () => {
  const { cluster, nodes, a, b, c, d, e } = await start();
  const secrets: Buffer[] = [Buffer.from(SECRET)];
  onResponses(d, (_from, bytes) => {
    const response = decryptRpc.response.decode(bytes);
    if (response.type === 'partials') secrets.push(Buffer.from(response.partials[0]!.value));
    return bytes;
  });
  const { frames } = cluster.net;
  const before = frames.length;
  const request = { ciphertext: encrypt(d), label, associatedData: new Uint8Array() };
  const { requestId } = await d.party.decrypt(request, caller());
  await until('all have answered', () => secrets.length === 4);
  for (const holder of [a, b, c]) {
    expect(eventsOf(holder, 'key.decrypted')).toMatchObject([
      { name: key, requester: d.peerId, requestId, count: 1, label },
    ]);
  }
  // Messages of the key generation may still be under way.
  const sent = frames
    .slice(before)
    .filter(
      ({ topic, body }) =>
        topic === decryptRpc.topic ||
        [label, requestId].some((text) => Buffer.from(body).includes(text)),
    );
  expect(sent.map(({ from, to }) => [from, to]).sort()).toEqual(
    idsOf([a, b, c])
      .map((to) => [d.peerId, to])
      .sort(),
  );
  expect(JSON.stringify([e.log, e.events])).not.toContain(requestId);
  const traces = Buffer.concat([
    ...frames.map(({ body }) => body),
    ...[...cluster.records.byAddress.values()].flatMap((records) => [...records.values()]),
    ...nodes.flatMap(({ disk, log, events }) => [
      ...disk.values(),
      Buffer.from(JSON.stringify([log, events])),
    ]),
  ]);
  for (const secret of secrets) {
    for (const form of [secret, toHex(secret), secret.toString('base64')]) {
      expect(traces.includes(form)).toBe(false);
    }
  }
});
