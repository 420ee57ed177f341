/** The agent protocol cannot carry an error, so the agent must log the errors that are bugs. */
import { expect, it } from 'vitest';
import { BzzzError } from '../../../src/base/errors.ts';
import { createHandler } from '../../../src/frontends/ssh-agent/handler.ts';
import { FAILURE } from '../../../src/frontends/ssh-agent/protocol.ts';
import { EventLog } from '../../../src/system/log/events.ts';
import { systemClock } from '../../../src/system/system.ts';
import { fakeApi } from '../../api/fake-api.ts';
import { fakeNode, KEY as KEY_RESPONSE } from '../../api/fake-node.ts';
import { quietLogger } from '../../support/world.ts';
import { bind, fileHash, KEY, LIST, signing } from './messages.ts';

function setup() {
  const node = fakeNode();
  const publicKey = Buffer.from(KEY).toString('hex');
  node.set('keys', () => [{ ...KEY_RESPONSE, purpose: 'ssh', publicKey }]);
  const api = fakeApi(node, () => {});
  const logged: object[] = [];
  const log = { ...quietLogger, error: (fields: object) => void logged.push(fields) };
  const handle = createHandler('owner', { api, log, events: new EventLog(systemClock) });
  const request = (frame: Uint8Array) => handle(frame, new AbortController().signal);
  return { node, api, logged, request };
}

const throwing = (error: Error) => (): never => {
  throw error;
};
const BUG = new TypeError('broken');
const LOGGED = [{ err: { message: 'broken' } }];

it('logs an unexpected exception from the API', async () => {
  const { api, logged, request } = setup();
  api.invoke = throwing(BUG);
  expect(await request(LIST)).toEqual(FAILURE);
  expect(logged).toMatchObject(LOGGED);
});

it.each(['keys', 'sign'] as const)('logs an unexpected exception from `%s`', async (method) => {
  const { node, logged, request } = setup();
  node.set(method, throwing(BUG));
  expect(await request(signing(fileHash()))).toEqual(FAILURE);
  expect(logged).toMatchObject(LOGGED);
});

it('logs no error for a refusal, a malformed request or a disconnected client', async () => {
  const { node, api, logged, request } = setup();
  node.set('sign', throwing(new BzzzError('REFUSED_BY_POLICY', 'denied')));
  expect(await request(signing(fileHash()))).toEqual(FAILURE);
  expect(await request(signing(fileHash()).subarray(0, 9))).toEqual(FAILURE);
  api.invoke = throwing(new BzzzError('INTERRUPTED', 'the client disconnected'));
  expect(await request(LIST)).toEqual(FAILURE);
  expect(logged).toEqual([]);
});

it('restricts a forwarded connection even if its bind request fails', async () => {
  const { api, request } = setup();
  expect(await request(signing(fileHash()))).not.toEqual(FAILURE);
  const { invoke } = api;
  api.invoke = throwing(new BzzzError('BUSY', 'overloaded'));
  expect(await request(bind(true))).toEqual(FAILURE);
  api.invoke = invoke;
  expect(await request(signing(fileHash()))).toEqual(FAILURE);
});
