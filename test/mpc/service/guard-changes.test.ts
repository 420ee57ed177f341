/** Adding a guard, and keeping it through the changes of a key. */

import { describe, expect, it, vi } from 'vitest';
import { syncRpc } from '../../../src/access/replication/wire.ts';
import { sha256 } from '../../../src/base/bytes.ts';
import { configToJson } from '../../../src/mpc/ca-json.ts';
import { requireListsToGuard } from '../../../src/mpc/changes/same-list.ts';
import { changeDetails } from '../../../src/mpc/review/change.ts';
import { decisionMessage } from '../../../src/mpc/runtime/decisions.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import { forever, type TestNode, until } from './cluster.ts';
import { refusedBy } from './decryption-fixture.ts';
import { converged, entryAt, idsOf, key } from './key-fixture.ts';
import { consent, recover } from './recovery-fixture.ts';
import { listsOf, plant, sign, start } from './users-fixture.ts';

const guard = { approvals: 0 };
const DIFFERENT = 'a different access list';

const rules = ({ party }: TestNode, change: object) =>
  party.changeRules({ key, ...change }, forever());
const reshare = ({ party }: TestNode, ...holders: TestNode[]) =>
  party.changeKey({ key, threshold: 2, participants: idsOf(holders) }, forever());
const create = ({ party }: TestNode, ...holders: TestNode[]) =>
  party.createKey(
    { name: 'new', suite: 'ed25519', threshold: 2, participants: idsOf(holders), guard },
    forever(),
  );

/** Makes hosts believe that every member has their list. */
function skipComparison(...nodes: TestNode[]): void {
  for (const lists of nodes.map(listsOf))
    vi.spyOn(lists, 'ask').mockResolvedValue(lists.current?.hash ?? null);
}

describe('adding a guard', () => {
  it('validates, shows and removes its approvals', async () => {
    const { a } = await start();
    const before = configToJson(entryAt(a).key);
    for (const approvals of [-1, 1.5, 17])
      await expect(rules(a, { guard: { approvals } })).rejects.toThrow('invalid number of');
    const { guardWarnings } = await rules(a, { guard: { approvals: 3 }, policy: 'auto' });
    expect(guardWarnings?.join()).toMatch(/but 2 users can approve.*one administrator alone/);
    expect(
      JSON.stringify(
        changeDetails({ before, after: configToJson(entryAt(a).key), suite: 'ed25519' }, String),
      ),
    ).toContain('3 other users must approve it; was none');
    expect((await rules(a, { guard: {} })).guard).toEqual({ approvals: 3 });
    expect((await rules(a, { limits: { perMinute: 9 } })).guard).toEqual({ approvals: 3 });
    expect(await rules(a, { guard: null })).not.toHaveProperty('guard');
  });

  it('needs the same list on the holders of a new key', async () => {
    const { a, b, c, d } = await start();
    await expect(create(d, a, b)).rejects.toMatchObject({
      message: expect.stringContaining('this host has none'),
      hint: expect.stringMatching(/access init NAME --ssh-key FILE.*access init --from FILE/),
    });
    await plant(c);
    skipComparison(a, c);
    await expect(create(a, a, b, c)).rejects.toThrow(DIFFERENT);
  });

  it('needs the same list according to each consenting host', async () => {
    const { a, b, c } = await start(undefined, {}, { consents: () => false });
    await plant(c);
    await expect(rules(a, { guard, timeoutMs: 1 })).rejects.toThrow(DIFFERENT);
    skipComparison(a);
    await expect(rules(a, { guard, timeoutMs: 1 })).rejects.toThrow('waiting for approval');
    await until('b is asked', () => b.party.sessions.waiting().length > 0);
    await expect(
      b.party.sessions.approve(b.party.sessions.waiting()[0]!.sessionId),
    ).rejects.toThrow(DIFFERENT);
  });

  it('asks each holder once for a flood of comparisons', async () => {
    const { a } = await start();
    const ask = vi.spyOn(listsOf(a), 'ask');
    const compare = () => requireListsToGuard({ ...entryAt(a).key, guard }, undefined, a.deps);
    await Promise.all(Array.from({ length: 100 }, compare));
    expect(ask.mock.calls.length).toBeLessThan(10);
  });

  it('succeeds only when every holder has confirmed it', async () => {
    const { a, c, cluster } = await start();
    cluster.net.tamper = ({ to, from, topic }) =>
      [to, from].includes(c.peerId) && topic !== syncRpc.topic ? 'drop' : 'pass';
    await expect(rules(a, { guard })).rejects.toMatchObject({
      code: 'SESSION_EXPIRED',
      details: { waitingFor: [c.peerId] },
    });
    cluster.net.tamper = () => 'pass';
    await rules(a, { guard });
    expect(entryAt(c).key.guard).toEqual(guard);
  });
});

