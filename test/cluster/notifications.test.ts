/** The webhook on three real daemons that share one receiver. The tests run in order. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { type Receiver, startReceiver } from '../support/webhook-receiver.ts';

let cluster: Cluster;
let receiver: Receiver;
let status = 200;
let printed = '';
let tests: unknown;

const received = (event: string) => receiver.bodies.filter((body) => body.event === event);
const awaitEvent = (event: string, index = 0) => until(event, () => received(event)[index]);

/** Proposes a key change, and approves it with the ID from the notification. */
async function changeAndApprove(requester: TestNode, approver: TestNode) {
  const before = received('approval.pending').length;
  const change = requester.post('/v1/keys/release/rules', { limits: { perMinute: 100 + before } });
  const body = await awaitEvent('approval.pending', before);
  const id = /bzzz session approve (\w+)/.exec(body.text)?.[1];
  await until('the approval', () => approver.post(`/v1/sessions/${id}/approve`));
  await change;
  return body;
}

beforeAll(async () => {
  receiver = await startReceiver((response) => response.writeHead(status).end());
  cluster = await Cluster.start(3, { BZZZ_NOTIFY_DELAY: '4s' });
  const command = steps('notify:set', {
    'https://hooks.example.com/services/SECRET': receiver.url,
  });
  // The founder gets the URL first, which makes it the sender.
  for (const node of cluster.nodes) printed += await type(node, command);
  tests = receiver.bodies.splice(0);
  const key = { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 };
  await cluster.founder.post('/v1/keys', key);
});
afterAll(async () => {
  await cluster.stop();
  receiver.close();
});

it('notify test sends from the host on which it runs', () => {
  expect(tests).toMatchObject(['n1', 'n2', 'n3'].map((sender) => ({ event: 'test', sender })));
  expect(printed).toContain('accepted a test notification (format json, HTTP status 200)');
});

it('a key change is reported by its proposer', async () => {
  expect(await changeAndApprove(cluster.node(1), cluster.node(2))).toMatchObject({
    sender: 'n2',
    count: 1,
    requests: [{ kind: 'change', key: 'release', requester: { name: 'n2' }, needs: 1 }],
  });
});

it('the outage and return of the sender are reported, and nothing is reported twice', async () => {
  await cluster.founder.kill();
  expect(await awaitEvent('host.down')).toMatchObject({ sender: 'n2', hosts: [{ name: 'n1' }] });
  expect(await awaitEvent('key.no-spare')).toMatchObject({ keys: [{ name: 'release', spare: 0 }] });
  await cluster.founder.start();
  expect(await awaitEvent('host.back')).toMatchObject({ sender: 'n2', hosts: [{ name: 'n1' }] });
  expect(receiver.bodies.map(({ event }) => event).sort()).toEqual([
    ...['approval.pending', 'host.back', 'host.down', 'key.no-spare'],
  ]);
});

it('a change goes on while the receiver fails, and the notification arrives later', async () => {
  const requester = cluster.node(2);
  const metrics = () => requester.control(30_000).text('GET', '/metrics');
  status = 503;
  const { id } = await changeAndApprove(requester, cluster.node(1));
  await until('a failure', async () =>
    /^bzzz_notification_failures_total [1-9]/m.test(await metrics()),
  );
  status = 200;
  await until('delivery', async () =>
    /^bzzz_notifications_delivered_total 1$/m.test(await metrics()),
  );
  expect(receiver.bodies.at(-1)?.id).toBe(id);
});

it('a sender that cannot deliver warns, and the next host sends too', async () => {
  const [sender, next] = [cluster.node(1), cluster.node(2)];
  const isWarned = async () =>
    (await sender.cli(['status', '--json'])).stdout.includes('cannot deliver notifications');
  status = 404;
  await changeAndApprove(sender, next);
  await until('the warning', isWarned);
  // Each host checks on its own schedule, and only the sender shows that the founder's last outage
  // is over. Until the next host has noticed that too, it would not report a new one.
  await sleep(8_000);
  await cluster.founder.kill();
  await until('the report of the next host', () =>
    received('host.down').find((body) => body.sender === 'n3'),
  );
  status = 200;
  await cluster.founder.start();
  await sender.json(['notify', 'test']);
  expect(await isWarned()).toBe(false);
});

it('refused requests are counted, and reported without their messages', async () => {
  const node = cluster.node(1);
  const key = { name: 'logins', suite: 'ed25519', threshold: 2, parties: 3, allow: ['ssh'] };
  await node.post('/v1/keys', key);
  const refused = await node.cli(['sign', 'logins', '--message', 'classified']);
  expect(refused.stderr).toContain('classified');
  const body = await awaitEvent('request.refused');
  expect(body).toMatchObject({ sender: 'n2', refusals: [{ key: 'logins', rule: 'form' }] });
  expect(JSON.stringify(body)).not.toContain('classified');
  expect(await node.control(30_000).text('GET', '/metrics')).toContain(
    'bzzz_refused_requests_total{key="logins",rule="form",role="requester"} 1\n',
  );
});

it('notify test fails if the receiver refuses, and uses a changed format and proxy', async () => {
  const node = cluster.node(1);
  status = 404;
  const refused = await node.cli(['notify', 'test']);
  status = 200;
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('HTTP status 404') });
  printed += refused.stderr;

  const proxy = await startReceiver();
  onTestFinished(proxy.close);
  await node.json(['config', 'set', 'notify.format', 'discord']);
  await node.json(['config', 'set', 'notify.proxy', new URL(proxy.url).origin]);
  expect(await node.json(['notify', 'test'])).toMatchObject({ format: 'discord', status: 200 });
  expect(proxy.bodies).toMatchObject([{ content: expect.stringContaining('from n2') }]);
});

it('the URL appears in no output, log or support bundle', async () => {
  const node = cluster.node(2);
  const bundle = join(node.home, 'bundle.tar.gz');
  const invalid = receiver.url.replace('http', 'htp');
  const commands = [
    ['config', 'show'],
    ['config', 'show', '--json'],
    ['config', 'set', 'notify.url', invalid],
    ['config', 'set', 'notify.url', receiver.url, '--json'],
    ['daemon', '--notify-url', invalid],
    ['bundle', '--out', bundle],
    ['config', 'unset', 'notify.url'],
    ['audit', '--json', '--action', 'config.'],
  ];
  for (const command of commands) {
    const { stdout, stderr } = await node.cli(command);
    if (command[0] !== 'bundle')
      expect(stdout + stderr, command.join(' ')).toMatch(/hidden|secret/);
    printed += stdout + stderr;
  }
  printed += gunzipSync(readFileSync(bundle)).toString() + readFileSync(node.logFile, 'utf8');
  expect(printed).toContain('failed to deliver a notification: HTTP status 503');
  expect(printed).not.toContain('T0PSECRET');
});
