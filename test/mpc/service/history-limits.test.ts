/** Tests the limits on key changes, and the warnings about a key's history. */
import { expect, it, onTestFinished } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { sentenceOf } from '../../../src/base/warning.ts';
import { noticeRows } from '../../../src/cli/commands/texts/key-notices.ts';
import { orderKeys } from '../../../src/frontends/ssh-agent/offered-keys.ts';
import { checkRulesFit, historyUsage } from '../../../src/mpc/certificate/capacity.ts';
import { createChange, decodeChange } from '../../../src/mpc/certificate/consents.ts';
import { encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import type { PendingChange } from '../../../src/mpc/changes/pending-change.ts';
import { checkChangeQuota } from '../../../src/mpc/changes/quota.ts';
import { keyConfigOf, withKeyConfig } from '../../../src/mpc/key-config.ts';
import { createEntry } from '../../../src/mpc/keys/key-entry.ts';
import { parseRules } from '../../../src/mpc/policy/formats/rule-text.ts';
import { manyCertificates } from '../../support/many-keys.ts';
import { testRandom } from '../../support/world.ts';
import { clusterId, forever, type TestNode, until } from './cluster.ts';
import { consented, converged, entryAt, idsOf, KeyFixture, key, sign } from './key-fixture.ts';

async function start(...args: Parameters<typeof KeyFixture.start>): Promise<KeyFixture> {
  const fixture = await KeyFixture.start(...args);
  onTestFinished(() => fixture.cluster.stop());
  return fixture;
}

const notices = ({ party }: TestNode, name = key): string =>
  noticeRows(party.key(name), (peer) => peer).join('\n');

const random = testRandom('rules');

/** About 1 KiB of rules that hardly compress. */
const newRules = () =>
  parseRules([
    'raw',
    ...Array.from(
      { length: 7 },
      () => `ssh-login:user=u${Buffer.from(random.bytes(75)).toString('base64url')}`,
    ),
  ]);

/** Applies rule changes on all hosts until `check` throws. */
async function fill({ nodes }: KeyFixture, check: typeof checkRulesFit): Promise<void> {
  const { state, key: first } = entryAt(nodes[0]);
  const changes = [...state.changes];
  const certificate = () => encodeParts({ links: state.links, changes });
  expect(() => {
    for (let info = first; changes.length < 256;) {
      const config = { ...keyConfigOf(info), allow: newRules() };
      const change = consented(info, changes.length, config, nodes.slice(0, 2));
      check(
        createEntry({ ...state, changes, config: keyConfigOf(info) }, entryAt(nodes[0])),
        decodeChange(change.body),
      );
      changes.push(change);
      info = withKeyConfig(info, config);
    }
  }).toThrow(/no room/);
  for (const { deps } of nodes) await deps.keyring.add(certificate());
}

const upTo =
  (bytes: number): typeof checkRulesFit =>
  ({ certificate }) => {
    if (certificate.length > bytes) throw new Error('no room');
  };

const upToUsage =
  (fraction: number): typeof checkRulesFit =>
  (entry) => {
    if (historyUsage(entry) > fraction) throw new Error('no room');
  };

it('rule changes leave room for a refresh and three reshares, and warn beforehand', async () => {
  const fixture = await start(4);
  const [a, b, c, d] = fixture.nodes;
  await fill(fixture, upToUsage(0.7));
  expect(a.party.historyWarnings()).toEqual([]);
  await fill(fixture, upToUsage(0.75));
  expect(a.party.historyWarnings().map(sentenceOf)).toEqual([
    expect.stringContaining('75% of the space'),
  ]);
  await fill(fixture, checkRulesFit);
  expect(notices(a)).toMatch(/9\d% full/);
  await expect(a.party.changeRules({ key, limits: { perMinute: 77 } }, forever())).rejects.toThrow(
    /no room/,
  );
  await a.party.changeKey({ key }, forever());
  for (const [i, third] of [d, c, d].entries()) {
    await converged(fixture.nodes, i + 1);
    await a.party.changeKey(
      { key, participants: idsOf([a, b, third]), timeoutMs: 60_000 },
      forever(),
    );
  }
  expect(entryAt(a).key.epoch).toBe(4);
});

it('the last changes by number are reserved for three reshares and the retirement', async () => {
  const [node] = (await start(3)).nodes;
  const entry = entryAt(node);
  const check = (changeCount: number, edit: object | null) => () =>
    checkRulesFit(
      { ...entry, changeCount },
      createChange(entry.key, changeCount, edit && { ...keyConfigOf(entry.key), ...edit }),
    );
  expect(check(251, { limits: { perMinute: 77 } })).not.toThrow();
  expect(check(252, { limits: { perMinute: 77 } })).toThrow(/no room/);
  expect(check(254, { threshold: 3 })).not.toThrow();
  expect(check(255, { threshold: 3 })).toThrow(/maximum number/);
  expect(check(255, null)).not.toThrow();
});

it('a key that an earlier release filled can be reshared again', async () => {
  const fixture = await start(4);
  const [a, b, c, d] = fixture.nodes;
  await fill(fixture, upTo(LIMITS.recordBytes - 9_000));
  await fixture.restart(a, b, c);
  expect(entryAt(a).isCompacted).toBe(false);
  for (const [i, third] of [d, c, d].entries()) {
    await a.party.changeKey(
      { key, participants: idsOf([a, b, third]), timeoutMs: 60_000 },
      forever(),
    );
    await converged([a, b, third], i + 1);
  }
  expect(entryAt(a).isCompacted).toBe(true);
  await sign(d, 'still works');
});

it('a key whose certificate is full can be used, repaired and retired', async () => {
  const fixture = await start(3);
  const [a, b, c] = fixture.nodes;
  await fill(
    fixture,
    (entry, ...rest) => entry.isCompacted && upTo(LIMITS.recordBytes - 9_000)(entry, ...rest),
  );
  c.disk.delete(`shares!a/${entryAt(c).key.keyId}`);
  await fixture.restart(a, b, c);
  expect(notices(a)).toContain('100% full');
  await expect(a.party.changeKey({ key }, forever())).rejects.toMatchObject({
    hint: expect.stringContaining('can still be used, repaired and retired'),
  });
  await a.party.repairKey({ key, peer: c.peerId }, forever());
  await sign(c, 'still works');
  await a.party.retireKey({ key });
  await until('it is retired', () => entryAt(c).retirement !== undefined);
});

it("other members' open changes cannot use up a holder's slot", async () => {
  const [holder, , , requester] = (await start(4)).nodes;
  const { key: info } = entryAt(holder);
  const by = (initiator: string) => ({ initiator, change: { keyId: info.keyId } }) as PendingChange;
  const flood = Array.from({ length: 512 }, (_, i) => by(`member ${i % 8}`));
  const check = (peer: PeerId, open: readonly PendingChange[]) => () =>
    checkChangeQuota(info, peer, { open, denied: [] }, 0);
  expect(check(holder.peerId, flood)).not.toThrow();
  expect(check(holder.peerId, [...flood, by(holder.peerId)])).toThrow(/too many pending/);
  expect(check(requester.peerId, flood)).toThrow(/too many pending/);
});

it('a failed reshare is shown as undecided, with its recipients, until another completes', async () => {
  // With a third consent, two hosts could start the reshare, and the retry could leave out b.
  const fixture = await start(4, {}, { consents: (name) => name === 'node1' });
  const [a, b, faulty, d] = fixture.nodes;
  const participants = idsOf([a, faulty, d]);
  await fixture.withheldLink(faulty, () => a.party.changeKey({ key, participants }, forever()));
  const id = a.party.key(key).changes![0]!.sessionId;
  for (const { party, deps } of [a, b]) {
    // The denial is recorded, but only the cancellation stops a reshare that has begun.
    await party.sessions
      .deny(id, 'called off')
      .catch(({ details }) => expect(details.tooLate).toBe(true));
    await party.sessions
      .cancel(deps.keyring.reshares.get(entryAt(a).key.keyId)!.sid)
      .catch(({ code }) =>
        // The proposer's cancellation may have ended the session here already.
        expect(code).toBe('CONFLICT'),
      );
  }
  await until('it is undecided', () => a.party.key(key).undecidedReshare !== undefined);
  await fixture.restart(a);
  expect(new Set(a.party.key(key).undecidedReshare?.recipients)).toEqual(new Set(participants));
  expect(notices(a)).toContain(d.peerId);
  expect(a.party.historyWarnings().map(sentenceOf)).toEqual([
    expect.stringContaining('a failed reshare'),
  ]);
  const reshare = () =>
    a.party.changeKey({ key, participants: idsOf([a, b]), timeoutMs: 60_000 }, forever());
  // The stopped holder may have completed the first reshare.
  await expect(reshare()).rejects.toMatchObject({
    details: { waitingFor: expect.arrayContaining([faulty.peerId]) },
  });
  fixture.cluster.remove(faulty);
  await reshare();
  expect(a.party.key(key).undecidedReshare).toBeUndefined();
});

it('a fake key is shown as a duplicate, and SSH uses the real key', async () => {
  const { nodes } = await start(5, { purpose: 'ssh' });
  const [a, , ...forgers] = nodes;
  const { groupKey, commitments, verifyingShares, keyId } = entryAt(a).key;
  const [fake] = manyCertificates(
    1,
    clusterId,
    forgers.map(({ signer }) => signer),
    testRandom('fake'),
    {
      outcome: { groupKey, commitments, verifyingShares },
      called: () => 'fake',
    },
  );
  for (const { deps } of nodes) await deps.keyring.add(fake!.certificate);
  await a.party.redundancy.check();
  expect(a.party.key(key).duplicate).toEqual({ keyId: fake!.keyId, proven: true });
  expect(notices(a, 'fake')).toMatch(new RegExp(`${keyId}.*have not proved`));
  const views = a.party.keys().map((view) => ({ ...view, purpose: 'ssh' }));
  expect(orderKeys(views).map(({ name }) => name)).toEqual([key]);
  await a.party.forgetKeys({ key: 'fake' });
  expect(a.party.key(key).duplicate).toBeUndefined();
});

it('a holder that has stopped the key cannot block its removal', async () => {
  const { nodes } = await start(4);
  const [a, b, c, d] = nodes;
  await c.party.stopKey(key);
  await a.party.changeKey({ key, participants: idsOf([a, b, d]), timeoutMs: 60_000 }, forever());
  await converged([a, b, d], 1);
  expect(a.party.keysHeldBy(c.peerId)).toEqual([]);
});
