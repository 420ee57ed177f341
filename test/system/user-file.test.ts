import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  closeSync,
  lchownSync,
  linkSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { fileBytes, fileText } from '../../src/base/file-text.ts';
import { replaceFile, UserFile } from '../../src/system/user-file.ts';

const MODULE = new URL('../../src/system/user-file.ts', import.meta.url).href;
const NEW = Buffer.from('new');
const isRoot = process.getuid?.() === 0;
const works = (...command: [string, ...string[]]): boolean =>
  spawnSync(command[0], command.slice(1)).status === 0;
const canMount = works('unshare', '-rm', 'mount', '-t', 'tmpfs', 'none', tmpdir());

let dir: string;
let file: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'bzzz-user-file-'));
  file = join(dir, 'file');
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

const text = (path = file): string => readFileSync(path, 'utf8');
const modeOf = (path = file): number => statSync(path).mode & 0o777;
const sh = (script: string): string =>
  execFileSync('sh', ['-ec', script], { cwd: dir, encoding: 'utf8' });
const node = (code: string): string[] => [
  '--input-type=module',
  '-e',
  `import { replaceFile, UserFile } from '${MODULE}'; ${code}`,
];
function create(mode: number): void {
  writeFileSync(file, 'the old content');
  chmodSync(file, mode);
}

