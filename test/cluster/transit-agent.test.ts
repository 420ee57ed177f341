/** `bzzz agent --transit` from the packed client. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Cluster, run, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { lacks } from '../support/programs.ts';
import { askAgent, type RunningAgent, startAgent } from '../support/transit-agent.ts';
import { Users } from '../support/users.ts';

const PATH = process.env.PATH ?? '';
const SERVE = 'bzzz agent --transit --listen 127.0.0.1:0';
const plaintext = 'c2VjcmV0';

let cluster: Cluster;
let users: Users;
let agent: RunningAgent;
let withTokens: RunningAgent;

const file = (name: string): string => join(cluster.home, name);
const envOf = (name = 'ada'): NodeJS.ProcessEnv => ({
  ...users.get(name).env,
  PATH: `${file('package/bin')}:${PATH}`,
  SOPS_DISABLE_VERSION_CHECK: '1',
});
const sh = (line: string, name?: string) =>
  run('sh', ['-ec', line], { env: envOf(name), cwd: cluster.home });

async function transit(path: string, body?: object, through = agent) {
  const response = await askAgent(through, `/v1/transit/${path}`, body);
  expect(response.status, response.text).toBe(200);
  return response.data;
}

beforeAll(async () => {
  cluster = await Cluster.start(3);
  const packed = await run(process.execPath, ['scripts/package/client.ts', '--out', cluster.home]);
  expect(packed.code, packed.stderr).toBe(0);
  execFileSync('tar', ['-xf', packed.stdout.trim(), '-C', cluster.home]);
  symlinkSync(process.execPath, file('package/bin/node'));
  users = await Users.init(cluster);
  const shape = { threshold: 2, parties: 3 };
  await cluster.founder.post('/v1/keys', { name: 'plain', suite: 'tdh2', ...shape, guard: null });
  await cluster.founder.post('/v1/keys', { name: 'secrets', suite: 'tdh2', ...shape });
  await cluster.founder.post('/v1/keys', { name: 'release', suite: 'ecdsa-p256', ...shape });
  await users.add('ada', '--may', 'read,decrypt:secrets,decrypt:plain,sign:release');
  await users.add('bob', '--may', 'decrypt:secrets/db');
  const request = { name: 'agent', may: ['read', 'decrypt:plain'] };
  const tokens = await Promise.all(
    cluster.nodes.map((node) => node.post<{ token: string }>('/v1/tokens', request)),
  );
  writeFileSync(file('tokens'), tokens.map(({ token }) => token).join('\n'), { mode: 0o600 });
  agent = await startAgent(SERVE, envOf(), cluster.home);
  withTokens = await startAgent(`${SERVE} --token-file tokens`, envOf(), cluster.home);
});
afterAll(async () => {
  await Promise.all([agent?.stop(), withTokens?.stop()]);
  await cluster?.stop();
});

it('decrypts, rewraps and signs with guarded keys', async () => {
  const associated = { associated_data: 'cm93' };
  const { ciphertext } = await transit('db/encrypt/secrets', { plaintext, ...associated });
  const rewrapped = await transit('db/rewrap/plain,secrets', { ciphertext, ...associated });
  const batch_input = [{ ciphertext }, { ciphertext: rewrapped.ciphertext }];
  for (const path of ['decrypt/plain', 'rewrap/plain', 'decrypt/missing']) {
    const refused = await askAgent(agent, `/v1/transit/db/${path}`, { ciphertext, ...associated });
    expect(refused.status, path).toBe(400);
  }
  expect(await transit('db/decrypt/plain,secrets', { batch_input, ...associated })).toMatchObject({
    batch_results: [{ plaintext }, { plaintext }],
  });
  const digest = { input: Buffer.alloc(32, 7).toString('base64'), prehashed: true };
  const { signature } = await transit('sign/release', digest);
  expect(await transit('verify/release', { ...digest, signature })).toEqual({ valid: true });
  expect(await transit('keys/release')).toMatchObject({ type: 'ecdsa-p256' });
  expect((await askAgent(agent, '/v1/sys/health')).status).toBe(200);
});

it('forwards the metrics of known hosts only', async () => {
  const address = `127.0.0.1:${cluster.founder.port}`;
  expect((await askAgent(agent, '/metrics/n2')).text).toContain('# TYPE bzzz_');
  expect((await askAgent(withTokens, `/metrics/${address}`)).text).toContain('# TYPE bzzz_');
  expect((await askAgent(agent, `/metrics/${address}`)).status).toBe(404);
});

it.skipIf(lacks('sops'))(
  'opens a SOPS file that names a lost host, for several users at once',
  async () => {
    const encrypt = async (label: string) =>
      `sops encrypt --hc-vault-transit https://127.0.0.1:${await freePort()}/v1/transit/${label}/keys/secrets plain.yaml > ${label}.yaml`;
    writeFileSync(file('plain.yaml'), 'password: hunter2\n');
    expect(
      await sh(`bzzz agent --transit -- sh -ec '${await encrypt('db')}; ${await encrypt('prod')}'`),
    ).toMatchObject({ code: 0, stderr: '' });
    const decrypt = (name: string, label: string) =>
      sh(`bzzz agent --transit -- sops decrypt ${label}.yaml`, name);
    expect(
      await Promise.all([decrypt('ada', 'prod'), decrypt('bob', 'db'), decrypt('bob', 'prod')]),
    ).toMatchObject([
      { stdout: 'password: hunter2\n', stderr: '' },
      { stdout: 'password: hunter2\n', stderr: '' },
      { stdout: '', stderr: expect.stringContaining('403') },
    ]);
  },
);

it('sets four variables, also inside another agent, and deletes its files', async () => {
  const { stdout } = await sh(
    'BAO_TOKEN=a VAULT_SKIP_VERIFY=1 bzzz agent --transit -- bzzz agent --transit -- env',
  );
  expect(stdout).not.toMatch(/BAO_TOKEN|VAULT_SKIP_VERIFY/);
  expect(
    stdout.match(/^VAULT_(?:AGENT_)?ADDR=https:\/\/127\.0\.0\.1:\d+$|^VAULT_TOKEN=\w{64}$/gm),
  ).toHaveLength(3);
  expect(existsSync(dirname(/^VAULT_CACERT=(.*)/m.exec(stdout)?.[1] ?? '/'))).toBe(false);
});

it.each([
  [`echo 42 | bzzz agent --transit -- sh -c 'exit $(cat)'`, 42, ''],
  [`bzzz agent --transit -- sh -c 'kill -35 $$'`, 163, ''],
  ['bzzz agent --transit -- no-such-program', 2, 'not found'],
  ['bzzz agent --transit true', 2, 'missing --'],
  ['bzzz agent -- true', 2, 'requires --transit'],
  ['bzzz agent --transit --listen http://127.0.0.1:0', 2, 'always uses TLS'],
])('%s exits with %d', async (line, code, message) => {
  expect(await sh(line)).toMatchObject({ code, stderr: expect.stringContaining(message) });
});

it.each(['SIGTERM', 'SIGINT', 'Ctrl-C'] as const)(
  'passes on %s once, and serves until the program exits',
  async (signal) => {
    writeFileSync(
      file('slow.mjs'),
      `import { connect } from 'node:net';
    const finish = () => connect(new URL(process.env.VAULT_ADDR).port, '127.0.0.1', () => process.exit(9));
    for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => setTimeout(finish, 700, console.log(name)));
    setTimeout(() => {}, 60_000, console.log('ready'));`,
    );
    const line = 'exec bzzz agent --transit -- node slow.mjs';
    const options = { env: { ...envOf(), SHELL: '/bin/sh' }, cwd: cluster.home, detached: true };
    const child =
      signal === 'Ctrl-C'
        ? spawn('script', ['-qec', line, '/dev/null'], options)
        : spawn('sh', ['-c', line], options);
    await once(child.stdout, 'readable');
    if (signal === 'Ctrl-C') child.stdin.write('\x03');
    else child.kill(signal);
    const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
    expect([output.match(/SIG\w+/g), code]).toEqual([[signal === 'Ctrl-C' ? 'SIGINT' : signal], 9]);
  },
);

it('reports an unapproved request', async () => {
  await cluster.founder.post('/v1/keys', {
    name: 'gate',
    suite: 'tdh2',
    threshold: 2,
    parties: 3,
    guard: { approvals: 1 },
  });
  await users.add('cy', '--may', 'decrypt:gate');
  await users.add('gatekeeper', '--may', 'approve:gate');
  const hurried = await startAgent(`${SERVE} --timeout 3s`, envOf('cy'), cluster.home);
  onTestFinished(async () => void (await hurried.stop()));
  const { ciphertext } = await transit('encrypt/gate', { plaintext });
  expect(await askAgent(hurried, '/v1/transit/decrypt/gate', { ciphertext })).toMatchObject({
    status: 403,
    text: expect.stringContaining('timed out while it needed 1 more approval'),
  });
});

it('leaves a host that freezes, with a login and with host tokens', async () => {
  const { ciphertext } = await transit('encrypt/plain', { plaintext }, withTokens);
  // The items of a batch are spread over all hosts.
  const body = { batch_input: Array(12).fill({ ciphertext }) };
  const decrypt = () =>
    Promise.all([agent, withTokens].map((one) => transit('decrypt/plain', body, one)));
  await decrypt();
  await cluster.founder.kill('SIGSTOP');
  const encrypted = transit('encrypt/plain', { batch_input: Array(12).fill({ plaintext }) });
  const [results] = await Promise.all([decrypt(), encrypted]);
  expect(results).toMatchObject(Array(2).fill({ batch_results: Array(12).fill({ plaintext }) }));
  await cluster.founder.kill();
  expect((await askAgent(agent, '/metrics/n1')).status).toBe(503);
});

it('starts and notifies systemd while the cluster is down, and works once it is back', async () => {
  expect(existsSync(file('package/bzzz-agent.service'))).toBe(true);
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  writeFileSync(file('package/bin/systemd-notify'), '#!/bin/sh\necho "$@" > "$NOTIFY_SOCKET"\n', {
    mode: 0o755,
  });
  const booted = await startAgent(
    SERVE,
    { ...envOf(), NOTIFY_SOCKET: file('notified') },
    cluster.home,
  );
  onTestFinished(async () => void (await booted.stop()));
  await until('systemd is notified', () => readFileSync(file('notified'), 'utf8') === '--ready\n');
  const encrypt = async (one: RunningAgent) =>
    (await askAgent(one, '/v1/transit/encrypt/plain', { plaintext })).status;
  expect([await encrypt(booted), (await askAgent(booted, '/v1/sys/health')).status]).toEqual([
    503, 503,
  ]);
  await Promise.all(cluster.nodes.map((node) => node.start()));
  for (const one of [booted, agent])
    await until('it encrypts', async () => (await encrypt(one)) === 200);
  expect(await booted.stop()).toBe(0);
});
