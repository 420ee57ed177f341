/**
 * Tests that a store is created only with a new identity, and that a missing store is never
 * replaced with an empty one.
 */

import {
  mkdtemp,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  truncate,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { NodeFiles } from '../../src/storage/cluster.ts';
import {
  acceptInvitation,
  createCluster,
  loadGenesis,
  loadInvitation,
} from '../../src/storage/cluster.ts';
import { createNode, openNodeStore } from '../../src/storage/creation.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { beginRun } from '../../src/storage/format.ts';
import { loadIdentity, peerIdOf } from '../../src/storage/identity.ts';
import { DATA_FORMAT } from '../../src/storage/migrations/table.ts';
import { initNode, joinNode } from '../../src/storage/setup.ts';
import { keySource } from '../../src/storage/shares.ts';
import { openStore } from '../../src/storage/store.ts';
import { systemRandom } from '../../src/system/system.ts';
import { invitationTo } from '../cli/invitation.ts';

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'bzzz-begin-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const init = () => initNode(dir, 'lab', 'host1');
const inDir = (name: string): string => join(dir, name);

async function files(): Promise<NodeFiles> {
  const paths = dataDirPaths(dir);
  const [key, genesis] = [await loadIdentity(paths), await loadGenesis(paths)];
  if (key === undefined || genesis === undefined) throw new Error('not initialised');
  const source = keySource(paths, undefined, systemRandom);
  return { paths, key, source, genesis, invitation: await loadInvitation(paths) };
}

/** Opens the store as the daemon does at startup, and returns the run number. */
async function run(hasPassphrase = false): Promise<number> {
  const store = await openNodeStore(await files(), hasPassphrase);
  try {
    return await beginRun(store.root, inDir('db'));
  } finally {
    await store.close();
  }
}

/** Returns the names, sizes, times and contents of all files under a directory. */
async function snapshot(folder: string): Promise<unknown[]> {
  const found: unknown[] = [];
  for (const name of (await readdir(folder, { recursive: true })).sort()) {
    const path = join(folder, name);
    const { mtimeMs, ctimeMs, size } = await stat(path);
    const isFile = (await stat(path)).isFile();
    found.push([name, mtimeMs, ctimeMs, size, isFile ? await readFile(path, 'hex') : '']);
  }
  return found;
}

describe('init and join', () => {
  it('create the store first and the identity last', async () => {
    await init();
    expect((await readdir(dir)).sort()).toEqual([
      'db',
      'format',
      'genesis.cbor',
      'identity.key',
      'setup.cbor',
    ]);
    expect(await run(true)).toBe(1);
  });

  it.each(['store', 'genesis'])(
    'start over after a crash that followed writing the %s',
    async (last) => {
      const first = await init();
      await rm(inDir('identity.key'));
      if (last === 'store') await rm(inDir('genesis.cbor'));
      const second = await init();
      expect(second.created).toBe(true);
      expect(second.clusterId).not.toBe(first.clusterId);
      expect((await files()).genesis.founder).toBe(second.peerId);
    },
  );

  it('refuse to reuse the store of a node whose identity is missing', async () => {
    await init();
    await run();
    await rename(inDir('identity.key'), inDir('elsewhere'));
    const refused = { code: 'ALREADY_INITIALISED' };
    await expect(init()).rejects.toMatchObject(refused);
    await expect(joinNode(dir, await invitationTo('lab'))).rejects.toMatchObject(refused);
    await rename(inDir('elsewhere'), inDir('identity.key'));
    expect(await run()).toBe(2);
  });

  it('leave no node behind if they fail halfway, so another cluster can be used', async () => {
    const text = await invitationTo('home');
    const broken = createNode(dataDirPaths(dir), async () => {
      await acceptInvitation(dataDirPaths(dir), text);
      throw new Error('halfway');
    });
    await expect(broken).rejects.toThrow('halfway');
    expect(await init()).toMatchObject({ cluster: 'lab', created: true });
    expect((await files()).invitation).toBeUndefined();
  });

  it('do not recreate a configuration file that a daemon has used', async () => {
    const text = await invitationTo('home');
    await joinNode(dir, text);
    await rename(inDir('config.yaml'), inDir('config.loaded'));
    await joinNode(dir, text);
    expect(await readdir(dir)).not.toContain('config.yaml');
  });

  it('leave exactly one complete node when run concurrently', async () => {
    const text = await invitationTo('home');
    const both = [
      initNode(dir, 'lab', 'host1'),
      initNode(dir, 'den', 'host1'),
      joinNode(dir, text),
    ];
    const created = (await Promise.allSettled(both)).filter(({ status }) => status === 'fulfilled');
    expect(created).toHaveLength(1);
    const { key, genesis, invitation } = await files();
    if (invitation === undefined) expect(genesis.founder).toBe(peerIdOf(key));
    else expect(genesis.name).toBe('home');
  });

  it('exclude each other until the identity is written', async () => {
    const paths = dataDirPaths(dir);
    const { peerId } = await createNode(paths, async (founder) => {
      await expect(init()).rejects.toMatchObject({ code: 'STORE_LOCKED' });
      return createCluster(paths, { cluster: 'den', founder, founderName: 'host1' });
    });
    expect((await files()).genesis).toMatchObject({ name: 'den', founder: peerId });
  });

  it('change nothing if the identity already exists', async () => {
    await init();
    const before = await snapshot(dir);
    expect((await init()).created).toBe(false);
    expect(await snapshot(dir)).toEqual(before);
  });
});

describe('starting the daemon', () => {
  it.each([
    ['without `CURRENT`', () => rm(inDir('db/CURRENT')), 'STORE_MISSING'],
    ['without a store', () => rm(inDir('db'), { recursive: true }), 'STORE_MISSING'],
    [
      'on a newer format',
      () => writeFile(inDir('format'), `bzzz-data ${DATA_FORMAT + 1}\n`),
      'SCHEMA_TOO_NEW',
    ],
  ])('%s is refused without modifying any file', async (_, damage, code) => {
    await init();
    await run();
    await writeFile(inDir('share.key'), 'the first start made it');
    await damage();
    const before = await snapshot(dir);
    const refusal = await run().catch((thrown: unknown) => thrown);
    expect(refusal).toMatchObject({ code });
    if (code === 'STORE_MISSING')
      expect(refusal).toHaveProperty('hint', expect.stringContaining('bzzz restore'));
    expect(await snapshot(dir)).toEqual(before);
  });

  it('on a corrupt store reports the corruption and keeps the files', async () => {
    await init();
    await run();
    const names = await readdir(inDir('db'));
    const manifest = names.find((name) => name.startsWith('MANIFEST')) ?? '';
    await truncate(inDir(`db/${manifest}`), 10);
    const refusal = await run().catch((thrown: unknown) => thrown);
    expect(refusal).toMatchObject({ code: 'STORE_CORRUPT' });
    expect(refusal).toHaveProperty(
      'hint',
      expect.stringMatching(/keep the directory.*bzzz restore/),
    );
    expect(await readdir(inDir('db'))).toEqual(expect.arrayContaining(names.slice(0, 2)));
  });

  it('in a directory prepared by an earlier release creates the store', async () => {
    const old = async () => {
      for (const name of ['db', 'format']) await rm(inDir(name), { recursive: true });
    };
    await init();
    await old();
    await expect(run(true)).rejects.toMatchObject({ code: 'STORE_MISSING' });
    expect(await run()).toBe(1);
    await old();
    await writeFile(inDir('share.key'), 'the first start made it');
    await expect(run()).rejects.toMatchObject({ code: 'STORE_MISSING' });
  });

  it('is refused for a founder whose store is gone, even with the passphrase unset', async () => {
    await init();
    await run(true);
    await rm(inDir('db'), { recursive: true });
    await expect(run()).rejects.toMatchObject({ code: 'STORE_MISSING' });
  });

  it('creates the store for a host that has not been admitted yet', async () => {
    await joinNode(dir, await invitationTo('lab'));
    await rm(inDir('db'), { recursive: true });
    expect(await run(true)).toBe(1);
    await rm(inDir('invitation'));
    await rm(inDir('db'), { recursive: true });
    await expect(run()).rejects.toMatchObject({ code: 'STORE_MISSING' });
  });
});

describe('the store', () => {
  it('is not created over data files that lack their CURRENT file', async () => {
    const store = await openStore(inDir('db'), 'create');
    await store.root.put('a', Uint8Array.of(1), { sync: true });
    await store.close();
    await rename(inDir('db/CURRENT'), inDir('CURRENT'));
    await expect(openStore(inDir('db'), 'create')).rejects.toMatchObject({ code: 'STORE_MISSING' });
    await rename(inDir('CURRENT'), inDir('db/CURRENT'));
    const again = await openStore(inDir('db'), 'existing');
    expect((await again.root.get('a'))?.[0]).toBe(1);
    await again.close();
  });
});
