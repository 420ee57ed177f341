/** `bzzz agent --api` with real daemons, curl and Python. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster, projectRoot, run, until } from '../support/cluster.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { type RunningAgent, startAgent } from '../support/transit-agent.ts';
import { Users } from '../support/users.ts';

const ADDRESS = 'ucxl://shared:crl@shop:files/large';

let cluster: Cluster;
let users: Users;
let agent: RunningAgent;
let env: NodeJS.ProcessEnv;

const sh = (line: string, extra = {}) =>
  run('sh', ['-ec', line], { env: { ...env, ...extra }, cwd: cluster.home });

async function ask(path: string, body?: object, status = 200): Promise<Response> {
  const isBinary = body instanceof Blob;
  const response = await fetch(agent.address + path, {
    headers: {
      authorization: `Bearer ${readFileSync(agent.tokenFile, 'utf8').trim()}`,
      'content-type': isBinary ? 'application/octet-stream' : 'application/json',
    },
    ...(body && { method: 'POST', body: isBinary ? body : JSON.stringify(body) }),
  });
  if (response.status !== status) throw new Error(`${response.status} ${await response.text()}`);
  return response;
}

beforeAll(async () => {
  cluster = await Cluster.start(3);
  users = await Users.init(cluster);
  const shape = { suite: 'ed25519', threshold: 2, parties: 3, guard: { approvals: 0 } };
  await cluster.founder.post('/v1/keys', {
    name: 'release',
    ...shape,
    limits: { messageBytes: 4e6 },
  });
  const ada = await users.add('ada', '--may', 'operate,write,sign:release,keys:customer-');
  env = { ...ada.env, PATH: `${join(projectRoot, 'bin')}:${process.env.PATH}` };
  agent = await startAgent('bzzz agent --api --listen 127.0.0.1:0', env, cluster.home);
});
afterAll(async () => {
  await agent?.stop();
  await cluster?.stop();
});

it.skipIf(lacks('curl'))('signs with a guarded key as the manual shows', async () => {
  writeFileSync(join(cluster.home, 'app.tar.gz'), randomBytes(1_500_000));
  const { stdout, stderr } = await sh(steps('agent:sign'));
  expect(stdout.match(/\b[\da-f]{128}\b/g), stdout + stderr).toHaveLength(2);
});

it('lets the program run bzzz, exempts itself from a proxy, and returns the exit code', async () => {
  const line = `bzzz agent --api -- sh -ec 'bzzz config show; bzzz whoami; echo "[$no_proxy]"; exit 7'`;
  const result = await sh(line, { http_proxy: agent.address, no_proxy: 'lab' });
  expect(result).toMatchObject({ code: 7, stdout: expect.stringContaining('[lab,127.0.0.1]') });
  expect(result.stderr).not.toContain('BZZZ_API');
  expect((await sh('bzzz agent --api --listen :0')).stderr).toContain('loopback');
});

it("creates a key with the library's defaults", async () => {
  const key = await (await ask('/v1/keys', { name: 'new', suite: 'ed25519' }, 201)).json();
  expect(key).toMatchObject({ name: 'new', threshold: 2 });
  const create = async () => (await ask('/v1/keys', { name: 'customer-1' }, 201)).json();
  const { keyId } = (await create()) as { keyId: string };
  expect(await create()).toMatchObject({ keyId, guard: { approvals: 0 } });
  const signed = await ask('/v1/sign', { key: 'customer-1', message: '00' });
  const { address, signature } = (await signed.json()) as Record<string, string>;
  expect(await (await ask(`/v1/results?address=${address}`)).json()).toMatchObject({ signature });
  await ask('/v1/keys/missing', undefined, 404);
});

it('does not sign with the next key that gets the name of an owned key', async () => {
  const name = 'customer-2';
  const first = (await (await ask('/v1/keys', { name }, 201)).json()) as { keyId: string };
  const other = await users.add('other', '--may', 'keys:customer-');
  for (const node of cluster.nodes)
    await node.cli(['key', 'retire', first.keyId, '--wipe', '--yes', name]);
  for (const node of cluster.nodes) {
    const forget = () => node.cli(['key', 'forget', name, '--yes', name]);
    await until('the key is forgotten', async () => (await forget()).code === 0);
  }
  const created = await other.cli(['key', 'create', name, '--json']);
  expect(created.code, created.stderr).toBe(0);
  const { keyId, publicKey } = JSON.parse(created.stdout);
  const request = { key: name, message: '00' };
  expect(await (await ask('/v1/sign', request, 409)).text()).toContain(`key pin ${keyId}`);
  expect((await sh(`bzzz sign ${name} --message m`)).stderr).toContain(`key pin ${keyId}`);
  for (const node of cluster.nodes) {
    const signed = expect.objectContaining({ kind: 'sign', keyId });
    expect(await node.get('/v1/sessions')).not.toContainEqual(signed);
  }
  expect(await sh(`bzzz key pin ${keyId}`)).toMatchObject({ code: 0 });
  expect(await (await ask('/v1/sign', request)).json()).toMatchObject({ publicKey });
});

it('transfers files, signs and keeps a watch open when the serving host dies', async () => {
  const content = randomBytes(3_000_000);
  const watch = await ask(`/v1/records/watch?address=${ADDRESS}`);
  const { host } = (await (await ask('/v1/whoami')).json()) as { host: string };
  await cluster.node(cluster.nodes.findIndex((node) => node.peerId === host)).kill();
  await ask(`/v1/records/put?address=${ADDRESS}`, new Blob([content]), 201);
  const download = await ask(`/v1/records/content?address=${ADDRESS}`);
  expect(content.equals(Buffer.from(await download.arrayBuffer()))).toBe(true);
  const resolved = await ask(`/v1/records/resolve?address=${ADDRESS}`);
  expect(await resolved.json()).toMatchObject({ response: { code: 'UCXL-200-OK' } });
  const message = new Blob(['after']);
  const { signature } = (await (await ask('/v1/sign?key=release', message)).json()) as {
    signature: string;
  };
  const verified = await ask(`/v1/keys/release/verify?signature=${signature}`, message);
  expect(await verified.json()).toEqual({ valid: true });
  let events = '';
  for await (const chunk of watch.body ?? []) {
    events += Buffer.from(chunk);
    if (events.includes('/large')) break;
  }
  expect(events).toContain('/large');
});
