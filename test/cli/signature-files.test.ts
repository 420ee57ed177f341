/**
 * `sign --format` and `verify --key`: output files, overwrite protection and accepted input
 * formats.
 */

import { generateKeyPairSync, sign, verify } from 'node:crypto';
import { once } from 'node:events';
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { minisignKeyText } from '../../src/formats/files/minisign.ts';
import { FILE_FORMATS } from '../../src/formats/files/types.ts';
import { sshKeyBlob } from '../../src/formats/ssh-key.ts';
import { KEY, SIGNED } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { signedFields } from '../support/sign-response.ts';
import { inProcess, type Ran } from './harness.ts';

const { publicKey, privateKey } = generateKeyPairSync('ed25519');
const point = Buffer.from(publicKey.export({ format: 'jwk' }).x ?? '', 'base64url');

let h: Harness;
let dir: string;
beforeAll(async () => {
  h = await Harness.start();
  const key = { ...KEY, suite: 'ed25519' as const, publicKey: point.toString('hex') };
  h.node.set('key', () => key);
  h.node.set('verify', (_, message, signature) => verify(null, message, publicKey, signature));
  h.node.set('sign', async ({ message }) => {
    if (!(message instanceof Uint8Array)) throw new Error('the message is too long for this test');
    return { ...SIGNED, ...signedFields(key, message, sign(null, message, privateKey)) };
  });
});
afterAll(() => h.stop());
beforeEach(() => {
  dir = mkdtempSync(join(h.dir, 'files-'));
  writeFileSync(join(dir, 'app'), 'hello');
  writeFileSync(join(dir, 'key.pub'), minisignKeyText(point));
});

const run = (args: readonly string[], input?: string): Promise<Ran> =>
  inProcess(args, {
    home: h.dir,
    env: { BZZZ_CONTROL_SOCKET: h.path },
    ...(input === undefined ? {} : { input }),
  });

const path = (name: string): string => join(dir, name);
const signApp = (...more: readonly string[]): Promise<Ran> =>
  run(['sign', 'release', '--file', path('app'), ...more]);
const verifyApp = (signature: string): Promise<Ran> =>
  run(['verify', '--key', path('key.pub'), '--file', path('app'), '--signature-file', signature]);

