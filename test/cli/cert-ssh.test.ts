/** `cert ssh` with OpenSSH's agent, against fake hosts that sign with a local key. */

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { KeyId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { SshReader, SshWriter } from '../../src/base/ssh-wire.ts';
import { sshKeyBlob } from '../../src/formats/ssh-key.ts';
import { user } from '../access/support.ts';
import { keygen, localCa, scratch } from '../ca/ssh/support.ts';
import { fakeCluster, loginText } from '../client/login-hosts.ts';
import { signedFields } from '../support/sign-response.ts';
import { lacksSsh } from '../support/sshd.ts';
import { inProcess } from './harness.ts';

async function setUp(ca = localCa()) {
  const { hosts, home, link, a } = await fakeCluster();
  const file = scratch();
  const key = {
    name: 'staff',
    keyId: 'ab'.repeat(32),
    suite: ca.suite,
    publicKey: toHex(ca.groupKey),
    purpose: '',
    parties: [],
    ca: { kind: 'ssh' },
    allow: ['ssh-cert:principal=deploy,principal=root,max=8h'],
  };
  for (const host of hosts) {
    host.keys = [['staff', key.keyId as KeyId]];
    host.users = [user('ada', { allow: [['staff', 'ssh-cert:principal=deploy,max=1h']] })];
    host.serve = ({ path, body }) =>
      path === '/v1/sign' ? signedFields(key, body, ca.sign(body)) : key;
  }
  const env = { HOME: home, BZZZ_TOKEN: loginText(link), SSH_AUTH_SOCK: file('agent') };
  return {
    a,
    hosts,
    key,
    env,
    file,
    signings: () => hosts.flatMap((host) => host.requests('/v1/sign')).length,
    issue: (...args: string[]) =>
      inProcess(['cert', 'ssh', 'staff', ...args], { home, env, input: localCa().line }),
  };
}

const [LIST, REMOVE, UNLOCK, ADD_CONSTRAINED, EXTENSION] = [11, 18, 23, 25, 27];

interface Quirks {
  /** The types of request that it confirms without doing anything. */
  readonly confirms?: readonly number[];
  /** What it stores of the nth certificate. By default it refuses them. */
  readonly stores?: (nth: number) => 'certificate' | 'key' | 'key, but refuses';
}

async function fakeAgent(path: string, { confirms = [], stores }: Quirks = {}) {
  const keys = new Map<string, string>();
  const added: Buffer[] = [];
  const respond = (request: Buffer): boolean | SshWriter => {
    const reader = new SshReader(request.subarray(4));
    const type = reader.u8();
    if (confirms.includes(type)) return true;
    if (type === REMOVE) return keys.delete(toHex(reader.string()));
    if (type === LIST) {
      const list = new SshWriter().u8(12).u32(keys.size);
      for (const [key, comment] of keys) list.string(Buffer.from(key, 'hex')).string(comment);
      return list;
    }
    if (type !== ADD_CONSTRAINED || stores === undefined) return false;
    const [, certificate, point, , comment] = Array.from({ length: 5 }, () => reader.string());
    const mode = stores(added.push(request));
    const key = mode === 'certificate' ? certificate! : sshKeyBlob(point!);
    keys.set(toHex(key), Buffer.from(comment!).toString());
    return mode !== 'key, but refuses';
  };
  const server = createServer((socket) =>
    socket.once('data', (request: Buffer) => {
      const result = respond(request);
      const body = result instanceof SshWriter ? result.bytes() : Uint8Array.of(result ? 6 : 5);
      socket.end(new SshWriter().string(body).bytes());
    }),
  );
  await once(server.listen(path), 'listening');
  onTestFinished(() => void server.close());
  return { keys, added };
}

const oneLine = (text: string): string => text.replaceAll(/\s+/g, ' ');

const shown = (certificate: string): string =>
  keygen(['-Lf', '-'], certificate).replaceAll(/\s+/g, ' ');

describe.skipIf(lacksSsh())('cert ssh', () => {
  it('leaves one working key in the agent, however often it runs', async () => {
    const { issue, env, file } = await setUp(localCa('ecdsa-p256'));
    const agent = spawn('ssh-agent', ['-D', '-a', env.SSH_AUTH_SOCK], { stdio: 'ignore' });
    onTestFinished(() => void agent.kill());
    await vi.waitUntil(() => existsSync(env.SSH_AUTH_SOCK), 30_000);
    const sshAdd = (...args: string[]) =>
      `${execFileSync('ssh-add', args, { env: { ...process.env, ...env } })}`;
    expect(await issue()).toMatchObject({ code: 0, stderr: '' });
    const { text, serial } = JSON.parse((await issue('--json')).stdout);
    expect(sshAdd('-L')).toBe(text);
    expect(shown(text)).toContain(`Key ID: "ada" Serial: ${serial} `);
    expect(shown(text)).toContain('Principals: deploy Critical Options: (none)');
    writeFileSync(file('cert.pub'), text);
    sshAdd('-T', file('cert.pub'));
  });

  it("gives the agent the certificate's lifetime", async () => {
    const { issue, env } = await setUp();
    const { added } = await fakeAgent(env.SSH_AUTH_SOCK, { stores: () => 'certificate' });
    await issue('--ttl', '30m');
    expect((added.at(-1)?.subarray(-4).readUInt32BE() ?? 0) / 60).toBeCloseTo(30, 0);
  });

  it('checks the agent before it requests a signature', async () => {
    const { issue, env, file, signings } = await setUp();
    await fakeAgent(file('bzzz'), { confirms: [EXTENSION] });
    await fakeAgent(file('locked'));
    for (const [path, error] of [
      ['', 'is not set'],
      [file('stale'), 'no ssh-agent responds'],
      [file('bzzz'), "bzzz's own agent"],
      [file('locked'), 'refused the key'],
    ] as const) {
      env.SSH_AUTH_SOCK = path;
      expect((await issue()).stderr).toContain(error);
    }
    expect(signings()).toBe(0);
  });

  it.each([
    ['S.gpg-agent.ssh', []],
    ['relay', [REMOVE, UNLOCK]],
  ])('gives no key to a gpg-agent at %s', async (name, confirms) => {
    const { issue, env, file, signings } = await setUp();
    env.SSH_AUTH_SOCK = file(name);
    const { added } = await fakeAgent(file(name), { confirms, stores: () => 'key' });
    expect(await issue()).toMatchObject({ code: 2, stderr: expect.stringContaining('gpg-agent') });
    expect([added.length, signings()]).toEqual([0, 0]);
  });

  it.each<[string, NonNullable<Quirks['stores']>, number]>([
    ['does not list it', () => 'key', 0],
    ['refused the key', () => 'key, but refuses', 0],
    ['does not list it', (nth) => (nth === 1 ? 'certificate' : 'key'), 1],
  ])('withdraws its key from an agent that mishandles it: %s', async (error, stores, signed) => {
    const { issue, env, signings } = await setUp();
    const { keys } = await fakeAgent(env.SSH_AUTH_SOCK, { stores });
    expect(await issue()).toMatchObject({ code: 2, stderr: expect.stringContaining(error) });
    expect([keys.size, signings()]).toEqual([0, signed]);
  });

  it('names a trial key that the agent keeps, and adds no second one', async () => {
    const { issue, env, signings } = await setUp();
    const quirks: Quirks = { confirms: [REMOVE], stores: () => 'certificate' };
    const { keys } = await fakeAgent(env.SSH_AUTH_SOCK, quirks);
    const { stderr } = await issue();
    expect(oneLine(stderr)).toMatch(/does not remove keys.*keeps the unused key SHA256:/);
    expect((await issue()).stderr).toBe(stderr);
    expect([keys.size, signings()]).toEqual([1, 0]);
  });

  it('warns if sshd would disconnect before ssh reaches the certificate', async () => {
    const { issue, env } = await setUp();
    const { keys } = await fakeAgent(env.SSH_AUTH_SOCK, { stores: () => 'certificate' });
    for (let i = 0; i < 5; i++) keys.set(`0${i}`, 'other');
    expect((await issue()).stderr).toBe('');
    keys.set('05', 'other');
    expect((await issue()).stderr).toContain('offers 6 other keys');
  });

  it.each([
    [-8, '1h', "ahead of the host's, so the certificate is not valid yet"],
    [3, '2m', 'has already expired'],
    [8, '1h', 'too early'],
    [-4, '1h', undefined],
  ])(
    "compares the dates with a host's clock that is %d minutes ahead",
    async (minutes, ttl, text) => {
      const { issue, hosts } = await setUp();
      for (const host of hosts) host.clockAheadMs = minutes * 60_000;
      const { stdout } = await issue('--public-key', '-', '--ttl', ttl, '--json');
      expect(JSON.parse(stdout).warnings).toEqual(text ? [expect.stringContaining(text)] : []);
    },
  );

  it.each([
    ['--source 10.0.0.5/8', 'bits set after its prefix'],
    ['--source fd00::1/64', 'bits set after its prefix'],
    ['--source fe80::1%eth0', 'not an IP address'],
    ['--principals dev*', 'takes the principal dev* literally'],
    ['--extensions permit-x11-forwarding', 'ignores the extension'],
    ['--extensions permit-pty=yes', 'has a value'],
    ['--host --principals Wiki.lab', 'lowercase'],
    ['--host --principals wiki.lab:2222', 'without a port'],
    ['--host --principals wiki.lab --source 10.0.0.0/8', 'rejects a host certificate'],
    ['--source 10.0.0.0/8,fd00::/64,::1,0.0.0.0/0 --extensions permit-pty,login@lab=ada', ''],
    ['--host --principals *.lab,fd00::1', ''],
  ])('warns if OpenSSH would not accept %s', async (options, warning) => {
    const { issue, hosts, key } = await setUp();
    key.allow = ['ssh-cert:max=8h'];
    for (const host of hosts) host.users = [user('ada', { may: ['sign:staff'] })];
    const { code, stderr } = await issue('--public-key', '-', ...options.split(' '));
    expect(oneLine(stderr)).toContain(warning);
    expect([code, stderr === '']).toEqual([0, warning === '']);
  });

  it('certifies a key file that was saved on Windows, and never overwrites a key', async () => {
    const { issue, file } = await setUp();
    keygen(['-t', 'ecdsa', '-N', '', '-f', file('id')]);
    writeFileSync(
      file('id.pub'),
      `\ufeff${readFileSync(file('id.pub'), 'utf8').trim()}\r\n`,
      'utf16le',
    );
    const certify = (...args: string[]) => issue('--public-key', file('id.pub'), ...args);
    await certify('--extensions', 'none', '--command', 'ls -l', '--source', '10.0.0.0/8,::1');
    expect(shown(readFileSync(file('id-cert.pub'), 'utf8'))).toContain(
      'force-command ls -l source-address 10.0.0.0/8,::1 Extensions: (none)',
    );
    await certify('--host', '--principals', 'deploy');
    expect(shown(readFileSync(file('id-cert.pub'), 'utf8'))).toContain('host certificate');
    await certify('--out', file('id'));
    expect((await issue('--public-key', file('id'))).stderr).toContain('contains a private key');
  });

  it('rejects invalid options without requesting a signature', async () => {
    const { issue, signings } = await setUp();
    for (const [option, error] of [
      ['--principals=root', 'does not allow principal root'],
      ['--principals=', 'is empty'],
      ['--ttl=2h', 'limits it to 1h'],
      ['--ttl=30s', 'shorter than 1m'],
      ['--source=10.0.0.0/33', 'not an IP address'],
      ['--host', '--principals'],
    ] as const) {
      const { stderr } = await issue('--public-key', '-', option);
      expect(stderr.replaceAll(/\s+/g, ' ')).toContain(error);
    }
    expect(signings()).toBe(0);
  });

  it('ends the certificate when the user expires', async () => {
    const { issue, hosts } = await setUp();
    const expires = Math.floor(Date.now() / 1_000) * 1_000 + 600_000;
    for (const host of hosts) host.users = [user('ada', { may: ['sign:staff'], expires })];
    const { stdout } = await issue('--public-key', '-', '--json');
    expect(Date.parse(JSON.parse(stdout).expires)).toBe(expires);
  });

  it('takes no forced command from one lying host', async () => {
    const { issue, a } = await setUp();
    a.users = [user('ada', { allow: [['staff', 'ssh-cert:command=reboot']] })];
    expect(shown((await issue('--public-key', '-')).stdout)).toContain('Critical Options: (none)');
  });

  it('rejects an invalid signature', async () => {
    const { issue } = await setUp({ ...localCa(), sign: localCa().sign });
    const result = await issue('--public-key', '-');
    expect(result).toMatchObject({
      stdout: '',
      stderr: expect.stringContaining('false signature'),
    });
  });
});
