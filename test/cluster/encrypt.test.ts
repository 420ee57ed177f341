/** `bzzz encrypt` and `bzzz decrypt` with two daemons, stock age and the transit API. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Encrypter } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { run as runCli } from '../../src/cli/run.ts';
import { inProcess, type Ran, start } from '../cli/harness.ts';
import { bzzzPath, Cluster, run, type TestNode, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { mountDisk, unmountDisk, whyNoDisk } from '../support/small-disk.ts';

/** The size of an encrypted chunk of an age file. */
const CHUNK = 65_552;
const PLAIN = randomBytes(3 * 65_536);

let cluster: Cluster;
let a: TestNode;
let b: TestNode;
let port: number;
let home: string;

const at = (name: string): string => join(home, name);
const read = (name: string): Buffer => readFileSync(at(name));
const write = (name: string, bytes: string | Uint8Array): void =>
  writeFileSync(at(name), bytes, { mode: 0o600 });
const leftovers = (dir = home): string[] =>
  readdirSync(dir).filter((n) => /\.(part|lock)$/.test(n));

/** In a command line, `@name` is a file in the test's directory. */
const argsOf = (line: string): string[] => line.split(' ').map((w) => w.replace(/^@/, `${home}/`));
async function bzzz(line: string, input: Uint8Array | string = ''): Promise<Ran> {
  const ran = await inProcess(argsOf(line), { home, env: a.env, input });
  return { ...ran, stderr: ran.stderr.replaceAll(`${home}/`, '') };
}
async function output(line: string, input?: Uint8Array | string): Promise<Buffer> {
  const { code, bytes, stderr } = await bzzz(line, input);
  expect(code, stderr).toBe(0);
  return bytes;
}

const sh = (script: string) =>
  run('bash', ['-eo', 'pipefail', '-c', script], {
    env: { ...a.env, PATH: `${dirname(bzzzPath)}:${process.env.PATH}` },
    cwd: home,
  });

const createKey = (name: string, suite: string, rules = {}) =>
  a.post('/v1/keys', { name, suite, threshold: 2, parties: 2, ...rules });
const createToken = async (may: string, host = a): Promise<string> =>
  (await host.post<{ token: string }>('/v1/tokens', { may: may.split(',') })).token;

beforeAll(async () => {
  cluster = await Cluster.start(1, { BZZZ_HTTP_LISTEN: `127.0.0.1:${await freePort()}` });
  b = cluster.founder;
  port = await freePort();
  a = await cluster.add('persistent', { BZZZ_HTTP_LISTEN: `127.0.0.1:${port}` });
  await cluster.meshed();
  home = join(cluster.home, 'files');
  mkdirSync(home);
  const suites = { box: 'x25519', other: 'x25519', small: 'tdh2', tiny: 'tdh2', sig: 'ed25519' };
  for (const [name, suite] of Object.entries(suites)) await createKey(name, suite);
  write('plain', PLAIN);
  await output('encrypt box --file @plain --out @plain.age');
});
afterAll(() => cluster?.stop());

