/** Tests that a completed key change never expires, while an abandoned one does. */
import { expect, it, onTestFinished } from 'vitest';
import type { KeyId } from '../../../src/base/brands.ts';
import { signConfirmation } from '../../../src/mpc/certificate/confirmation.ts';
import { decodeChange } from '../../../src/mpc/certificate/consents.ts';
import { configHashAfter } from '../../../src/mpc/certificate/history.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import { amendCertificate } from '../../support/certificates.ts';
import { clusterId, forever, restoreDisk, type TestNode, until } from './cluster.ts';
import { consented, converged, entryAt, idsOf, KeyFixture, key, sign } from './key-fixture.ts';

async function start(count: number): Promise<KeyFixture> {
  const fixture = await KeyFixture.start(count);
  onTestFinished(() => fixture.cluster.stop());
  return fixture;
}

function monthsLater(nodes: readonly TestNode[]): void {
  for (const { clock } of nodes) clock.wallMs = () => Date.now() + 100 * 86_400_000;
}

const setRate = ({ party }: TestNode, perMinute: number) =>
  party.changeRules({ key, limits: { perMinute } }, forever());

const confirmedAt = (node: TestNode): Promise<void> =>
  until('the change is confirmed', () => node.party.key(key).lastChange?.confirmed === true);

it.each<[string, (node: TestNode) => Promise<unknown>]>([
  ['new rules', ({ party }) => party.changeRules({ key, limits: { messageBytes: 1 } }, forever())],
  ['a retirement', ({ party }) => party.retireKey({ key, wipe: true })],
])('a returning holder learns of %s from the one honest holder', async (_what, change) => {
  const fixture = await start(3);
  const { cluster, nodes } = fixture;
  const [honest, returning, faulty] = nodes;
  const before = new Map(faulty.disk);
  await cluster.kill(returning);
  await change(honest);
  await confirmedAt(honest);
  await cluster.kill(faulty);
  monthsLater(nodes);
  await fixture.restart(honest);
  await cluster.boot(returning);
  await converged([honest, returning]);
  expect(returning.party.historyWarnings()).toEqual([]);

  // The faulty holder goes back to the old rules, and ignores every correction.
  restoreDisk(faulty, before);
  const corrections: readonly string[] = [TOPICS.certificates, TOPICS.keyState];
  cluster.net.tamper = ({ topic }) => (corrections.includes(topic) ? 'drop' : 'pass');
  await cluster.boot(faulty);
  await expect(sign(faulty, 'forbidden')).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
  expect(entryAt(faulty).changeCount).toBe(0);
});

it('a returning holder and a new member follow a series of changes from one holder', async () => {
  const { cluster, nodes } = await start(5);
  const [a, b, returning, d, newcomer] = nodes;
  for (const node of [returning, newcomer]) await cluster.kill(node);
  await setRate(a, 1);
  await a.party.changeKey({ key, participants: idsOf([a, b, d]) }, forever());
  await converged([a, b, d], 1);
  await setRate(d, 2);
  await setRate(d, 3);
  await d.party.changeKey({ key }, forever());
  for (const node of [a, b]) await cluster.kill(node);
  monthsLater(nodes);
  newcomer.disk.clear();
  for (const node of [returning, newcomer]) await cluster.boot(node);
  await until('the new member has the key', () => newcomer.deps.keyring.size === 1);
  await converged([d, returning, newcomer], 2);
  expect(entryAt(returning).key.limits).toEqual({ perMinute: 3 });
});

it.each([
  ['that an earlier release applied', undefined],
  ['whose stored confirmations are corrupt', Uint8Array.of(0xff)],
])('a change %s is confirmed when the holders next meet', async (_what, row) => {
  const { cluster, nodes } = await start(3);
  const [a, b, returning] = nodes;
  await cluster.kill(returning);
  const { keyId } = await setRate(a, 1);
  await confirmedAt(b);
  await cluster.stop();
  for (const { disk } of [a, b]) {
    expect(disk.delete(`keys!k/${keyId}`)).toBe(true);
    if (row !== undefined) disk.set(`keys!k/${keyId}`, row);
  }
  monthsLater(nodes);
  await cluster.boot(a);
  expect(a.party.key(key).lastChange?.confirmed).toBe(false);
  await cluster.boot(b);
  await confirmedAt(a);
  await cluster.kill(b);
  await cluster.boot(returning);
  await converged([a, returning]);
});

it('an expired change needs confirmations of that change from a threshold of holders', async () => {
  const { nodes } = await start(4);
  const [a, b, faulty, outsider] = nodes;
  const { key: info, certificate, configHash } = entryAt(a);
  const change = consented(info, 0, { ...keyConfigOf(info), limits: { perMinute: 77 } }, [
    a,
    faulty,
  ]);
  const changed = amendCertificate(certificate, change, clusterId);
  const hash = configHashAfter(decodeChange(change.body));
  const by = ({ signer }: TestNode, config = hash, keyId = info.keyId) =>
    signConfirmation(keyId, config, clusterId, signer).envelope;
  const isAdopted = async (second: Uint8Array) => {
    const source = { from: faulty.peerId, confirmations: [by(faulty), second] };
    return (await b.deps.keyring.add(changed, source)).added;
  };
  monthsLater(nodes);
  for (const useless of [
    by(faulty),
    by(outsider),
    by(a, configHash),
    by(a, hash, 'ab'.repeat(32) as KeyId),
    by(a).map((byte, i, all) => (i === all.length - 1 ? ~byte : byte)),
    change.consents[0]!,
  ]) {
    expect(await isAdopted(useless)).toBe(false);
  }
  expect(await isAdopted(by(a))).toBe(true);
});

it('a rule change reports the holders that have not confirmed it', async () => {
  const { cluster, nodes } = await start(3);
  const [a, b, c] = nodes;
  expect((await setRate(a, 1)).lastChange).toEqual({ confirmed: true, waitingFor: [] });
  await cluster.kill(c);
  expect((await setRate(a, 2)).lastChange).toEqual({ confirmed: true, waitingFor: [c.peerId] });
  cluster.net.tamper = ({ topic }) => (topic === TOPICS.keyState ? 'drop' : 'pass');
  expect((await setRate(a, 3)).lastChange).toEqual({
    confirmed: false,
    waitingFor: idsOf([b, c]).sort(),
  });
});
