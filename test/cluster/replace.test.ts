/**
 * Replaces a lost host on real daemons, following docs/how-to/replace-a-host.md. `TEST_REPLACE_KEYS`
 * sets the number of keys.
 */
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { AuditRow } from '../../src/audit/row.ts';
import type { ReplacementView } from '../../src/mpc/api/replacements.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { freePort } from '../support/free-port.ts';
import { steps } from '../support/pages.ts';

const KEYS = Number(process.env.TEST_REPLACE_KEYS ?? 12);
const TIMEOUT_MS = 300_000 + KEYS * 5_000;
const SUITES = ['ed25519', 'ecdsa-secp256k1', 'tdh2', 'ecdsa-p256', 'x25519', 'secp256k1'];

let cluster: Cluster;
let [attic, cellar, office, shed] = [] as unknown as [TestNode, TestNode, TestNode, TestNode];
const REPLACE = ['roster', 'replace', 'n3', 'n4'];

const notifications: { event: string; text: string }[] = [];
const receiver = createServer(async (request, response) => {
  notifications.push((await json(request)) as (typeof notifications)[number]);
  response.end();
});

const planOn = (node: TestNode): Promise<ReplacementView> =>
  node.get('/v1/replacements/plan?old=n3&new=n4');
const movedOn = async (node: TestNode): Promise<number> =>
  (await planOn(node)).keys.filter(({ state }) => state === 'done').length;
const publicKeysOn = async (node: TestNode): Promise<readonly string[]> =>
  (await node.get<KeyView[]>('/v1/keys')).map(({ publicKey }) => publicKey);

beforeAll(async () => {
  const [port, hookPort] = [await freePort(), await freePort()];
  receiver.listen(hookPort, '127.0.0.1');
  cluster = await Cluster.start(3, { BZZZ_NOTIFY_URL: `http://127.0.0.1:${hookPort}/` }, (i) =>
    i === 1
      ? {
          prefix: ['env', `BZZZ_HTTP_LISTEN=127.0.0.1:${port}`],
          listen: `/ip4/127.0.0.1/tcp/${port}`,
        }
      : undefined,
  );
  [attic, cellar, office] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  for (let i = 0; i < KEYS; i++) {
    const suite = SUITES[i] ?? 'ed25519';
    await attic.post('/v1/keys', { name: `key-${i}`, suite, threshold: 2, parties: 3 });
  }
  const alice = { name: 'alice', may: ['read', 'replace'] };
  const { token } = await cellar.post<{ token: string }>('/v1/tokens', alice);
  writeFileSync(join(cellar.home, 'alice.token'), token, { mode: 0o600 });
  await attic.post('/v1/keys', { name: 'all-three', suite: 'ed25519', threshold: 3, parties: 3 });
  await office.kill();
  await until('a leader', () => attic.post('/v1/invitations').catch(() => undefined));
  shed = await cluster.add();
  await cluster.meshed();
}, TIMEOUT_MS);
afterAll(async () => {
  await cluster?.stop();
  receiver.close();
});

it('changes nothing for a dry run, bad arguments, a missing confirmation or a token', async () => {
  const { stdout } = await attic.cli([...REPLACE, '--dry-run']);
  expect(stdout).toContain(`${KEYS} keys will have holders n1, n2, n4 (2 of 3)\n  key-0 `);
  expect(stdout).toContain('n3 will be removed from the cluster first.');
  expect(stdout).toMatch(/^1 key cannot be moved: too few holders remain.*\n {2}all-three$/m);
  for (const [hosts, text] of [
    ['n3 n3', 'specified twice'],
    ['n1 n4', 'cannot replace itself'],
    ['n3,n2 n4', 'one new host for each'],
    ['n3 nobody', 'not found'],
    ['n3 n4', '--yes n3'],
  ] as const) {
    const { code, stderr } = await attic.cli(['roster', 'replace', ...hosts.split(' ')]);
    expect([code === 0, stderr]).toEqual([false, expect.stringContaining(text)]);
  }
  const byToken = type(cellar, 'bzzz --token-file alice.token roster replace n3 n4 --yes n3');
  await expect(byToken).rejects.toThrow('restricted to the user that runs the daemon');
  expect(await planOn(attic)).toMatchObject({ requested: false, decisions: [] });
  expect((await attic.get<{ members: unknown[] }>('/v1/roster')).members).toHaveLength(4);
});

