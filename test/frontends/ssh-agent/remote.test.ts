/** The remote agent's choice of keys and hosts. test/lan/laptop.test.ts runs it with real hosts. */

import { Readable } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { BzzzError, type ErrorCode } from '../../../src/base/errors.ts';
import { OPERATION_HEADER } from '../../../src/base/token-text.ts';
import type { Host } from '../../../src/client/host.ts';
import { hostClock, hostRandom, idleClock } from '../../../src/client/host-clock.ts';
import { ClusterClient } from '../../../src/client/node/cluster-client.ts';
import { ANY_HOST } from '../../../src/client/retry-policy.ts';
import { memoryWrites } from '../../../src/client/write-store.ts';
import { encodeSignature, FAILURE, SUCCESS } from '../../../src/frontends/ssh-agent/protocol.ts';
import { RemoteAgent } from '../../../src/frontends/ssh-agent/remote.ts';
import { systemClock } from '../../../src/system/system.ts';
import { KEY as KEY_RESPONSE } from '../../api/fake-node.ts';
import { signedByTestKey, TEST_PUBLIC_KEY } from '../../support/sign-response.ts';
import {
  bind,
  blob,
  fileHash,
  LIST,
  login as loginWith,
  signing as signingWith,
} from './messages.ts';

const ADA = {
  ...KEY_RESPONSE,
  name: 'ada',
  purpose: 'ssh',
  publicKey: TEST_PUBLIC_KEY,
};
const BEN = { ...ADA, name: 'ben', keyId: 'b'.repeat(64), publicKey: '09'.repeat(32) };
const KEY = blob(Buffer.from(TEST_PUBLIC_KEY, 'hex'));
const login = () => loginWith('deploy', KEY);
const signing = (data: Uint8Array) => signingWith(data, KEY);
const replyTo = (data: Uint8Array) =>
  encodeSignature(Buffer.from(signedByTestKey(data).signature, 'hex'));
const SIGNED = replyTo(login());

const failing = (code: ErrorCode) => (): Promise<never> =>
  Promise.reject(new BzzzError(code, `failed with ${code}`));

class FakeHost {
  signRequests = 0;
  operationId: string | undefined;
  call: (route: string, input?: unknown) => Promise<unknown>;
  sign: (message: Uint8Array) => Promise<unknown> = async (message) => signedByTestKey(message);

  constructor(...keys: readonly object[]) {
    this.call = async () => keys;
  }
}

function setup(...fakes: readonly FakeHost[]) {
  const hosts = fakes.map(
    (fake, index): Host => ({
      id: `host${index}`,
      name: `host${index}`,
      async send({ path, headers, body }) {
        const [route = '', query] = path.split('?');
        if (route === '/v1/sign') {
          fake.operationId = headers?.[OPERATION_HEADER];
          fake.signRequests++;
        }
        const result = await (route === '/v1/sign'
          ? fake.sign(body as Uint8Array)
          : fake.call(`GET ${route}`, query));
        return {
          status: 200,
          type: '',
          chunks: Readable.from([Buffer.from(JSON.stringify(result))]),
        };
      },
      close() {},
    }),
  );
  const cluster = new ClusterClient(
    { backend: 'real', retryAttempts: 0, login: undefined },
    {
      hosts,
      anyHost: ANY_HOST,
      clock: hostClock,
      idleClock,
      random: hostRandom,
      store: memoryWrites(),
    },
  );
  onTestFinished(() => cluster.close());
  const reports: string[] = [];
  const report = (text: string): void => void reports.push(text);
  const agent = new RemoteAgent(cluster, { clock: systemClock, report });
  const handle = agent.createHandler();
  const request = (frame: Uint8Array) => handle(frame, new AbortController().signal);
  const names = async () => (await agent.start()).map(({ name }) => name).sort();
  return { names, reports, request };
}

