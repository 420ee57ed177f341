/**
 * Tests that the data directory is private under any umask, that writes are atomic, and that loose
 * permissions are refused.
 */
import {
  chmod,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { BzzzError } from '../../src/base/errors.ts';
import { createCluster, loadGenesis } from '../../src/storage/cluster.ts';
import {
  checkPrivateDir,
  prepareDataDir,
  readPrivateFile,
  removePrivateFile,
  writePrivateFile,
} from '../../src/storage/datadir.ts';
import { newIdentity, peerIdOf } from '../../src/storage/identity.ts';

let root: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'bzzz-dir-'));
});
afterEach(() => rm(root, { recursive: true, force: true }));

const refusal = (work: Promise<unknown>): Promise<BzzzError> =>
  work.then(
    () => expect.unreachable('was accepted'),
    (thrown: BzzzError) => thrown,
  );
const modeOf = async (path: string): Promise<number> => (await stat(path)).mode & 0o777;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

describe('the data directory', () => {
  it.each([0o000, 0o077, 0o277])(
    'has mode 0700, and its files 0600, under umask %o',
    async (umask) => {
      const before = process.umask(umask);
      try {
        const paths = await prepareDataDir(join(root, 'a'));
        await writePrivateFile(paths.config, bytes('x'), 'create');
        expect(await modeOf(paths.dir)).toBe(0o700);
        expect(await modeOf(paths.config)).toBe(0o600);
      } finally {
        process.umask(before);
      }
    },
  );

  it.each([0o750, 0o701, 0o770, 0o755])(
    'with mode %o is refused and left unchanged',
    async (mode) => {
      const dir = join(root, 'loose');
      await mkdir(dir);
      await chmod(dir, mode);
      const error = await refusal(prepareDataDir(dir));
      expect(error).toMatchObject({
        code: 'LOOSE_PERMISSIONS',
        exit: 2,
        hint: expect.stringContaining('mode to 700'),
      });
      expect(error.why).toContain(mode.toString(8));
      expect(await modeOf(dir)).toBe(mode);
    },
  );

  it('may be a symbolic link to a private directory', async () => {
    await mkdir(join(root, 'real'), { mode: 0o700 });
    await symlink('real', join(root, 'link'));
    const paths = await prepareDataDir(join(root, 'link'));
    await writePrivateFile(paths.config, bytes('x'), 'create');
    expect(await readFile(join(root, 'real/config.yaml'), 'utf8')).toBe('x');
    await chmod(join(root, 'real'), 0o755);
    const error = await refusal(prepareDataDir(join(root, 'link')));
    expect(error).toMatchObject({ code: 'LOOSE_PERMISSIONS' });
  });

  it('is refused if it is a file or a dangling link', async () => {
    await writeFile(join(root, 'file'), '');
    await symlink('nowhere', join(root, 'link'));
    for (const name of ['file', 'link']) {
      expect(await refusal(prepareDataDir(join(root, name)))).toMatchObject({
        code: 'DISK_FAILED',
      });
    }
  });

  it('is refused if another user owns it', async ({ skip }) => {
    if (process.getuid?.() !== 0) {
      console.warn('skipped: only root can give a directory away');
      skip();
    }
    const { chown, lchown } = await import('node:fs/promises');
    const dir = join(root, 'theirs');
    await mkdir(dir, { mode: 0o700 });
    await chown(dir, 65_534, 65_534);
    expect(await refusal(checkPrivateDir(dir))).toMatchObject({ code: 'LOOSE_PERMISSIONS' });
    const [mine, theirs] = [join(root, 'mine'), join(root, 'link')];
    await mkdir(mine, { mode: 0o700 });
    await symlink(mine, theirs);
    await lchown(theirs, 65_534, 65_534);
    expect(await refusal(checkPrivateDir(theirs))).toMatchObject({ code: 'LOOSE_PERMISSIONS' });
  });
});