describe('replacing a file', () => {
  it('keeps the mode, owner and group, and renames', async () => {
    create(0o640);
    if (isRoot) chownSync(file, 1234, 5678);
    const { uid, gid, mode, ino } = statSync(file);
    await replaceFile(file, NEW, { mode: 0o644 });
    expect(statSync(file)).toMatchObject({ uid, gid, mode });
    expect(statSync(file).ino).not.toBe(ino);
    expect([text(), readdirSync(dir)]).toEqual(['new', ['file']]);
  });

  it.skipIf(!works('setfacl', '--version') || !works('setfattr', '--version'))(
    'keeps the ACL and extended attributes, and gains no default ACL',
    async () => {
      sh('echo old > file; echo old > plain; chmod 600 file; setfacl -m u:1234:r file');
      sh('setfattr -n user.origin -v lab file; setfacl -d -m u:4321:rw .');
      if (isRoot) sh('setfattr -n security.selinux -v system_u:object_r:cert_t:s0 file');
      const attributes = (): string => sh('getfacl -n file plain; getfattr -d -m - file | sort');
      const [before, { ino }] = [attributes(), statSync(file)];
      await replaceFile(file, NEW);
      await replaceFile(join(dir, 'plain'), NEW);
      expect([text(), attributes()]).toEqual(['new', before]);
      expect(statSync(file).ino).not.toBe(ino);
    },
  );

  it('writes through symbolic links, also dangling ones', async () => {
    mkdirSync(join(dir, 'a/b'), { recursive: true });
    symlinkSync('a/b', join(dir, 'short'));
    symlinkSync('short/../target', file);
    for (const content of ['first', 'second']) {
      await replaceFile(file, Buffer.from(content));
      expect([lstatSync(file).isSymbolicLink(), text(join(dir, 'a/target'))]).toEqual([
        true,
        content,
      ]);
    }
  });

  it('refuses a file with hard links, or changes only its own name', async () => {
    create(0o644);
    linkSync(file, join(dir, 'other'));
    await expect(UserFile.lock(file)).rejects.toMatchObject({ code: 'CONFLICT' });
    await replaceFile(file, NEW, { force: true });
    expect([text(), text(join(dir, 'other'))]).toEqual(['new', 'the old content']);
    expect(readdirSync(dir)).toEqual(['file', 'other']);
  });

  it('leaves no part of a secret if it is killed', () => {
    create(0o600);
    const code = `await replaceFile('file', async (write) => {
      await write(Buffer.from('secret'));
      process.kill(process.pid, 'SIGKILL');
    }, { secret: true });`;
    expect(spawnSync(process.execPath, node(code), { cwd: dir }).signal).toBe('SIGKILL');
    expect([text(), readdirSync(dir)]).toEqual(['the old content', ['file']]);
  });

  it.skipIf(!canMount)('writes a secret without a working ln', () => {
    const code = `await replaceFile('file', [Buffer.from('new')], { secret: true });`;
    const script = 'mount --bind /bin/false /bin/ln; "$@"';
    const command = ['-rm', 'sh', '-ec', script, 'sh', process.execPath, ...node(code)];
    execFileSync('unshare', command, { cwd: dir });
    expect([text(), modeOf(), readdirSync(dir)]).toEqual(['new', 0o600, ['file']]);
  });

  it('writes to a named pipe, and appends to a descriptor', async () => {
    sh('mkfifo pipe');
    const pipe = join(dir, 'pipe');
    expect((await Promise.all([readFile(pipe, 'utf8'), replaceFile(pipe, NEW)]))[0]).toBe('new');
    create(0o644);
    const fd = openSync(file, 'a');
    await replaceFile(`/dev/fd/${fd}`, NEW).finally(() => closeSync(fd));
    expect(text()).toBe('the old contentnew');
  });

  it('accepts a name of the maximum length', async () => {
    await replaceFile(join(dir, 'n'.repeat(255)), NEW);
    expect(readdirSync(dir)).toEqual(['n'.repeat(255)]);
  });

  it('leaves the old content if the new content fails', async () => {
    create(0o644);
    async function* failing(): AsyncGenerator<Uint8Array> {
      yield NEW;
      throw new Error('lost');
    }
    await expect(replaceFile(file, failing())).rejects.toThrow('lost');
    expect([text(), readdirSync(dir)]).toEqual(['the old content', ['file']]);
  });

  it.each([
    [undefined, 0o600],
    [0o644, 0o600],
    [0o640, 0o640],
  ])('gives a secret that replaces mode %s the mode %s', async (before, after) => {
    if (before !== undefined) create(before);
    await replaceFile(file, NEW, { secret: true });
    expect(modeOf()).toBe(after);
  });

  it.skipIf(!canMount)('handles mounted files, read-only directories and a full disk', () => {
    const code = `
      for (const path of ['mounted', 'ro/file']) await replaceFile(path, Buffer.from(path));
      for (const path of ['small/file', 'on-small'])
        await replaceFile(path, Buffer.alloc(1 << 20)).catch(({ code }) => console.log(code));`;
    const script = `
      mkdir ro small; touch a b mounted ro/file on-small; mount --bind a mounted
      mount --bind -o ro ro ro; mount --bind b ro/file
      mount -t tmpfs -o size=64k none small; echo old > small/file; mount --bind small/file on-small
      "$@"; cat a b small/file; ls -A small`;
    const command = ['-rm', 'sh', '-ec', script, 'sh', process.execPath, ...node(code)];
    expect(execFileSync('unshare', command, { cwd: dir, encoding: 'utf8' })).toBe(
      'ENOSPC\nENOSPC\nmountedro/fileold\nfile\n',
    );
  });

  it.skipIf(!isRoot)("keeps another user's file theirs, and refuses a read-only file", () => {
    sh('chmod 777 .; echo old > file; echo old > locked; chmod 666 file');
    const code = `process.setgid(1234); process.setuid(1234);
      await replaceFile('file', Buffer.from('new'));
      await replaceFile('locked', Buffer.from('new')).catch(({ code }) => console.log(code));`;
    expect(execFileSync(process.execPath, node(code), { cwd: dir, encoding: 'utf8' })).toBe(
      'EACCES\n',
    );
    expect([text(), statSync(file).uid, text(join(dir, 'locked'))]).toEqual(['new', 0, 'old\n']);
  });
});

