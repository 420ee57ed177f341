/** Uses the backups that the releases wrote, with the real command and no daemon. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { publicPem } from '../../../src/mpc/keys/public-formats.ts';
import { steps } from '../../support/pages.ts';
import { lacks } from '../../support/programs.ts';
import { bzzz, inProcess } from '../harness.ts';

const root = resolve(import.meta.dirname, '../../..');
const dir = mkdtempSync(join(tmpdir(), 'bzzz-offline-'));
const home = join(dir, '1c1a3c75');
const env = { PATH: `${root}/bin:${process.env.PATH}`, HOME: home, SHELL: '/bin/sh' };
const FROM = '--from n0.backup --from n2.backup --passphrase-file pass';
const NAMES = { 'attic.backup': 'n2.backup', 'cellar.backup': 'n1.backup', 'backup.pass': 'pass' };
const read = (name: string): string => readFileSync(join(home, name), 'utf8');
const sh = (lines: string): string =>
  execFileSync('sh', ['-ec', lines], { cwd: home, env, encoding: 'utf8', stdio: 'pipe' });

beforeAll(() => {
  for (const release of ['d395cbd', '7c34aee0', '1c1a3c75']) {
    mkdirSync(join(dir, release));
    const archive = join(root, `test/compat/data-${release}.tar.gz`);
    execFileSync('tar', ['xzf', archive, '-C', join(dir, release), '--exclude=./n[0-2]']);
  }
});
afterAll(() => rmSync(dir, { recursive: true }));

it('decrypts the age file and the transit ciphertext of 0.3, and writes nothing else', () => {
  const before = readdirSync(home);
  sh(steps('offline:decrypt', { ...NAMES, 'db.tar.age': 'secret.age' }));
  expect(read('db.tar')).toBe('kept secret\n');
  expect(sh(`bzzz offline decrypt seal ${FROM} - < ciphertext.json`)).toBe('hello');
  expect(readdirSync(home).sort()).toEqual([...before, 'db.tar'].sort());
});

it.skipIf(lacks('openssl'))('creates signatures with the keys of 0.3 that openssl verifies', () => {
  const { keys } = JSON.parse(read('expected.json'));
  for (const name of ['release', 'p256', 'wallet']) {
    const { suite, publicKey } = keys[name];
    writeFileSync(join(home, `${name}.pem`), publicPem(suite, Buffer.from(publicKey, 'hex')));
  }
  writeFileSync(join(home, 'app.tar.gz'), 'a release');
  expect(sh(steps('offline:sign', NAMES))).toContain('Signature Verified Successfully');
  for (const name of ['p256', 'wallet']) {
    sh(`bzzz offline sign ${name} ${FROM} --file app.tar.gz --format der --out der`);
    expect(sh(`openssl dgst -sha256 -verify ${name}.pem -signature der app.tar.gz`)).toContain(
      'OK',
    );
  }
});

it('verifies the backups of 0.3', () => {
  const output = sh(steps('backup:verify', NAMES));
  expect(output).toMatch(/^box +x25519 +1 +2 +2 +ok +kitchen$/m);
  expect(output).toContain('enough shares of 8 keys');
});

it.each(['d395cbd', '7c34aee0'])('verifies every share in the backup of %s', async (release) => {
  const args = ['backup', 'verify', 'n1.backup', '--passphrase-file', 'pass', '--json'];
  const { code, stdout, stderr } = await bzzz(args, { home: join(dir, release) });
  const { keys, files, warnings } = JSON.parse(stdout);
  expect([code, warnings]).toEqual([5, []]);
  expect(files[0].shares).toBeGreaterThan(1);
  expect(keys.filter(({ found }: { found: number }) => found === 1)).toHaveLength(files[0].shares);
  expect(stderr).toMatch(/add a backup of attic or kitchen/);
});

it('refuses backups of different clusters', async () => {
  const args = [home, join(dir, 'd395cbd')].flatMap((folder) => [
    join(folder, 'n1.backup'),
    `--passphrase-file=${folder}/pass`,
  ]);
  const { code, stderr } = await inProcess(['backup', 'verify', ...args], { home });
  expect(stderr).toContain(`${args[0]} and ${args[2]} are from different clusters`);
  expect(code).toBe(8);
});

it.skipIf(lacks('script'))('asks for each passphrase on a terminal, without echo', async () => {
  const command = 'bzzz backup verify n0.backup n1.backup';
  const child = spawn('script', ['-qec', command, '/dev/null'], { cwd: home, env });
  const passphrase = read('pass').trim();
  let screen = '';
  child.stdout.on('data', (text) => {
    screen += text;
    if (/Passphrase for \S+: $/.test(screen)) child.stdin.write(`x\x7f${passphrase}\r`);
  });
  expect((await once(child, 'close'))[0], screen).toBe(0);
  expect(screen).toContain('enough shares of 8 keys');
  expect(screen).not.toContain(passphrase);
});