it(
  'one command and one approval move all keys, although the requester is killed halfway',
  async () => {
    const before = await publicKeysOn(attic);
    const names = { office: 'n3', shed: 'n4' };
    // The token below approves only the keys.
    await cluster.second(attic, 'remove', office);
    const refused = await attic.cli([...REPLACE, '--yes', 'n3']);
    expect([refused.code, refused.stderr]).toEqual([
      8,
      expect.stringContaining('threshold: all-three'),
    ]);
    const forced = `${steps('recovery:replace', names).trim()} --force`;
    const requested = type(attic, forced, 'n3\n').catch(String);
    await until('the request', async () => (await planOn(cellar)).pending);
    const listed = await cellar.cli(['session', 'ls']);
    expect(listed.stdout).toContain('pending approval: bzzz roster replace n3 n4\n');

    const asked = () => notifications.filter(({ event }) => event === 'approval.pending');
    await until('the webhook', async () => asked().length > 0);
    const approved = type(cellar, steps('recovery:approve', names), 'n3\n').catch(String);
    await until('the approval', async () => (await planOn(cellar)).decisions.length === 2);
    const startMs = performance.now();
    await until('half', async () => (await movedOn(cellar)) >= KEYS / 2, TIMEOUT_MS, 5 * KEYS);
    await attic.kill();
    const halfMs = performance.now() - startMs;
    const movedAtKill = await movedOn(cellar);
    expect(movedAtKill).toBeLessThan(KEYS);
    // Stay down long enough for the requester's command to fail a poll.
    await sleep(6_000);
    await attic.start();

    const printed = await approved;
    expect(printed).toContain(`moved ${KEYS} of ${KEYS + 1} keys`);
    const seconds = [halfMs, performance.now() - startMs].map((ms) => (ms / 1_000).toFixed(1));
    process.stdout.write(
      `killed after ${movedAtKill} keys and ${seconds[0]} s; moved ${KEYS} keys in ${seconds[1]} s; load ${loadavg()[0]}\n`,
    );
    expect(printed).toMatch(/lack the new shares.*snapshot save/);
    expect(printed).toContain('1 key could not be moved');
    // The requester's command waits for its daemon to return.
    expect(await requested).toMatch(/n3 will be removed from the cluster first[^$]*snapshot save/);
    // Running the command again needs no approval.
    const again = await attic.cli([...REPLACE, '--json']);
    expect(again.code).toBe(8);
    const { keys } = JSON.parse(again.stdout) as ReplacementView;
    expect(keys.filter(({ state }) => state !== 'done')).toMatchObject([{ name: 'all-three' }]);
    const { rows } = await cellar.get<{ rows: AuditRow[] }>('/v1/audit?action=replacement.approve');
    expect(rows).toMatchObject([{ actor: 'token alice', details: { keys: KEYS } }]);

    expect(asked()).toMatchObject([
      {
        text: expect.stringMatching(`moving ${KEYS} keys from n3 to n4.*bzzz roster replace n3 n4`),
      },
    ]);

    await attic.kill();
    expect(await publicKeysOn(shed)).toEqual(before);
    for (const key of ['key-0', `key-${KEYS - 1}`])
      await shed.post('/v1/sign', { key, message: '01' });
  },
  TIMEOUT_MS,
);

it('the removed host keeps its name', async () => {
  expect((await shed.cli(['key', 'show', 'all-three'])).stdout).toContain(
    'persistent (n3, removed)',
  );
  expect((await shed.cli(['roster'])).stdout).toMatch(/^REMOVED PEER +NAME\n\S+ +n3$/m);
  const audit = await cellar.cli(['audit', '--peer', 'n3', '--action', 'roster.removed']);
  expect(audit.stdout).toContain('n3 (removed)');
});

it('a denial fails once the keys have moved', async () => {
  const { code, stderr } = await cellar.cli([...REPLACE, '--deny']);
  expect([code, stderr]).toEqual([8, expect.stringContaining('did not stop the replacement')]);
});