describe('sign --format', () => {
  it.each([
    ['ssh', 'app.sig'],
    ['minisign', 'app.minisig'],
    ['signify', 'app.sig'],
  ])('%s writes %s next to the file', async (format, name) => {
    const ran = await signApp('--format', format);
    expect(ran).toMatchObject({ code: 0, stdout: `written to ${path(name)}\n`, stderr: '' });
    expect(readdirSync(dir).sort()).toEqual(['app', name, 'key.pub']);
    expect(await verifyApp(path(name))).toMatchObject({ code: 0 });
  });

  it('prints the signature for stdin, --message or --out -', async () => {
    const printed = [
      await run(['sign', 'release', '-', '--format', 'minisign'], 'hello'),
      await run(['sign', 'release', '--message', 'hello', '--format', 'minisign']),
      await signApp('--format', 'minisign', '--out', '-'),
    ];
    for (const { stdout, code } of printed) {
      expect(code).toBe(0);
      writeFileSync(path('printed'), stdout);
      expect((await verifyApp(path('printed'))).code).toBe(0);
    }
    expect(readdirSync(dir)).toHaveLength(3);
  });

  it('replaces an earlier signature with a notice, but no other file', async () => {
    await signApp('--format', 'minisign');
    const again = await signApp('--format', 'minisign', '--comment', 'second');
    expect(again.stderr).toBe('');
    expect((await verifyApp(path('app.minisig'))).stdout).toMatch(/\(second\)$/m);
    for (const other of ['app', 'key.pub']) {
      const before = readFileSync(path(other));
      const ran = await signApp('--format', 'minisign', '--out', path(other));
      expect(ran, other).toMatchObject({ code: 8, stderr: expect.stringContaining('CONFLICT') });
      expect(readFileSync(path(other))).toEqual(before);
    }
  });

  it('replaces the target of a link, and not the link', async () => {
    await signApp('--format', 'ssh', '--out', path('real'));
    symlinkSync('real', path('link'));
    await signApp('--format', 'ssh', '--namespace', 'git', '--out', path('link'));
    expect(readFileSync(path('real'), 'utf8')).toContain('SSH SIGNATURE');
    const verified = ['verify', '--key', path('key.pub'), '--file', path('app')];
    const git = [...verified, '--signature-file', path('real'), '--namespace', 'git'];
    expect((await run(git)).code).toBe(0);
    expect(await verifyApp(path('real'))).toMatchObject({
      code: 1,
      stdout: 'NOT valid: the signature is for namespace "git", not "file"\n',
    });
  });

  it('has its trusted comment reported in the JSON field `told` by verify', async () => {
    await signApp('--format', 'minisign', '--comment', 'build 7', '--out', path('commented'));
    const args = ['--file', path('app'), '--signature-file', path('commented'), '--json'];
    const { stdout } = await run(['verify', 'release', ...args]);
    expect(JSON.parse(stdout)).toMatchObject({
      valid: true,
      told: expect.stringContaining('build 7'),
    });
  });

  it('refuses options that the format does not support, before contacting the daemon', async () => {
    const before = h.node.calls.length;
    for (const wrong of [
      ['--namespace', 'x'],
      ['--format', 'ssh', '--comment', 'x'],
      ['--format', 'minisign', '--comment', 'two\nlines'],
      ['--format', 'gif'],
    ]) {
      expect(await signApp(...wrong), wrong.join(' ')).toMatchObject({ code: 2, stdout: '' });
    }
    expect((await run(['sign', 'release', '--file', dir, '--format', 'ssh'])).code).toBe(2);
    expect((await run(['sign', 'release', '--file', path('no'), '--format', 'ssh'])).code).toBe(4);
    expect(h.node.calls).toHaveLength(before);
  });
});

it.each(['ssh', 'minisign', 'signify', 'openpgp'])(
  'verify with a key name accepts its %s signatures',
  async (format) => {
    await signApp('--format', format, '--out', path('signature'));
    const args = ['verify', 'release', '--signature-file', path('signature')];
    const good = await run([...args, '--file', path('app')]);
    expect(good).toMatchObject({ code: 0, stdout: expect.stringMatching(/^valid: key release /) });
    const bad = await run([...args, '--message', 'other']);
    expect(bad).toMatchObject({ code: 1, stdout: expect.stringMatching(/^NOT valid: .*modified/) });
  },
);

