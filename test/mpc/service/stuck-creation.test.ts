/** A key generation in which one holder falls silent after the others have confirmed. */
import { afterEach, expect, it } from 'vitest';
import type { SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { sentenceOf } from '../../../src/base/warning.ts';
import { MAX_HISTORY } from '../../../src/mpc/sessions/store.ts';
import { forever, type TestNode, until } from './cluster.ts';
import { idsOf, KeyFixture } from './key-fixture.ts';

const name = 'stuck';
let fixture: KeyFixture;
afterEach(() => fixture.cluster.stop());

const create = (via: TestNode, holders: readonly TestNode[], signal = forever()) =>
  via.party.createKey(
    { name, suite: 'ed25519', threshold: 2, participants: idsOf(holders) },
    signal,
  );
const warningsAt = ({ party }: TestNode) => party.historyWarnings().map(sentenceOf);
const isReleased = ({ party }: TestNode): boolean => party.keys().every((key) => key.name !== name);

/** Only the third holder obtains the certificate, and it is killed before it stores the key. */
async function interrupt() {
  fixture = await KeyFixture.start(3);
  const [a, b, silent] = fixture.nodes;
  fixture.withhold(silent);
  const secret = Promise.withResolvers<Uint8Array>();
  silent.deps.keyring.add = (bytes) => {
    secret.resolve(bytes);
    return new Promise(() => {});
  };
  const client = new AbortController();
  const running = create(a, [a, b, silent], client.signal).catch(() => {});
  const certificate = await secret.promise;
  await fixture.cluster.kill(silent);
  fixture.cluster.net.tamper = () => 'pass';
  client.abort();
  await running;
  await until('it has ended', () => [a, b].every((node) => warningsAt(node).length > 0));
  const { sessionId, keyId } = a.party.key(name);
  return { a, b, silent, certificate, keyId, sid: sessionId as SessionId };
}

it('K4: releases the name after a removal, and a late certificate works only by its ID', async () => {
  const { a, b, silent, certificate, keyId } = await interrupt();
  await expect(create(a, [a, b])).rejects.toMatchObject({ code: 'CONFLICT' });
  fixture.cluster.remove(silent);
  await until('the name is released', () => [a, b].every(isReleased));
  await fixture.restart(a, b);
  expect([a, b].flatMap(warningsAt)).toEqual([]);
  const retry = await create(b, [a, b]);
  await until('both have it', () => a.deps.keyring.byName(name).length > 0);
  for (const { deps } of [a, b]) await deps.keyring.add(certificate);
  await until('both keys are active', () =>
    [a, b].every(({ party }) =>
      [keyId, retry.keyId].every((id) => party.key(id).status === 'active'),
    ),
  );
  for (const { party } of [a, b]) expect(party.key(name).keyId).toBe(retry.keyId);
  const call = { key: keyId, message: utf8Bytes('by ID'), fresh: false };
  expect(await a.party.sign(call, forever())).toMatchObject({
    publicKey: a.party.key(keyId).publicKey,
  });
});

it('releases the name at startup if the holder was removed earlier', async () => {
  const { a, b, silent } = await interrupt();
  for (const node of [a, b]) await fixture.cluster.kill(node);
  fixture.cluster.remove(silent);
  for (const node of [a, b]) await fixture.cluster.boot(node);
  await until('the name is released', () => [a, b].every(isReleased));
});

it('warns, and releases the name on all holders when an operator cancels the session', async () => {
  const { a, b, silent, sid } = await interrupt();
  expect(warningsAt(b)).toEqual([
    expect.stringMatching(
      `^the creation of key ${name} is waiting for ${silent.peerId}; .*session cancel ${sid.slice(0, 16)}`,
    ),
  ]);
  // Neither later sessions nor an exhausted quota of refusals may prevent that.
  const { sessions } = b.deps;
  const { signed, parties } = sessions.get(sid)!;
  for (let i = 0; i <= MAX_HISTORY; i++) {
    const later = { ...signed, sid: i.toString(16).padStart(64, '0') as SessionId };
    await sessions.register(later, parties, 3, { participating: false, sync: false });
  }
  sessions.refusals.hasQuota = () => false;
  await b.party.sessions.cancel(sid);
  expect(isReleased(b)).toBe(true);
  await until('the name is released', () => isReleased(a));
  await expect(b.party.sessions.cancel(sid)).rejects.toMatchObject({ code: 'CONFLICT' });

  // The silent holder never stored the certificate, and learns that the others gave up.
  await fixture.cluster.boot(silent);
  await until('the name is released', () => isReleased(silent));
  expect(await create(a, [a, b, silent])).toMatchObject({ status: 'active' });
});

it('resolves the name to a key that other hosts created meanwhile', async () => {
  const { a } = await interrupt();
  const others = [await fixture.cluster.admit(), await fixture.cluster.admit()];
  for (const node of others) await fixture.cluster.boot(node);
  const { keyId } = await create(others[0]!, others);
  await until('it has the key', () => a.deps.keyring.byName(name).length > 0);
  expect(a.party.key(name).keyId).toBe(keyId);
});