describe.skipIf(!isRoot)("another user's entry in a shared directory", () => {
  beforeEach(() => chmodSync(dir, 0o1777));

  it('is not followed if it is a symbolic link', async () => {
    create(0o600);
    const link = join(dir, 'link');
    symlinkSync(file, link);
    lchownSync(link, 1234, 1234);
    await expect(replaceFile(link, NEW)).rejects.toThrow();
    expect(text()).toBe('the old content');
  });

  it('gets no data if it is a named pipe', async () => {
    sh('mkfifo file; chown 1234 file');
    const reader = openSync(file, 'r+');
    const written = replaceFile(file, NEW, { secret: true }).finally(() => closeSync(reader));
    await expect(written).rejects.toThrow('belongs to another user');
  });

  it('does not become the owner of private content', async () => {
    create(0o600);
    chownSync(file, 1234, 1234);
    await replaceFile(file, NEW, { mode: 0o600 });
    expect([statSync(file).uid, modeOf()]).toEqual([0, 0o600]);
  });
});

it('does not create a new file through a dangling symbolic link', async () => {
  symlinkSync('target', file);
  await expect(replaceFile(file, NEW, { create: true })).rejects.toMatchObject({ code: 'EEXIST' });
  expect(readdirSync(dir)).toEqual(['file']);
});

describe('the lock', () => {
  it('loses no update, beginning with a missing file', async () => {
    const add = async (): Promise<void> => {
      await using locked = await UserFile.lock(file);
      const before = (await locked.read()) ?? new Uint8Array();
      await sleep(20);
      await locked.write(Buffer.concat([before, Buffer.from('x')]));
    };
    await Promise.all(Array.from({ length: 6 }, add));
    expect([text(), readdirSync(dir)]).toEqual(['xxxxxx', ['file']]);
  });

  it.each([true, false])(
    'waits for another process until it is killed (file exists: %s)',
    async (exists) => {
      if (exists) create(0o644);
      const code = `globalThis.held = await UserFile.lock('file'); console.log(); process.stdin.resume();`;
      const holder = spawn(process.execPath, node(code), { cwd: dir });
      try {
        await once(holder.stdout, 'data');
        const impatient = new AbortController();
        const onWait = (): void => void setTimeout(() => impatient.abort(new Error('gave up')), 50);
        await expect(replaceFile(file, NEW, { signal: impatient.signal, onWait })).rejects.toThrow(
          'gave up',
        );
        await replaceFile(file, NEW, { onWait: () => holder.kill('SIGKILL') });
        expect([text(), readdirSync(dir)]).toEqual(['new', ['file']]);
      } finally {
        holder.kill('SIGKILL');
      }
    },
  );

  it('does not wait for `flock FILE COMMAND` around this process', () => {
    const code = `await replaceFile('file', Buffer.from('new'), { onWait: () => process.exit(1) });`;
    execFileSync('flock', ['file', process.execPath, ...node(code)], { cwd: dir });
    expect(text()).toBe('new');
  });

  it('does not undo the change of a program that ignores it', async () => {
    create(0o644);
    await using locked = await UserFile.lock(file);
    await locked.read();
    writeFileSync(file, 'edited');
    await expect(locked.write(NEW)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(text()).toBe('edited');
  });
});

it.each<[string, (text: string) => Buffer]>([
  ['UTF-8', (lines) => Buffer.from(lines)],
  ['UTF-8 with a BOM and CRLF', (lines) => Buffer.from(`\ufeff${lines.replaceAll('\n', '\r\n')}`)],
  ['UTF-16LE', (lines) => Buffer.from(`\ufeff${lines}`, 'utf16le')],
  ['UTF-16BE', (lines) => Buffer.from(`\ufeff${lines}`, 'utf16le').swap16()],
])('edited text stays %s', (_, save) => {
  const saved = save('café\n');
  expect(Buffer.from(fileBytes(`${fileText(saved, 'F')}thé\n`, saved))).toEqual(
    save('café\nthé\n'),
  );
});