it('offers each key of any host once, and signs through a host that listed the key', async () => {
  const hosts = [new FakeHost(BEN), new FakeHost(ADA, BEN)];
  const { names, request } = setup(...hosts);
  expect(await names()).toEqual(['ada', 'ben']);
  expect(await request(signing(login()))).toEqual(SIGNED);
  expect(hosts.map((host) => host.signRequests)).toEqual([0, 1]);
});

it('returns no false signature', async () => {
  const host = new FakeHost(ADA);
  host.sign = async () => signedByTestKey('another message');
  expect(await setup(host).request(signing(login()))).toEqual(FAILURE);
});

it.each([0, 1])('signs through the other host if host %i has stopped the key', async (stopped) => {
  const statusOn = (index: number) => (index === stopped ? 'stopped' : 'active');
  const hosts = [0, 1].map((index) => new FakeHost({ ...ADA, status: statusOn(index) }));
  expect(await setup(...hosts).request(signing(login()))).toEqual(SIGNED);
  expect(hosts[stopped]?.signRequests).toBe(0);
});

it.each([
  ['DAEMON_UNREACHABLE', SIGNED, 1],
  ['INSUFFICIENT_PARTIES', SIGNED, 1],
  ['REFUSED_BY_POLICY', FAILURE, 0],
] as const)('tries the next host only after a transient error: %s', async (code, reply, tries) => {
  const [first, second] = [new FakeHost(ADA), new FakeHost(ADA)];
  first.sign = failing(code);
  expect(await setup(first, second).request(signing(login()))).toEqual(reply);
  expect(second.signRequests).toBe(tries);
});

it.each([
  ['approved', SIGNED],
  ['denied', FAILURE],
])('tries the next host only if no operator has denied the request: %s', async (state, reply) => {
  const first = new FakeHost(ADA);
  const details = { decisions: [{ state }] };
  first.sign = () => Promise.reject(new BzzzError('SESSION_EXPIRED', 'expired', { details }));
  expect(await setup(first, new FakeHost(ADA)).request(signing(login()))).toEqual(reply);
});

it('keeps the operation ID in a failover, but not for the next request', async () => {
  const [first, second] = [new FakeHost(ADA), new FakeHost(ADA)];
  first.sign = failing('DAEMON_UNREACHABLE');
  const { request } = setup(first, second);
  await request(signing(login()));
  const { operationId } = first;
  expect(second.operationId).toBe(operationId);
  await request(signing(login()));
  expect(second.operationId).not.toBe(operationId);
});

it('does not wait for a host that never responds', async () => {
  const silent = new FakeHost(ADA);
  const { names, request } = setup(silent, new FakeHost(ADA));
  await names();
  silent.call = () => new Promise(() => {});
  expect(await request(signing(login()))).toEqual(SIGNED);
  expect(silent.signRequests).toBe(0);
});

it('signs only logins on a bound connection', async () => {
  const host = new FakeHost(ADA);
  const { reports, request } = setup(host);
  expect(await request(signing(fileHash()))).toEqual(replyTo(fileHash()));
  expect(await request(bind(true))).toEqual(SUCCESS);
  expect(await request(signing(fileHash()))).toEqual(FAILURE);
  expect(host.signRequests).toBe(1);
  expect(reports).toEqual([expect.stringMatching(/ada: a forwarded agent connection/)]);
});

it('starts while offline, and reports an outage and its end once each', async () => {
  const host = new FakeHost();
  host.call = failing('DAEMON_UNREACHABLE');
  const { names, reports, request } = setup(host);
  expect(await names()).toEqual([]);
  await request(LIST);
  host.call = async () => [ADA];
  expect(await request(signing(login()))).toEqual(SIGNED);
  expect(reports).toEqual([
    'cannot use host0: failed with DAEMON_UNREACHABLE',
    'host0 is available again',
  ]);
});

it('fails to start only if every host rejects its token', async () => {
  const revoked = new FakeHost();
  revoked.call = failing('NO_TOKEN');
  await expect(setup(revoked).names()).rejects.toMatchObject({ code: 'NO_TOKEN' });
  expect(await setup(revoked, new FakeHost(ADA)).names()).toEqual(['ada']);
});