describe('an x25519 key', () => {
  it('works as in the guide', async () => {
    write('notes.txt', 'minutes\n');
    const { stdout, stderr } = await sh(steps('crypt:file', { '--parties 3': '--parties 2' }));
    expect(stdout, stderr).toMatch(/notes.age \(208 bytes\)\nminutes\n$/);
  });

  it.each(['', ' --armor'])('round-trips through pipes%s, also an empty file', async (armor) => {
    for (const plain of [PLAIN, Buffer.alloc(0)]) {
      const file = await output(`encrypt box${armor}`, plain);
      expect(await output('decrypt box -', file)).toEqual(plain);
    }
  });

  it('reads armor as editors save it, and writes a private file', async () => {
    const text = String(await output('encrypt box -a', 'hello'));
    writeFileSync(at('private'), 'old', { mode: 0o644 });
    const saved = `\ufeff\n\n${text}\n\n`.replaceAll('\n', '\r\n');
    const result = JSON.parse(String(await output('decrypt box --out @private --json', saved)));
    expect(result).toMatchObject({ key: 'box', suite: 'x25519', bytes: 5 });
    expect([String(read('private')), statSync(at('private')).mode & 0o777]).toEqual([
      'hello',
      0o600,
    ]);
  });

  it.skipIf(lacks('age'))('exchanges files with stock age and the plugin', async () => {
    await output('key export box --format age-identity --out @identity');
    await sh('age-keygen -o local.key');
    const local = (await sh('age-keygen -y local.key')).stdout.trim();
    await output(`encrypt box --armor --recipient ${local} --file @plain --out @two.age`);
    const { code, stderr } = await sh(`
      age -d -i identity plain.age | cmp - plain
      age -d -i local.key two.age | cmp - plain
      age -r ${local} -r ${String(await output('key export box --format age')).trim()} -o stock.age plain
      age -e -a -i identity -o plugin.age plain`);
    expect(code, stderr).toBe(0);
    for (const file of ['two.age', 'stock.age', 'plugin.age']) {
      expect((await output(`decrypt box --file @${file}`)).equals(PLAIN), file).toBe(true);
    }
  });

  it('releases nothing of a truncated, corrupted or extended file', async () => {
    const file = read('plain.age');
    const damaged = [
      ...[1, 2, 3].map((chunks) => file.subarray(0, -chunks * CHUNK)),
      ...[30, 170, 70_000, -1].map((end) => file.subarray(0, end)),
      file.with(-5, (file.at(-5) ?? 0) ^ 1),
      Buffer.concat([file, Buffer.of(0)]),
      Buffer.concat([file, file.subarray(-CHUNK)]),
    ];
    write('kept', 'old');
    for (const bytes of damaged) {
      for (const out of [' --out @never', ' --out @kept', '']) {
        const { code, stdout, stderr } = await bzzz(`decrypt box${out}`, bytes);
        expect([code, stdout]).toEqual([2, '']);
        expect(stderr).toContain('truncated');
      }
    }
    expect([existsSync(at('never')), String(read('kept')), leftovers()]).toEqual([
      false,
      'old',
      [],
    ]);
  });

  it.each(['encrypt', 'decrypt'])('%s leaves no file after Ctrl-C', async (command) => {
    const file = await output('encrypt box', new Uint8Array(2_000_000));
    const child = start(argsOf(`${command} box --out @never`), { home, env: a.env });
    onTestFinished(() => void child.kill('SIGKILL'));
    await new Promise((written) => child.stdin?.write(file.subarray(0, -1), written));
    await until('it writes', () => leftovers().length > 0);
    child.kill('SIGINT');
    await once(child, 'exit');
    expect([existsSync(at('never')), leftovers()]).toEqual([false, []]);
  });

  it.skipIf(whyNoDisk())('fails on a full disk, and keeps the existing file', async () => {
    mkdirSync(at('disk'));
    mountDisk(at('disk'), 'size=160k');
    onTestFinished(() => unmountDisk(at('disk')));
    const old = await output('encrypt box', Buffer.from('old'));
    write('disk/kept', old);
    for (const line of ['encrypt box --file @plain', 'decrypt box --file @plain.age']) {
      expect((await bzzz(`${line} --out @disk/kept`)).stderr).toContain('DISK_FAILED');
    }
    expect([readdirSync(at('disk')), read('disk/kept')]).toEqual([['kept'], old]);
    // Only the last write is short.
    const { stderr } = await sh('bzzz decrypt box --file plain.age > disk/redirected');
    expect(stderr).toContain('cannot write stdout');
  });

  it('refuses to write to its input', async () => {
    const { stderr } = await sh(`
      ! bzzz encrypt box --file plain >> plain
      ! bzzz decrypt box --out plain.age < plain.age`);
    expect(stderr).toMatch(/stdout is redirected to a file[\s\S]*refusing to overwrite plain.age/);
    expect((await bzzz('encrypt box --file @plain --out @plain')).stderr).toContain('refusing');
    expect((await output('decrypt box --file @plain.age')).equals(read('plain'))).toBe(true);
  });

  it('writes only text to a terminal', async () => {
    const onTerminal = async (line: string, input: Uint8Array | string) => {
      const shown: Buffer[] = [];
      const write = (text: string | Uint8Array) => shown.push(Buffer.from(text));
      const stdin = (async function* () {
        yield Buffer.from(input);
      })();
      await runCli(argsOf(line), {
        out: { write, isTTY: true },
        err: { write },
        stdin,
        env: a.env,
      });
      return String(Buffer.concat(shown));
    };
    const refusal = /^error: refusing to write binary data/;
    expect(await onTerminal('encrypt box', 'x')).toMatch(refusal);
    expect(await onTerminal('decrypt box --file @plain.age', '')).toMatch(refusal);
    expect(await onTerminal('decrypt box', await output('encrypt box', '\x1b[2J'))).toMatch(
      refusal,
    );
    const truncated = await output('encrypt box', Buffer.from('aü').subarray(0, -1));
    expect(await onTerminal('decrypt box', truncated)).toMatch(refusal);
    const text = `a${'ü'.repeat(40_000)}\r\n`;
    expect(await onTerminal('decrypt box', await onTerminal('encrypt box -a', text))).toBe(text);
  });

  it.skipIf(!existsSync('/usr/bin/time'))(
    'streams 256 MiB in under 200 MiB of memory',
    async () => {
      const measured = '/usr/bin/time -f %M bzzz';
      const { stdout, stderr } = await sh(
        `head -c 256M /dev/zero | ${measured} encrypt box | ${measured} decrypt box | (sleep 3; wc -c)`,
      );
      const isBounded = stderr
        .trim()
        .split('\n')
        .map((kib) => Number(kib) < 200 * 1_024);
      expect([Number(stdout), isBounded], stderr).toEqual([2 ** 28, [true, true]]);
    },
  );
});

