/** Tests that operators can run the same key command on several hosts at the same time. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { forever, type TestNode, until } from './cluster.ts';
import { converged, entryAt, idsOf, KeyFixture, key, sign } from './key-fixture.ts';

let fixture: KeyFixture;
let holders: [TestNode, TestNode, TestNode];
beforeEach(async () => {
  fixture = await KeyFixture.start(4, {}, { consents: () => false });
  const [a, b, c] = fixture.nodes;
  holders = [a, b, c];
  await until('all have shares', () =>
    holders.every(({ party }) => party.key(key).status === 'active' && !party.runningSessions),
  );
  fixture.cluster.net.delayMs = 10;
});
afterEach(() => fixture.cluster.stop());

type Command = (node: TestNode) => Promise<unknown>;

const rules: Command = ({ party }) =>
  party.changeRules({ key, limits: { perMinute: 77 } }, forever());
const refresh: Command = ({ party }) => party.changeKey({ key }, forever());
const reshare: Command = ({ party }) =>
  party.changeKey({ key, participants: idsOf(fixture.nodes), timeoutMs: 60_000 }, forever());

/** Runs a command on two holders at once, and on the third when `third` resolves. */
async function race(command: Command, third: (others: Promise<unknown>) => Promise<unknown>) {
  const [a, b, c] = holders;
  const others = Promise.all([command(a), command(b)]);
  await Promise.all([others, third(others).then(() => command(c))]);
}

const sessionStarted = () => until('a session runs', () => holders[2].party.runningSessions > 0);

describe.each<[string, (others: Promise<unknown>) => Promise<unknown>]>([
  ['at the same moment', async () => {}],
  ['while the others are at work', () => sleep(25)],
  ['just too late', (others) => others.then(() => converged(holders))],
])('if the third operator acts %s', (_when, third) => {
  it('`key rules` makes one change', async () => {
    await race(rules, third);
    await converged(holders);
    expect(entryAt(holders[0])).toMatchObject({
      changeCount: 1,
      key: { limits: { perMinute: 77 } },
    });
  });

  it('`key reshare` makes one epoch', async () => {
    await race(reshare, third);
    await converged(fixture.nodes, 1);
    expect(entryAt(holders[0])).toMatchObject({ changeCount: 1, key: { epoch: 1 } });
  });

  it('`key retire` retires the key', async () => {
    await race(({ party }) => party.retireKey({ key }), third);
    await until('it is retired', () => holders.every((node) => entryAt(node).retirement));
  });

  it('`key refresh` succeeds', async () => {
    await race(refresh, third);
    await converged(holders, 1);
    await sign(holders[0], 'after');
  });

  it('`key repair` succeeds', async () => {
    const [lost] = holders;
    lost.disk.delete(`shares!a/${entryAt(lost).key.keyId}`);
    await fixture.restart(lost);
    await race(({ party }) => party.repairKey({ key, peer: lost.peerId }, forever()), third);
    expect(lost.party.key(key).status).toBe('active');
  });

  it('`approve` succeeds', async () => {
    const requested = rules(holders[0]);
    await until('all are asked', () => holders.every(({ party }) => party.key(key).changes));
    const id = holders[0].party.key(key).changes![0]!.sessionId;
    await race(({ party }) => party.sessions.approve(id).then(() => requested), third);
    await converged(holders);
    await expect(holders[2].party.sessions.deny(id, '')).rejects.toMatchObject({
      why: 'the change has already taken effect',
    });
  });
});

it.each([
  ['reshare', reshare],
  ['refresh', refresh],
])('a %s that is requested during its session shares the result', async (_name, command) => {
  const [a, b, c] = holders;
  const others = Promise.all((command === reshare ? [a, b] : [a]).map(command));
  await sessionStarted();
  expect(await command(c)).toMatchObject({ epoch: 1 });
  await others;
});

it('the `key retire` that completes the quorum reports the confirmed retirement', async () => {
  const [a, b] = holders;
  await a.party.retireKey({ key });
  await until('b is asked', () => b.party.key(key).changes !== undefined);
  const view = await b.party.retireKey({ key });
  expect([view.changes, view.lastChange?.confirmed]).toEqual([undefined, true]);
});