describe('G4: a host with another list', () => {
  it('gets no share in a reshare, even of an unguarded key', async () => {
    const { a, b, d } = await start();
    await plant(d);
    await expect(reshare(a, a, b, d)).rejects.toThrow(DIFFERENT);
  });

  it('gets no share while it waits for the list in its invitation', async () => {
    const { a, b, d } = await start();
    const { direct } = a.deps;
    const request = direct.request.bind(direct);
    const waiting = syncRpc.response.encode({
      head: null,
      isSuspended: true,
      address: null,
      lists: [],
    });
    direct.request = async (to, topic, ...rest) =>
      to === d.peerId && topic === syncRpc.topic ? waiting : request(to, topic, ...rest);
    await expect(reshare(a, a, b, d)).rejects.toEqual(refusedBy('list'));
    direct.request = request;
    await reshare(a, a, b, d);
  });

  it('gets no share in a refresh of a guarded key, whatever the proposer says', async () => {
    const { a, c } = await start(guard);
    await plant(c);
    skipComparison(a, c);
    await expect(a.party.changeKey({ key }, forever())).rejects.toThrow(DIFFERENT);
  });

  it('gets no repaired share', async () => {
    const { a, c, fixture } = await start(guard);
    await plant(c);
    for (const row of c.disk.keys()) if (row.startsWith('shares!a/')) c.disk.delete(row);
    await fixture.restart(c);
    await expect(a.party.repairKey({ key, peer: c.peerId }, forever())).rejects.toThrow(DIFFERENT);
  });

  it('gets no share in a recovery, but cannot prevent one with a share that it has', async () => {
    const { a, b, c, d, restore, cluster } = await start(guard);
    for (const node of [b, d]) await plant(node);
    await cluster.kill(c);
    await restore(b);
    await expect(consent(a, [a, b, d])).rejects.toThrow(DIFFERENT);
    expect(await recover(a, b)).toEqual(['waiting', 'done']);
    expect(entryAt(b).key.guard).toEqual(guard);
  });
});

it('keeps the guard through a refresh and a reshare, to a host that was behind', async () => {
  const { a, b, c, d, first, refresh, remove } = await start(guard);
  await listsOf(d).install(first);
  await remove('ops', a, b, c);
  await refresh();
  const moved = reshare(a, a, b, d);
  await listsOf(d).ask(a.peerId);
  await moved;
  await converged([a, b, d], 2);
  await expect(sign(d, 'one', { evidence: undefined })).rejects.toEqual(refusedBy('guard'));
  await sign(d, 'one');
});

describe('G4: a host with the list of its inviter', () => {
  const unguarded = { name: 'new', suite: 'ed25519', threshold: 2 };

  /** `a` plants its list on `d`, although the owner of `b` never installed one. */
  async function planted() {
    const hosts = await start();
    await hosts.reset(hosts.b);
    await hosts.reset(hosts.d, hosts.a);
    return hosts;
  }

  it.each(['b', 'd'] as const)('joins a new key from %s only if all have it', async (proposer) => {
    const hosts = await planted();
    const { a, b, d, first } = hosts;
    const request = { ...unguarded, participants: idsOf([a, b, d]) };
    const { party } = hosts[proposer];
    await expect(party.createKey(request, forever())).rejects.toThrow('has no access list');
    await listsOf(b).install(first);
    await party.createKey({ ...request, name: 'later' }, forever());
  });

  it('takes no reshared key from a host without it', async () => {
    const { a, b, d } = await planted();
    const client = new AbortController();
    const request = { key, threshold: 2, participants: idsOf([a, b, d]) };
    const moved = expect(a.party.changeKey(request, client.signal)).rejects.toThrow();
    const events = () => d.deps.sessions.list().flatMap(({ view }) => view.events);
    await until('d refuses', () => JSON.stringify(events()).includes('no access list'), 20_000);
    client.abort();
    await moved;
    expect(entryAt(b).key.epoch).toBe(0);
  });

  it.each(['repair', 'refresh'])(
    'regains a lost share by a %s only if all have it',
    async (how) => {
      const { a, b, c, first, reset } = await start();
      await reset(b);
      for (const row of c.disk.keys()) if (row.startsWith('shares!a/')) c.disk.delete(row);
      await reset(c, a);
      const regain = () =>
        how === 'repair'
          ? c.party.repairKey({ key, peer: c.peerId }, forever())
          : c.party.changeKey({ key }, forever());
      await expect(regain()).rejects.toThrow('has no access list');
      await listsOf(b).install(first);
      await regain();
    },
  );

  it('takes no recovered key from a host without it', async () => {
    const { a, b, c, d, restore, cluster } = await planted();
    await cluster.kill(c);
    await restore(b);
    await expect(consent(d, [a, b, d])).rejects.toThrow('has no access list');
  });
});

it('imports a private key with a guard', async () => {
  const { a, b } = await start();
  const participants = idsOf([a, b]);
  const request = { name: 'imported', suite: 'ed25519', threshold: 2, participants, guard };
  await a.party.importPrivateKey(request, new Secret(sha256('a private key')), forever());
  expect(a.party.key('imported')).toMatchObject({ guard, imported: true });
});

it("refuses to import a user's SSH key", async () => {
  const { a, b } = await start();
  const request = { name: 'ssh', suite: 'ed25519', threshold: 2, participants: idsOf([a, b]) };
  const importKeyOf = (name: string) =>
    a.party.importPrivateKey(request, new Secret(sha256(`user ${name}`)), forever());
  await expect(importKeyOf('root')).rejects.toThrow('cannot import the SSH key of user root');
  await importKeyOf('stranger');
});

it('only holders can report a decision', async () => {
  const { a, b, c, d } = await start(undefined, {}, { consents: () => false });
  const failed = rules(a, { limits: { perMinute: 9 } }).catch((error: unknown) => error);
  await until('both are asked', () => [b, c].every(({ party }) => party.pendingApprovals === 1));
  const id = b.party.sessions.waiting()[0]!.sessionId;
  const report = decisionMessage.encode({ v: 1, id, state: 'approved', by: 'owner', reason: '' });
  await d.deps.direct.send(a.peerId, TOPICS.decision, report);
  await b.party.sessions.deny(id, 'untested', 'user alice');
  await c.party.sessions.deny(id, '', 'user bob');
  await failed;
  await expect
    .poll(() => a.party.sessions.get(id).decisions)
    .toEqual([
      { peerId: b.peerId, state: 'denied', by: 'user alice', reason: 'untested' },
      { peerId: c.peerId, state: 'denied', by: 'user bob' },
    ]);
});
