/** A host with a damaged data directory refuses to start, and returns as a restored host. */
import { mkdtempSync, readFileSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { salvageDataDir } from '../../../src/backup/salvage/salvage.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { RESTORATION_TABLE } from '../../../src/mpc/restoration/rows.ts';
import { resumablesOf } from '../../../src/node/resumable.ts';
import { dataDirPaths } from '../../../src/storage/datadir.ts';
import { decodeIdentity } from '../../../src/storage/identity.ts';
import { withFlippedBit } from '../../../src/storage/leveldb/crc32c.ts';
import { lastRun } from '../../../src/storage/migrations/migrate.ts';
import { initNode, joinNode } from '../../../src/storage/setup.ts';
import { approve, type Host } from '../../budget/world.ts';
import { until } from '../../net/support.ts';
import { testRandom } from '../../support/world.ts';
import { contentsOf, copyDir, fileLike, filesIn, withStore } from './files.ts';
import { createHosts, untilReady, withHost } from './stopped-host.ts';

const top = mkdtempSync(join(tmpdir(), 'bzzz-damage-'));
const original = join(top, 'attic');
const paths = dataDirPaths(join(top, 'copy', 'attic'));
const start = (): Promise<void> => withHost(paths.dir, async () => {});
const salvage = () => salvageDataDir(paths, Date.now());

beforeAll(() => createHosts(top, { hasSnapshot: false }), 120_000);
beforeEach(() => copyDir(original, paths.dir));
afterAll(() => rmSync(top, { recursive: true }));

it('signs after losing a revocation, but neither votes nor honors tokens', {
  timeout: 60_000,
}, async () => {
  const log = fileLike(paths.db, /\.log$/);
  truncateSync(log, readFileSync(log).indexOf('tokens!'));
  await expect(start()).rejects.toMatchObject({ code: 'STORE_CORRUPT' });
  const damaged = contentsOf(paths.db);
  expect(await salvage()).toMatchObject({ shares: 2 });
  expect(contentsOf(join(paths.dir, 'replaced-1/db'))).toEqual(damaged);
  expect(await withStore(paths.db, lastRun)).toBeGreaterThan(1_000_000);
  await withHost(paths.dir, async (host) => {
    const { node, call } = host;
    const suspended = resumablesOf(node).flatMap((kind) => kind.suspended());
    expect(suspended.map(({ name }) => name).sort()).toEqual(['ca', 'kept', 'list', 'stolen']);
    expect(node.abstention?.stage).toBe('voter');
    await expect(salvage()).rejects.toMatchObject({ code: 'STORE_LOCKED' });
    const signed = await withHost(
      join(top, 'cellar'),
      async (peer) => {
        await untilReady(host, peer);
        await expect(sign(host)).rejects.toThrow('was restored');
        await call('POST', '/v1/keys/release/start', {});
        return sign(host);
      },
      { BZZZ_DHT_BOOTSTRAP_NODES: node.network.addresses().join(',') },
    );
    expect(signed).toHaveProperty('signature');
  });
});

it.each(['versions!v/00', 'election!hard', 'tokens!00', 'access!log/0000000000'])(
  'starts with the undecodable row %s only after a salvage',
  { timeout: 30_000 },
  async (key) => {
    await withStore(paths.db, (root) => root.put(key, Uint8Array.of(255)));
    await expect(start()).rejects.toHaveProperty('hint', expect.stringContaining('bzzz salvage'));
    await salvage();
    await start();
  },
);

it.each([
  ['identity.key', async () => truncateSync(paths.identityKey, 9)],
  ['share.key', async () => truncateSync(paths.shareKey, 9)],
  ['the roster', () => withStore(paths.db, (root) => root.del('roster!entry/0000000001'))],
])('changes nothing if %s cannot be salvaged', async (name, damage) => {
  await damage();
  const before = contentsOf(paths.dir);
  await expect(salvage()).rejects.toThrow(`${name} is corrupt and cannot be salvaged`);
  expect(contentsOf(paths.dir)).toEqual(before);
});

it('drops the consents that may have been withdrawn, and the cursor into the access lists', async () => {
  const keys = [
    'replacements!0',
    `${RESTORATION_TABLE}!k/0`,
    'sessions!a/0',
    'access-changes!cursor',
  ];
  await withStore(paths.db, (root) =>
    root.batch(keys.map((key) => ({ type: 'put', key, value: Uint8Array.of(9) }))),
  );
  await salvage();
  await withStore(paths.db, async (root) => {
    for (const key of keys) expect(await root.get(key), key).toBeUndefined();
  });
});

const deleteRows = (...prefixes: string[]): Promise<void> =>
  withStore(paths.db, async (root) => {
    for (const prefix of prefixes)
      for await (const [key] of root.entries(prefix)) await root.del(key);
  });

/** Starts the salvaged host together with `cellar`. */
const withBoth = (work: (host: Host, peer: Host) => Promise<void>): Promise<void> => {
  const peerDir = join(top, 'copy', 'cellar');
  copyDir(join(top, 'cellar'), peerDir);
  return withHost(paths.dir, (host) =>
    withHost(
      peerDir,
      async (peer) => {
        await untilReady(host, peer);
        await work(host, peer);
      },
      { BZZZ_DHT_BOOTSTRAP_NODES: host.node.network.addresses().join(',') },
    ),
  );
};

const sign = ({ call }: Host) => call('POST', '/v1/sign', { key: 'release', message: 'abcd' });

/** Gives the host a list that covers the first `count` members. */
const setList = (count: number) =>
  withHost(paths.dir, async ({ node, call }) => {
    const random = testRandom('recovery keys');
    const hosts = [...node.roster.view.members.keys()].slice(0, count).map((host) => {
      const { recipient, passKey } = RecoveryKey.generate(random);
      return { host, recipient, passKey };
    });
    await call('POST', '/v1/recovery', { hosts });
    return hosts;
  });

it('disables the keys of a host that lost its recovery list, until the owner declines one', {
  timeout: 60_000,
}, async () => {
  const hosts = await setList(2);
  await deleteRows('recovery!');
  expect((await salvage()).warnings.join()).toContain('the recovery list is lost');
  await withBoth(async (host) => {
    const { call, node } = host;
    const warnings = () => node.party.historyWarnings().map(({ id }) => id);
    const startKey = () => call('POST', '/v1/keys/release/start', {});
    expect(warnings()).toContain('recovery-list-lost');
    await expect(startKey()).rejects.toThrow('is disabled on this host');
    await expect(sign(host)).rejects.toThrow('is disabled on this host');
    await expect(call('POST', '/v1/recovery/add', { hosts })).rejects.toThrow('because it is lost');
    await call('POST', '/v1/recovery', { hosts: [] });
    expect(warnings()).not.toContain('recovery-list-lost');
    await startKey();
    expect(await sign(host)).toHaveProperty('signature');
  });
  expect((await salvage()).warnings.join()).toContain('no recovery list was found');
});

it.each([
  [
    'is undecodable',
    () => withStore(paths.db, (root) => root.put('recovery!list', Uint8Array.of(255))),
  ],
  [
    'is lost with the format and the run counter',
    () => deleteRows('recovery!', 'node!format', 'node!boot'),
  ],
])('notices a recovery list that %s', { timeout: 30_000 }, async (_what, damage) => {
  await setList(2);
  await damage();
  expect((await salvage()).warnings.join()).toContain('the recovery list is lost');
  await withHost(paths.dir, async ({ node }) =>
    expect(node.party.protection.isListLost).toBe(true),
  );
});

it('names the keys that an outdated list does not protect, and a lost access list', async () => {
  await setList(1);
  await deleteRows('access!');
  const warnings = (await salvage()).warnings.join();
  expect(warnings).toMatch(/does not protect (ca, release|release, ca);/);
  expect(warnings).toContain('the access list is lost');
});

it('does not use a share whose lost rules one peer has supplied', { timeout: 60_000 }, async () => {
  await deleteRows('keys!');
  await salvage();
  await withBoth(async (host) => {
    await until('it has the keys', () => host.node.party.keyCount === 2);
    await expect(sign(host)).rejects.toThrow('was restored');
  });
});

it('does not vote after it has lost its promotion', { timeout: 60_000 }, async () => {
  copyDir(join(top, 'cellar'), paths.dir);
  await withStore(paths.db, async (root) => {
    const entries = await Array.fromAsync(root.entries('roster!entry/'));
    await root.del(entries.at(-1)![0]);
  });
  await salvage();
  const peerDir = join(top, 'copy', 'founder');
  copyDir(original, peerDir);
  await withHost(peerDir, (peer) =>
    withHost(
      paths.dir,
      async ({ node, peerId }) => {
        await until('it has its promotion', () => node.roster.view.voters.includes(peerId));
        expect(node.abstention?.stage).toBe('voter');
        expect(node.leadership.election.health().status).toBe('failed');
        // A restart would not help.
        expect(node.unready().map(({ id }) => id)).not.toContain('election-stopped');
      },
      { BZZZ_DHT_BOOTSTRAP_NODES: peer.node.network.addresses().join(',') },
    ),
  );
});

it('promotes no host as the only voter until it has caught up', { timeout: 90_000 }, async () => {
  const dirOf = (name: string): string => join(top, 'sole', name);
  const beside = (host: Host, name: string, work: (peer: Host) => Promise<void>) =>
    withHost(dirOf(name), work, {
      BZZZ_DHT_BOOTSTRAP_NODES: host.node.network.addresses().join(','),
    });
  const untilLeads = ({ node }: Host) => until('a leader', () => node.leadership.election.isLeader);
  await initNode(dirOf('attic'), 'lab', 'attic');
  await withHost(dirOf('attic'), async (host) => {
    await untilLeads(host);
    for (const [name, role] of Object.entries({ shed: 'observer', cellar: 'persistent' })) {
      const invited = await host.call<{ invitation: string }>('POST', '/v1/invitations', { role });
      await joinNode(dirOf(name), invited.invitation);
      await beside(host, name, ({ node }) =>
        until(`${name} is admitted`, () => node.roster.status === 'member', 20_000),
      );
    }
  });
  await salvageDataDir(dataDirPaths(dirOf('attic')), Date.now());
  await withHost(dirOf('attic'), (host) =>
    beside(host, 'cellar', async (peer) => {
      await Promise.all([untilReady(host, peer), untilLeads(host)]);
      const shed = [...host.node.roster.view.members.values()].find(
        (one) => one.role === 'observer',
      );
      await approve(host, 'promote', peer.peerId);
      const promote = () => approve(peer, 'promote', peer.peerId);
      await expect(promote()).rejects.toMatchObject({
        why: expect.stringContaining(host.node.network.names.reference(shed!.peerId)),
        message: expect.stringContaining('the only voter was restored'),
      });
      await beside(host, 'shed', async () => {
        await until('it has caught up', () => host.node.learner === undefined, 20_000);
        await promote();
      });
      expect(host.node.roster.view.voters).toHaveLength(2);
      expect(host.node.abstention?.stage).toBeUndefined();
    }),
  );
});

it('starts after the salvage of truncated tables', { timeout: 120_000 }, async () => {
  for (const name of filesIn(paths.db).filter((one) => one.endsWith('.ldb'))) {
    copyDir(original, paths.dir);
    const table = join(paths.db, name);
    truncateSync(table, Math.floor(0.8 * statSync(table).size));
    await salvage();
    await start();
  }
});

it('gets no other identity from any flipped bit', () => {
  const file = readFileSync(paths.identityKey);
  const raw = decodeIdentity(file)?.raw;
  for (let bit = 0; bit < 8 * file.length; bit++)
    expect([undefined, raw]).toContainEqual(decodeIdentity(withFlippedBit(file, bit))?.raw);
});
