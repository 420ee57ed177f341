/**
 * One voter obtains second approvals, removes the other holders of a key and keeps running. Their operators undo that on real
 * daemons, following docs/how-to/manage-hosts.md.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RosterEntryView } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import {
  agreedLeader,
  chainOf,
  haveVoters,
  oneChain,
  rosterOf,
  sameRoster,
} from '../support/election.ts';
import { steps } from '../support/pages.ts';

const plaintext = btoa('secret');
let cluster: Cluster;
let [attic, cellar, office, shed] = [] as unknown as [TestNode, TestNode, TestNode, TestNode];
let ciphertext: string;
let goodEpoch: number;

const decrypt = (node: TestNode) =>
  node.post<{ plaintext: string }>('/v1/decrypt', { key: 'unseal', ciphertext });
const rollBack = (node: TestNode): Promise<string> => {
  const filled = { attic: 'n1', cellar: 'n2', office: 'n3' };
  return type(node, `EPOCH=${goodEpoch}\n${steps('rollback:recover', filled)}`, 'lab\n');
};

beforeAll(async () => {
  cluster = await Cluster.start(3);
  [attic, cellar, office] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  goodEpoch = (await haveVoters(cluster.nodes, 3)).epoch;
  await attic.post('/v1/keys', { name: 'unseal', suite: 'tdh2', threshold: 2, parties: 3 });
  ({ ciphertext } = await attic.post<{ ciphertext: string }>('/v1/keys/unseal/encrypt', {
    plaintext,
  }));
}, 300_000);
afterAll(() => cluster?.stop());

it('one voter removes the others, which then name the command that helps', async () => {
  await cluster.change(office, 'remove', cellar);
  shed = await cluster.add('persistent', {}, attic);
  await haveVoters([attic, office, shed], 3);
  // Fill the cache with entries that will be undone.
  await chainOf(attic);
  await cluster.second(office, 'remove', attic);
  await office.post('/v1/roster/remove', { peer: attic.peerId, force: true });
  const advice = `bzzz roster recover --voters HOST,... --from-epoch ${goodEpoch} `;
  for (const node of [attic, cellar]) {
    await until('it knows', async () =>
      JSON.stringify(await node.get('/v1/status')).includes(advice),
    );
    const error = { code: 'REMOVED_FROM_ROSTER', hint: expect.stringContaining(advice) };
    await expect(decrypt(node)).rejects.toMatchObject(error);
  }
  expect((await attic.cli(['doctor', '--json'])).stdout).toContain(advice);
  expect(await type(attic, steps('rollback:history'))).toMatch(/remove +n2[\s\S]*remove +n1/);
}, 300_000);

it('the removed holders roll back the roster and decrypt again', async () => {
  const mistake = ['roster', 'recover', '--voters', 'n1,n2', '--from-epoch', '3', '--yes', 'lab'];
  expect(await attic.json(mistake)).toMatchObject({ state: 'waiting' });
  await attic.json(['roster', 'recover', '--cancel']);
  await expect(decrypt(attic)).rejects.toMatchObject({ code: 'REMOVED_FROM_ROSTER' });

  expect(await rollBack(cellar)).toMatch(/will be undone[\s\S]*remove +n2[\s\S]*state +waiting/);
  // Neither daemon restarts, so their message channel must survive the removal.
  await until('it still waits', async () =>
    JSON.stringify(await cellar.get('/v1/status')).includes(`--without ${office.peerId}`),
  );
  expect(await rollBack(attic)).toMatch(/Excluded: n3 .*, n4 /);
  await agreedLeader([attic, cellar]);
  for (const node of [attic, cellar]) expect(await decrypt(node)).toMatchObject({ plaintext });

  await until('the exclusions', async () => (await rosterOf(cellar)).epoch === goodEpoch + 4);
  const entries = await cellar.get<RosterEntryView[]>(`/v1/roster/history?after=${goodEpoch + 1}`);
  // An exclusion is postponed until the second endorser has the recovery, so their order varies.
  expect(entries.map(({ change, hosts }) => `${change} ${hosts[0]?.name}`).sort()).toEqual([
    'admit n4',
    'remove n3',
    'remove n4',
  ]);
  await sameRoster([attic, cellar]);
  await oneChain([attic, cellar]);
  const invitations = await attic.get<{ state: string }[]>('/v1/invitations');
  expect(invitations.map(({ state }) => state)).toEqual(['used', 'used', 'revoked']);
  await expect(
    office.post('/v1/decrypt', { key: 'unseal', ciphertext, timeoutMs: 1_000 }),
  ).rejects.toThrow();
  expect(await rollBack(attic)).toMatch(/No roster entries will be undone[\s\S]*state +done/);
}, 300_000);

it('a host from an undone entry joins again', async () => {
  await office.kill();
  await rollBack(shed);
  const { invitation } = await cellar.post<{ invitation: string }>('/v1/invitations');
  await cluster.join(shed, invitation);
  await haveVoters([attic, cellar, shed], 3);
}, 300_000);

it('two operators who start a replacement at the same moment both approve it', async () => {
  const spare = await cluster.add();
  await sameRoster([attic, cellar]);
  await spare.kill();
  const request = { old: spare.peerId, new: shed.peerId, changes: [] };
  await Promise.all(
    [attic, cellar].map(async (node) => {
      const { decisions } = await node.post<{ decisions: object[] }>('/v1/replacements', request);
      expect(decisions).toContainEqual(
        expect.objectContaining({ peerId: node.peerId, state: 'approved' }),
      );
    }),
  );
  await Promise.all(
    [attic, cellar].map((node) => node.json(['roster', 'replace', 'n3', 'n4', '--yes', 'n3'])),
  );
  await until('the new holder decrypts', async () => (await decrypt(shed)).plaintext === plaintext);
}, 300_000);
