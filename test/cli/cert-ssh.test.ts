/** `cert ssh` with OpenSSH's agent, against fake hosts that sign with a local key. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { KeyId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { SshWriter } from '../../src/base/ssh-wire.ts';
import { user } from '../access/support.ts';
import { keygen, localCa, scratch } from '../ca/ssh/support.ts';
import { fakeCluster, loginText } from '../client/login-hosts.ts';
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
    parties: [],
    ca: { kind: 'ssh' },
    allow: ['ssh-cert:principal=deploy,principal=root,max=8h'],
  };
  for (const host of hosts) {
    host.keys = [['staff', key.keyId as KeyId]];
    host.users = [user('ada', { allow: [['staff', 'ssh-cert:principal=deploy,max=1h']] })];
    host.serve = ({ path, body }) =>
      path === '/v1/sign' ? { signature: toHex(ca.sign(body)) } : key;
  }
  const env = { HOME: home, BZZZ_TOKEN: loginText(link), SSH_AUTH_SOCK: file('agent') };
  return {
    a,
    env,
    file,
    signings: () => hosts.flatMap((host) => host.requests('/v1/sign')).length,
    issue: (...args: string[]) =>
      inProcess(['cert', 'ssh', 'staff', ...args], { home, env, input: localCa().line }),
  };
}

/** An agent without keys that accepts only one type of request. Returns the accepted requests. */
async function fakeAgent(path: string, accepted?: number): Promise<readonly Buffer[]> {
  const requests: Buffer[] = [];
  const server = createServer((socket) =>
    socket.once('data', (request: Buffer) => {
      const type = request[4];
      if (type === accepted) requests.push(request);
      const response = type === 11 ? [12, 0, 0, 0, 0] : [type === accepted ? 6 : 5];
      socket.end(new SshWriter().string(Uint8Array.from(response)).bytes());
    }),
  );
  await once(server.listen(path), 'listening');
  onTestFinished(() => void server.close());
  return requests;
}
const [ADD_CONSTRAINED, EXTENSION] = [25, 27];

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
    const added = await fakeAgent(env.SSH_AUTH_SOCK, ADD_CONSTRAINED);
    await issue('--ttl', '30m');
    expect((added.at(-1)?.subarray(-4).readUInt32BE() ?? 0) / 60).toBeCloseTo(30, 0);
  });

  it('checks the agent before it requests a signature', async () => {
    const { issue, env, file, signings } = await setUp();
    await fakeAgent(file('bzzz'), EXTENSION);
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
      ['--ttl=30', 'shorter than 1m'],
      ['--source=10.0.0.0/33', 'not an IP address'],
      ['--host', '--principals'],
    ] as const) {
      const { stderr } = await issue('--public-key', '-', option);
      expect(stderr.replaceAll(/\s+/g, ' ')).toContain(error);
    }
    expect(signings()).toBe(0);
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
      stderr: expect.stringContaining('invalid signature'),
    });
  });
});