describe('verify accepts', () => {
  const exitCodes = async (key: readonly string[], signature: string | Uint8Array) => {
    writeFileSync(path('saved'), signature);
    const args = ['verify', ...key, '--signature-file', path('saved'), '--message'];
    return [(await run([...args, 'hello'])).code, (await run([...args, 'other'])).code];
  };
  const raw = sign(null, Buffer.from('hello'), privateKey);
  const savedKey = (text: string): readonly string[] => {
    writeFileSync(path('saved.pub'), text);
    return ['--key', path('saved.pub')];
  };

  it('a signature in hex or base64, or the output of sign', async () => {
    for (const text of [
      `0x${raw.toString('hex').toUpperCase()}\r\n`,
      `${raw.toString('base64').replace(/.{76}/, '$&\n')}\n`,
      raw.toString('base64url'),
      (await signApp()).stdout,
      Buffer.from(`\ufeff${(await signApp('--json')).stdout}`, 'utf16le'),
    ]) {
      for (const key of [['--key', path('key.pub')], ['release']]) {
        expect(await exitCodes(key, text), `${key} ${text}`).toEqual([0, 1]);
      }
    }
  });

  it('a key in hex or base64, or the output of key show', async () => {
    for (const text of [
      `${point.toString('hex')}\n`,
      point.toString('base64'),
      (await run(['key', 'show', 'release'])).stdout,
      (await run(['key', 'show', 'release', '--json'])).stdout,
    ]) {
      expect(await exitCodes(savedKey(text), raw), text).toEqual([0, 1]);
    }
  });

  it('but no keys or signatures of other suites', async () => {
    const [key, hex] = [point.toString('hex'), raw.toString('hex')];
    expect(await exitCodes(savedKey(`02${key}`), raw)).toEqual([2, 2]);
    expect(await exitCodes(savedKey(`suite  secp256k1-tr\npublic key  ${key}`), raw)).toEqual([
      2, 2,
    ]);
    expect(await exitCodes(savedKey(key), `signature  ${hex}\nsuite  secp256k1-tr`)).toEqual([
      2, 2,
    ]);
  });

  it.each(['ssh', 'minisign', 'signify', 'openpgp'])(
    'an indented %s signature in UTF-16 by a named key',
    async (format) => {
      const { stdout } = await signApp('--format', format, '--out', '-');
      const mail = `\ufeffAda wrote:\n${stdout.replace(/^/gm, '  ')}`;
      expect(await exitCodes(['release'], Buffer.from(mail, 'utf16le'))).toEqual([0, 1]);
    },
  );

  it('a binary OpenPGP signature by a named key', async () => {
    const { stdout } = await signApp('--format', 'openpgp', '--out', '-');
    const binary = Buffer.from(stdout.replace(/^[-=].*/gm, ''), 'base64');
    expect(await exitCodes(['release'], binary)).toEqual([0, 1]);
  });

  it('but no altered cleartext, even with the original file', async () => {
    const { stdout } = await signApp('--format', 'openpgp', '--clearsign', '--out', '-');
    expect(await exitCodes(['release'], stdout)).toEqual([0, 1]);
    expect(await exitCodes(['release'], stdout.replace('hello', 'other'))).toEqual([1, 1]);
  });
});

it.each([0o000, 0o022, 0o027, 0o077])(
  'output files have their modes under umask %o',
  async (umask) => {
    const signing = ['sign', 'release', '--file', path('app'), '--format'];
    const exporting = ['key', 'export', 'release', '--format'];
    const commands: readonly (readonly [mode: number, ...args: string[]])[] = [
      ...FILE_FORMATS.map(
        (format) => [format === 'raw' ? 0o666 & ~umask : 0o644, ...signing, format] as const,
      ),
      ...['pem', 'ssh', 'minisign', 'signify', 'openpgp', 'zf-json'].map(
        (format) => [0o644 & ~umask, ...exporting, format] as const,
      ),
      [0o666 & ~umask, 'token', 'certificate'],
      [0o600, ...exporting, 'zf-json', '--share'],
      [0o600, 'token', 'create', '--may', 'read'],
    ];
    const before = process.umask(umask);
    try {
      for (const [i, [mode, ...args]] of commands.entries()) {
        const ran = await run([...args, '--out', path(`out${i}`)]);
        expect(ran.code, `${args.join(' ')}: ${ran.stderr}`).toBe(0);
        expect(statSync(path(`out${i}`)).mode & 0o777, args.join(' ')).toBe(mode);
      }
    } finally {
      process.umask(before);
    }
  },
);

it('key export never writes the share of a derived key', async () => {
  const options = ['--format', 'zf-json', '--share', '--path', 'm/0', '--out', path('child')];
  const ran = await run(['key', 'export', 'release', ...options]);
  expect(ran.stderr).toContain('--path cannot be used with --share');
  expect(() => statSync(path('child'))).toThrow('ENOENT');
});

it('ui reports the port that it cannot bind', async () => {
  const blocker = createServer().listen(0, '127.0.0.1');
  await once(blocker, 'listening');
  const { port } = blocker.address() as AddressInfo;
  const taken = await run(['ui', '--no-open', '--port', String(port)]);
  blocker.close();
  expect(taken).toMatchObject({ code: 8, stderr: expect.stringContaining('--port') });
  expect(taken.stderr).toContain('address already in use');
  expect((await run(['ui', '--no-open', '--port', '99999'])).code).toBe(2);
});