describe('private files', () => {
  it.each([0o640, 0o604, 0o660, 0o644])('with mode %o are refused', async (mode) => {
    const path = join(root, 'f');
    await writeFile(path, 'secret');
    await chmod(path, mode);
    const error = await refusal(readPrivateFile(path, 100));
    expect(error).toMatchObject({
      code: 'LOOSE_PERMISSIONS',
      hint: expect.stringContaining('mode to 600'),
    });
    expect(error.message).not.toContain('secret');
  });

  it('are refused if they are links, directories or too large, and undefined if missing', async () => {
    await writeFile(join(root, 'f'), 'x'.repeat(11), { mode: 0o600 });
    await symlink(join(root, 'f'), join(root, 'link'));
    await mkdir(join(root, 'd'), { mode: 0o700 });
    expect((await refusal(readPrivateFile(join(root, 'link'), 100))).code).toBe(
      'LOOSE_PERMISSIONS',
    );
    expect((await refusal(readPrivateFile(join(root, 'd'), 100))).code).toBe('DISK_FAILED');
    expect((await refusal(readPrivateFile(join(root, 'f'), 10))).code).toBe('TOO_LARGE');
    expect(await readPrivateFile(join(root, 'none'), 10)).toBeUndefined();
  });

  it('are created only once, replaced atomically, and leave no temporary files', async () => {
    const path = join(root, 'f');
    await writePrivateFile(path, bytes('one'), 'create');
    expect(await refusal(writePrivateFile(path, bytes('two'), 'create'))).toMatchObject({
      code: 'CONFLICT',
    });
    expect(await readFile(path, 'utf8')).toBe('one');
    await writePrivateFile(path, bytes('two'), 'replace');
    expect(await readFile(path, 'utf8')).toBe('two');
    expect(await readdir(root)).toEqual(['f']);
    await removePrivateFile(path);
    await removePrivateFile(path);
    expect(await readdir(root)).toEqual([]);
  });

  it('can be created by only one of many concurrent writers, whose content is complete', async () => {
    const path = join(root, 'f');
    const texts = Array.from({ length: 8 }, (_, i) => String(i).repeat(1_000));
    const done = await Promise.allSettled(
      texts.map((t) => writePrivateFile(path, bytes(t), 'create')),
    );
    const winners = texts.filter((_, i) => done[i]?.status === 'fulfilled');
    expect(winners).toHaveLength(1);
    expect(await readFile(path, 'utf8')).toBe(winners[0]);
    expect(await readdir(root)).toEqual(['f']);
  });

  it('can be written despite temporary files left by a crash', async () => {
    const path = join(root, 'f');
    for (let i = 0; i < 100; i++) await writeFile(`${path}.${process.pid}-${i}.tmp`, 'half');
    await writePrivateFile(path, bytes('whole'), 'create');
    expect(await readFile(path, 'utf8')).toBe('whole');
  });
});

describe('the cluster of a data directory', () => {
  it('is created once: the same name again is a no-op, and another name is refused', async () => {
    const paths = await prepareDataDir(join(root, 'n'));
    const founder = peerIdOf(await newIdentity());
    const cluster = { cluster: 'lab', founder, founderName: 'host1' };
    const first = await createCluster(paths, cluster);
    const second = await createCluster(paths, cluster);
    expect([first.created, second.created]).toEqual([true, false]);
    expect(second.genesis.clusterId).toBe(first.genesis.clusterId);
    expect(first.genesis).toMatchObject({ name: 'lab', founder, founderName: 'host1' });
    const other = await refusal(createCluster(paths, { ...cluster, cluster: 'home' }));
    expect(other).toMatchObject({ code: 'ALREADY_INITIALISED', exit: 8 });
    expect((await loadGenesis(paths))?.clusterId).toBe(first.genesis.clusterId);
  });

  it('is refused if its genesis is corrupt', async () => {
    const paths = await prepareDataDir(join(root, 'n'));
    const founder = peerIdOf(await newIdentity());
    await createCluster(paths, { cluster: 'lab', founder, founderName: 'h' });
    await writePrivateFile(paths.genesis, bytes('garbage'), 'replace');
    expect(await refusal(loadGenesis(paths))).toMatchObject({ code: 'BAD_MESSAGE' });
  });
});
