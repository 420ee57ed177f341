/** Runs docs/how-to/channels.md on real daemons, and restarts a daemon under its subscribers. */
import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect } from '../../src/client/node/connect.ts';
import { bzzzPath, Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { freePort } from '../support/free-port.ts';
import { steps } from '../support/pages.ts';
import { Users } from '../support/users.ts';

let cluster: Cluster;
const officeEnv = { BZZZ_HTTP_LISTEN: `127.0.0.1:${await freePort()}` };
const children: ChildProcess[] = [];

beforeAll(async () => {
  cluster = await Cluster.start(1);
  await cluster.add('persistent', officeEnv);
  await cluster.meshed();
});
afterAll(async () => {
  for (const child of children) child.kill('SIGKILL');
  await cluster?.stop();
});

/** Starts a command that keeps running. Returns a function that gives its output so far. */
function background(node: TestNode, command: string): () => string {
  const PATH = `${dirname(bzzzPath)}:${process.env.PATH}`;
  const env = { ...process.env, ...node.env, PATH };
  const child = spawn('sh', ['-c', `exec ${command}`], { env, cwd: node.home });
  children.push(child);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  return () => output;
}

it('subscribers get the messages of another host, also after a restart', async () => {
  const [attic, office] = [cluster.node(0), cluster.node(1)];
  const printed = background(attic, steps('channel:subscribe'));
  background(attic, steps('channel:exec'));
  const logged = () => readFileSync(join(attic.home, 'deploys.log'), 'utf8');
  const publishUntilSeen = (message: string) =>
    until(
      () => `${message} arrives: ${printed()}`,
      async () => {
        await office.post('/v1/channels/publish', { channel: 'deploy', message });
        return printed().includes(`  n2  ${message}\n`) && logged().includes(`n2: ${message}\n`);
      },
      120_000,
      250,
    );
  await publishUntilSeen('ready');
  expect(await type(office, steps('channel:publish'))).toBe(
    'Published to deploy on this host and 1 other host.\n',
  );
  await until('delivery', () => logged().includes('n2: web 1.4.2\n'));

  expect(printed()).not.toContain('warning');

  await attic.kill('SIGTERM');
  await until('a warning', async () => {
    const message = { channel: 'deploy', message: 'missed' };
    const { warnings } = await office.post<{ warnings: string[] }>('/v1/channels/publish', message);
    return warnings.includes('not sent to n1: disconnected or congested');
  });
  await attic.start();
  await publishUntilSeen('back');
  expect(printed()).toContain('warning: reconnected to the daemon; messages may have been lost');
  expect(printed()).not.toContain('missed');
  expect(printed().match(/web 1\.4\.2/g)).toHaveLength(1);

  const before = printed().length;
  await office.kill('SIGKILL');
  await office.start(officeEnv);
  const warning = 'warning: delivery from another host was interrupted';
  await until('a warning of the gap', () => printed().includes(warning, before));
});

it('a token publishes only on its channel, and subscribes only with the scope read', async () => {
  const office = cluster.node(1);
  const scope = 'write:ucxl://shared:channel@bzzz:publish/deploy';
  await type(office, `bzzz token create --may ${scope} --out ci.token`);
  const { token } = await office.json<{ token: string }>(['token', 'create', '--may', 'read']);
  const ci = readFileSync(join(office.home, 'ci.token'), 'utf8').trim();
  const writer = connect({ backend: 'real', tokens: [ci], timeoutMs: 60_000 });
  const reader = connect({ backend: 'real', tokens: [token], timeoutMs: 60_000 });
  try {
    const events = reader.subscribe('deploy');
    expect((await events.next()).value).toEqual({ kind: 'subscribed' });
    const refused = { code: 'UNAUTHORISED' };
    await expect(reader.publish('deploy', 'no')).rejects.toMatchObject(refused);
    await expect(writer.publish('other', 'no')).rejects.toMatchObject(refused);
    await expect(writer.subscribe('deploy').next()).rejects.toMatchObject(refused);
    await writer.publish('deploy', 'yes');
    expect((await events.next()).value).toMatchObject({ peerId: office.peerId, message: 'yes' });
  } finally {
    await Promise.all([writer.close(), reader.close()]);
  }
});

it('a user publishes only on their channel', async () => {
  const users = await Users.init(cluster);
  const ci = users.get('ci');
  await type(cluster.founder, users.admin.shell(steps('channel:user', { 'ci.login': ci.file })));
  await ci.json(['channel', 'publish', 'deploy', 'yes']);
  await expect(ci.json(['channel', 'publish', 'other', 'no'])).rejects.toThrow('UNAUTHORISED');
});