it('verify --key needs no daemon, and refuses an additional key name', async () => {
  await signApp('--format', 'minisign');
  const args = ['verify', '--key', path('key.pub'), '--signature-file', path('app.minisig')];
  const alone = { home: dir, env: { BZZZ_CONTROL_SOCKET: path('nobody') }, input: 'hello' };
  expect((await inProcess([...args, '-'], alone)).code).toBe(0);
  const both = await run([...args, 'release', '--file', path('app')]);
  expect(both).toMatchObject({ code: 2, stderr: expect.stringContaining('not both') });
  expect(await run(['verify', '--message', 'x', '--signature', '00'])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("missing required argument 'key'"),
  });
  rmSync(path('app.minisig'));
  expect((await run([...args, '--file', path('app')])).code).toBe(4);
});

it('verify --key tries every PEM key in the file, whatever its type', async () => {
  const pair = () => generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const [old, next, stranger] = [pair(), pair(), pair()];
  const check = async (signature: Uint8Array) => {
    writeFileSync(path('app.sig'), signature);
    return (await verifyApp(path('app.sig'))).code;
  };
  const app = Buffer.from('hello');
  const ecdsaKeys = [old.publicKey, next.publicKey];
  for (const keys of [ecdsaKeys, [publicKey, ...ecdsaKeys]]) {
    const pem = keys.map((key) => key.export({ format: 'pem', type: 'spki' })).join('');
    writeFileSync(path('key.pub'), pem);
    for (const dsaEncoding of ['der', 'ieee-p1363'] as const) {
      const codes: unknown[] = [];
      for (const { privateKey: key } of [old, next, stranger]) {
        codes.push(await check(sign('sha256', app, { key, dsaEncoding })));
      }
      expect(codes).toEqual([0, 0, 1]);
    }
  }
  expect(await check(sign(null, app, privateKey))).toBe(0);
  await signApp('--format', 'minisign');
  expect((await verifyApp(path('app.minisig'))).code).toBe(0);
});

it('verify needs the principal if allowed_signers lists several', async () => {
  await signApp('--format', 'ssh');
  const line = `ssh-ed25519 ${Buffer.from(sshKeyBlob(point)).toString('base64')}\n`;
  const rsa = 'ada ssh-rsa AAAAB3NzaC1yc2EAAAADAQAB\n';
  const codeOf = async (keys: string, ...more: readonly string[]) => {
    writeFileSync(path('signers'), keys);
    const files = ['--file', path('app'), '--signature-file', path('app.sig')];
    return (await run(['verify', '--key', path('signers'), ...files, ...more])).code;
  };
  expect(await codeOf(`bob ${line}`)).toBe(0);
  expect(await codeOf(`${rsa}bob ${line}`)).toBe(2);
  expect(await codeOf(`${rsa}bob ${line}`, '--principal', 'ada')).toBe(1);
  expect(await codeOf(`${rsa}*@lab ${line}`, '--principal', 'bob@lab')).toBe(0);
  expect(await codeOf(`${rsa}${line}`, '--principal', 'ada')).toBe(1);
  expect(await codeOf(line, '--principal', 'ada')).toBe(2);
});

it('sign refuses a misencoded Ethereum message before it requests a signature', async () => {
  const { key, sign: signAsUsual } = h.node;
  onTestFinished(() => {
    h.node.set('key', key);
    h.node.set('sign', signAsUsual);
  });
  const personalMessage = Buffer.from('\x19Ethereum Signed Message:\n2hi').toString('hex');
  const errorOf = async (...args: readonly string[]) =>
    (await run(['sign', 'release', '--hex', ...args])).stderr;
  expect(await errorOf(personalMessage)).toBe('');
  h.node.set('key', () => ({ ...KEY, suite: 'ecdsa-secp256k1' }));
  h.node.set('sign', () => Promise.reject(new BzzzError('NOT_SUPPORTED', 'requested')));
  expect(await errorOf(personalMessage)).toContain('needs the hash keccak256');
  expect(await errorOf(personalMessage, '--verbatim')).toContain('requested');
  // Typed data is valid without its JSON.
  expect(await errorOf(`1901${'00'.repeat(64)}`, '--hash', 'keccak256')).toContain('requested');
});
