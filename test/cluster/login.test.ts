/** Every kind of client uses one saved login, and keeps working while real daemons fail. */
import { execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { inProcess } from '../cli/harness.ts';
import { bzzzPath, Cluster, run, type TestNode } from '../support/cluster.ts';
import { lacks } from '../support/programs.ts';
import { Users } from '../support/users.ts';

let cluster: Cluster;
let users: Users;
let home: string;
let env: NodeJS.ProcessEnv;

async function bzzz(line: string, input = ''): Promise<string> {
  const { code, stdout, stderr } = await inProcess(line.split(' '), { home, env, input });
  expect(code, `${line}: ${stderr}`).toBe(0);
  return stdout;
}

async function sh(script: string, input = ''): Promise<string> {
  const { code, stdout, stderr } = await run('sh', ['-ec', script], { env, cwd: home, input });
  expect(code, `${script}: ${stderr}`).toBe(0);
  return stdout;
}

/** Starts a command that keeps running. */
function background(line: string) {
  const child = spawn('bzzz', line.split(' '), { env, cwd: home });
  onTestFinished(() => void child.kill());
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (part) => (output += part));
  const prints = (text: string) => vi.waitFor(() => expect(output).toContain(text), 60_000);
  return { child, prints, output: () => output };
}

/** The host that serves a write. `whoami` asks several hosts, and names the fastest. */
async function currentHost(): Promise<TestNode> {
  const probe = `notes/${randomUUID()}`;
  await bzzz(`put ${probe} -`, 'probe');
  const [{ author }] = JSON.parse(await bzzz(`history ${probe} --json`));
  return cluster.nodes.find(({ peerId }) => peerId === author)!;
}

describe.skipIf(lacks('ssh-keygen') || lacks('age'))('a person who has logged in', () => {
  beforeAll(async () => {
    cluster = await Cluster.start(3);
    users = await Users.init(cluster);
    const create = (line: string) =>
      cluster.founder.json(`key create ${line} --no-guard --threshold 2 --parties 3`.split(' '));
    await create('release');
    await create('ssh --allow ssh-sig');
    await create('box --suite x25519');
    const bob = users.get('bob');
    home = bob.home;
    const PATH = `${dirname(bzzzPath)}:${process.env.PATH}`;
    env = { ...bob.env, PATH, BZZZ_TOKEN_FILE: undefined };
    mkdirSync(join(home, '.ssh'));
    const key = join(home, '.ssh/id_ed25519');
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
    const may = 'sign:release,sign:ssh,decrypt:box,write:notes/**,unseal:notes/**';
    await users.admin.json(['user', 'add', 'bob', '--ssh-key', `${key}.pub`, '--may', may]);
    expect(await sh(`bzzz login -q ${users.link}`)).toBe('bob\n');
  });
  afterAll(() => cluster?.stop());

  it('reads an encrypted file through its only reader', async () => {
    const current = await currentHost();
    const reader = cluster.nodes.find((node) => node !== current)!;
    await bzzz(`put notes/secret - --for ${reader.peerId}`, 'hidden');
    expect(await bzzz('get notes/secret')).toBe('hidden');
    expect(await currentHost()).toBe(reader);
  });

  it('writes while the host is frozen', async () => {
    const { pid } = await currentHost();
    process.kill(pid, 'SIGSTOP');
    onTestFinished(() => void process.kill(pid, 'SIGCONT'));
    await bzzz('put notes/frozen -', 'ice');
    expect(await bzzz('get notes/frozen')).toBe('ice');
  });

  it('keeps signing, decrypting and watching after the host is killed', async () => {
    await cluster.meshed();
    const sealed = await bzzz('encrypt box --armor', 'plain');
    writeFileSync(join(home, 'identity'), await bzzz('key export box --format age-identity'));
    const agent = background('agent --listen agent.sock');
    const watch = background('watch notes/** --json');
    const mcp = background('mcp --may sign');
    const call = (id: number, method: string, params: object) =>
      mcp.child.stdin.write(`${JSON.stringify({ jsonrpc: '2.0', id, method, params })}\n`);
    const clientInfo = { name: 'test', version: '1' };
    call(1, 'initialize', { protocolVersion: '2025-06-18', capabilities: {}, clientInfo });
    await Promise.all([agent.prints('SSH_AUTH_SOCK'), mcp.prints('serverInfo')]);
    await vi.waitFor(
      async () => {
        await bzzz('put notes/ready -', String(Date.now()));
        expect(watch.output()).toContain('ready');
      },
      { timeout: 60_000, interval: 500 },
    );
    await bzzz('put notes/before - --ack quorum', '1');
    await watch.prints('before');

    await (await currentHost()).kill();
    await bzzz('put notes/after -', '2');
    await watch.prints('after');
    expect(
      watch
        .output()
        .split('\n')
        .filter((line) => line.includes('before')),
    ).toHaveLength(1);
    expect(await bzzz('sign release --message hello -q')).toMatch(/^[0-9a-f]{128}\n$/);
    expect(await bzzz('decrypt box', sealed)).toBe('plain');
    expect(await sh('age -d -i identity', sealed)).toBe('plain');
    const sign =
      'export SSH_AUTH_SOCK=agent.sock; ssh-add -L >k.pub; ssh-keygen -Y sign -n file -f k.pub';
    expect(await sh(sign, 'text')).toContain('BEGIN SSH SIGNATURE');
    call(2, 'tools/call', { name: 'sign', arguments: { key: 'release', message: 'from mcp' } });
    await mcp.prints('"signature');
  });

  it('is refused with a reason after their removal', async () => {
    await users.admin.cli(['user', 'remove', 'bob']);
    const { code, stderr } = await inProcess(['get', 'notes/after'], { home, env });
    expect([code, stderr]).toEqual([7, expect.stringContaining('no user of this cluster has')]);
    expect(await bzzz('logout')).toBe('logged out\n');
  });
});