describe('a tdh2 key', () => {
  it('exchanges ciphertexts with the transit API, with a label and associated data', async () => {
    const headers = { 'x-vault-token': await createToken('decrypt:tiny') };
    const transit = async (verb: string, fields: object): Promise<Record<string, string>> => {
      const body = JSON.stringify({ ...fields, associated_data: 'cm93' });
      const url = `http://127.0.0.1:${port}/v1/transit/prod/db/${verb}/tiny`;
      const response = await fetch(url, { method: 'PUT', headers, body });
      return ((await response.json()) as { data: Record<string, string> }).data;
    };
    const ours = String(await output('encrypt tiny --label prod/db --associated-data cm93', 'hi'));
    expect(await transit('decrypt', { ciphertext: ours })).toEqual({ plaintext: 'aGk=' });
    const { ciphertext, key_version } = await transit('encrypt', { plaintext: 'aGk=' });
    expect(ours).toMatch(`vault:v${key_version}:`);
    expect(String(await output('decrypt tiny --associated-data cm93', ciphertext))).toBe('hi');
    expect((await bzzz('decrypt tiny', ciphertext)).stderr).toContain('associated data is missing');
  });

  it('encrypts 0 to 64 KiB, and points to x25519 for more', async () => {
    for (const plain of [Buffer.alloc(0), PLAIN.subarray(0, 65_536)]) {
      expect(
        (await output('decrypt small', await output('encrypt small', plain))).equals(plain),
      ).toBe(true);
    }
    const { stderr } = await bzzz('encrypt small --out @never', PLAIN.subarray(0, 65_537));
    expect(stderr).toMatch(/at most 64 KiB[\s\S]*--suite x25519/);
    expect(existsSync(at('never'))).toBe(false);
  });
});

describe('the error', () => {
  beforeAll(async () => {
    const encrypter = new Encrypter();
    encrypter.setPassphrase('words');
    encrypter.setScryptWorkFactor(2);
    write('scrypt.age', await encrypter.encrypt('x'));
    write('transit', await output('encrypt small', 'x'));
    const dataKey = String(await output('encrypt box -a', 'x')).replaceAll(/^/gm, '    ');
    write('sops.yaml', `a: ENC[AES256_GCM,data:AA==,type:str]\nsops:\n  enc: |\n${dataKey}`);
  });

  it.each([
    ['encrypt sig', 'key sig is a signing key, and cannot encrypt'],
    ['decrypt sig --file @plain.age', 'key sig is a signing key, and cannot decrypt'],
    ['decrypt other --file @plain.age', 'plain.age is not encrypted to key other'],
    ['decrypt small --file @plain.age', 'an age file needs an x25519 key'],
    ['decrypt tiny --file @transit', 'transit is not encrypted to key tiny'],
    ['decrypt box --file @transit', 'the ciphertext needs a tdh2 key'],
    ['decrypt box --file @scrypt.age', 'scrypt.age is encrypted with a passphrase'],
    ['decrypt box --file @sops.yaml', 'sops.yaml is a SOPS file'],
    ['decrypt box --file @plain', 'it does not look encrypted'],
    ['decrypt box', 'it is empty'],
    ['decrypt box @plain.age', 'with --file plain.age'],
    ['encrypt box --file @none', 'cannot read none'],
    ['encrypt box --file @.', '. is a directory'],
    ['encrypt box --label db', 'age files have no label'],
    ['encrypt box --recipient age1x', 'invalid value for --recipient'],
    ['encrypt box --json', 'cannot print both'],
  ])('of `%s` says "%s"', async (line, text) => {
    const { code, stdout, stderr } = await bzzz(line);
    expect(stderr).toContain(text);
    expect([code === 0, stdout.includes('age-encryption')]).toEqual([false, false]);
  });
});

it('a token needs only decrypt:KEY, and the next host is tried after a refusal', async () => {
  const [wrong, right] = [await createToken('decrypt:other'), await createToken('decrypt:box')];
  write('wrong.token', wrong);
  write('both.token', `${await createToken('read', b)}\n${right}\n`);
  write('right.token', right);
  const file = await output('encrypt box --token-file @right.token', 'hi');
  expect(String(await output('decrypt box --token-file @right.token', file))).toBe('hi');
  expect((await bzzz('decrypt box --token-file @wrong.token', file)).stderr).toContain(
    'decrypt:box',
  );
  expect((await bzzz('key show sig --token-file @right.token')).stderr).toContain('scope read');
  expect(await bzzz('decrypt box --token-file @both.token', file)).toMatchObject({
    stdout: 'hi',
    stderr: expect.stringContaining('trying the next host'),
  });
});

it('encrypts without a quorum, but not to a retired key', async () => {
  await a.post('/v1/keys/other/retire');
  await b.kill();
  await until('the other holder is offline', async () => {
    const peers = await a.get<{ connected: boolean }[]>('/v1/peers');
    return !peers.some(({ connected }) => connected);
  });
  expect((await bzzz('encrypt other')).stderr).toContain('which is retired');
  for (const key of ['box', 'small']) {
    const file = await output(`encrypt ${key}`, 'hi');
    expect((await bzzz(`decrypt ${key} --timeout 300ms`, file)).stderr).toContain(
      'INSUFFICIENT_PARTIES',
    );
  }
});
