/** Tests which keys get their own version in the transit API. */

import { afterEach, expect, it } from 'vitest';
import type { Call } from '../../../src/api/core/operation.ts';
import { decryptInTime } from '../../../src/api/operations/transit.ts';
import { noDepartures } from '../../support/departures.ts';
import { forever, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

function create(name: string, suite = 'tdh2', holders = [0, 1]) {
  const participants = holders.map((i) => cluster.node(i).peerId);
  return cluster.node(0).party.createKey({ name, suite, threshold: 2, participants }, forever());
}

it('gives each tdh2 key after the first its own version, which refreshes keep', async () => {
  cluster = await TestCluster.start(2);
  const versionOf = async (name: string, suite?: string) =>
    (await create(name, suite)).transitVersion ?? 1;
  expect([await versionOf('first'), await versionOf('signing', 'ed25519')]).toEqual([1, 1]);
  const second = await create('second');
  expect(new Set([1, second.transitVersion ?? 1, await versionOf('third')]).size).toBe(3);
  const views = () => cluster.nodes.map(({ party }) => party.key('second'));
  for (let epoch = 1; epoch <= 3; epoch++) {
    await cluster.node(0).party.changeKey({ key: 'second' }, forever());
    await until('the refresh', () => views().every((key) => key.epoch === epoch));
  }
  const kept = { transitVersion: second.transitVersion, commitmentRound: true };
  expect(views()).toMatchObject([kept, kept]);
});

it('warns about a switch between two keys that both have version 1', async () => {
  cluster = await TestCluster.start(3);
  // Each is the first key when it is proposed.
  for (const key of await Promise.all([create('first'), create('second')]))
    expect(key).not.toHaveProperty('transitVersion');
  expect(await create('third')).toHaveProperty('transitVersion');

  const { party, clock, deps, log } = cluster.node(0);
  const context = {
    clock,
    log: deps.log,
    node: { party, departures: noDepartures, roster: { status: 'member' } },
    settings: { effective: { config: { sessionTimeout: 60_000 } } },
  };
  const empty = new Uint8Array();
  const { ciphertext } = party.encrypt('first', {
    label: '',
    plaintext: empty,
    associatedData: empty,
  });
  const body = {
    ciphertext: Buffer.from(ciphertext).toString('base64'),
    label: '',
    associatedData: '',
  };
  async function warningFor(name: string): Promise<string | undefined> {
    const call: Partial<Call> = {
      params: { name },
      body,
      grant: 'owner',
      caller: 'owner',
      signal: forever(),
    };
    return (await decryptInTime(clock.now()).run(context, call as Call)).warning;
  }
  for (const name of ['first', 'third', 'missing']) expect(await warningFor(name)).toBeUndefined();
  expect(await warningFor('second')).toMatch(/key first, which has the same version as key second/);
  expect(log.filter((line) => line.includes('depends on its previous key'))).toHaveLength(1);
});
