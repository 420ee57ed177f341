/** The exact responses and errors of the UCXL operations. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { PEER_A, PEER_B, VERSION } from './fake-node.ts';
import { Harness, type HttpResponse } from './harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
beforeEach(() => void h.node.calls.splice(0));
afterAll(() => h.stop());

const AT = 'ucxl://a:b@c:d/x';
const TIME = '2026-01-01T00:00:00.000Z';
const query = (fields: object): string => `?${new URLSearchParams({ ...fields })}`;

async function call(method: string, path: string, body?: unknown): Promise<HttpResponse> {
  return h.call(method, path, body, { 'x-request-id': 'r-1' });
}

/** The whole response body, with a well-formed timestamp replaced by `now`. */
const exactly = ({ text }: HttpResponse): unknown =>
  JSON.parse(text.replace(/"timestamp":"\d{4}-\d\d-\d\dT[\d:.]+Z"/, '"timestamp":"now"'));

const ok = (data: unknown, code = 'UCXL-200-OK', message = 'ok') => ({
  response: { code, message, data, request_id: 'r-1', timestamp: 'now' },
});
const created = (data: unknown) => ok(data, 'UCXL-201-CREATED', 'created');

const META = {
  address: AT,
  version: null,
  pin: 'bafkreia',
  type: 'application/octet-stream',
  size: 3,
  writer: PEER_A,
  time: TIME,
  source: 'local',
  stale: false,
  holders: [PEER_A],
};
const PUT = {
  address: AT,
  version: null,
  pin: 'bafkreia',
  ack: 'quorum',
  holders: [PEER_A],
  pending: 0,
};
const FOUND = { address: AT, version: 3, pin: 'bafkreia', time: TIME, writer: PEER_A };

describe('the response of an operation', () => {
  const reads = (name: string, fields: object = {}) =>
    ['GET', `/v1/records/${name}${query({ address: AT, ...fields })}`] as const;
  const body = { address: AT, bytes: '00' };
  const walk = { base: 3, direction: 'back', steps: 1 };
  const link = {
    address: 'ucxl://a:b@c:d/y',
    depth: 1,
    type: 'depends-on',
    from: AT,
    to: 'ucxl://a:b@c:d/*~1/y',
    id: 'language',
    kind: 'architecture',
    status: 'accepted',
  };
  const removed = { address: AT, version: 3, ack: 'quorum', holders: [PEER_A], pending: 0 };
  const announced = {
    address: 'ucxl://a:b@c:d/*=bafkreia',
    pin: 'bafkreia',
    ack: 'quorum',
    holders: [PEER_A, PEER_B],
    pending: 0,
  };
  const navigated = {
    address: 'ucxl://a:b@c:d/*~2/x',
    version: 2,
    pin: 'bafkreia',
    atStart: false,
    atEnd: false,
    path: [VERSION],
  };
  const page = { partial: false, next: null };
  const cases: readonly [string, readonly [string, string, object?], object][] = [
    ['GET', reads('get'), ok({ ...META, bytes: '00ff0a' })],
    ['PUT', ['POST', '/v1/records/put', body], created(PUT)],
    ['POST', ['POST', '/v1/records/post', body], created(PUT)],
    ['DELETE', ['DELETE', `/v1/records${query({ address: AT })}`], ok(removed)],
    ['ANNOUNCE', ['POST', '/v1/records/announce', { address: AT }], ok(announced)],
    ['DISCOVER', reads('discover'), ok({ found: [FOUND], ...page, unasked: [PEER_B] })],
    ['DISCOVER', reads('announcers'), ok({ address: AT, pin: 'bafkreia', holders: [PEER_B] })],
    ['NAVIGATE', reads('navigate', walk), ok(navigated)],
    ['QUERY', reads('query'), ok({ found: [link], ...page })],
  ];

  it.each(cases)('%s', async (_operation, [method, path, sent], response) => {
    expect(exactly(await call(method, path, sent))).toEqual(response);
  });

  it('SUBSCRIBE streams versions', async () => {
    const socket = await h.raw();
    const path = `/v1/records/watch${query({ address: AT })}`;
    socket.write(`GET ${path} HTTP/1.1\r\nhost: bzzz\r\n\r\n`);
    let text = '';
    for await (const part of socket) {
      text += part;
      if (text.includes('"cursor"')) break;
    }
    socket.destroy();
    const data = { address: AT, version: 3, pin: 'bafkreia', kind: 'put', cursor: 'ab.1' };
    expect(text).toContain('content-type: text/event-stream');
    expect(text).toContain(`id: ab.1\nevent: put\ndata: ${JSON.stringify(data)}\n\n`);
  });
});

describe('error responses', () => {
  const range = new BzzzError('TEMPORAL_OUT_OF_RANGE', 'version ~~9 not found', {
    why: 'the available versions are 1 to 3',
    hint: 'look',
    details: { first: 1, last: 3 },
  });
  const conflict = new BzzzError('CONFLICT', 'the address already exists', {
    why: 'the latest version is 3',
    hint: 'use put',
    cause: new Error('the disk'),
  });

  it.each([
    [
      'GET',
      `/v1/records/navigate${query({ address: AT })}`,
      undefined,
      range,
      { first: 1, last: 3 },
    ],
    ['POST', '/v1/records/post', { address: AT, bytes: '' }, conflict, undefined],
  ] as const)(
    '%s %s reports its error in the UCXI envelope',
    async (method, path, body, error, details) => {
      const name = method === 'GET' ? 'navigate' : 'put';
      const original = h.node[name];
      h.node.set(name, async () => {
        throw error;
      });
      const response = await call(method, path, body);
      h.node.set(name, original);
      expect(exactly(response)).toEqual({
        error: {
          code: `UCXL-${error.http}-${error.code}`,
          message: error.message,
          ...(details === undefined ? {} : { details }),
          source: 'ucxl',
          path: path.split('?')[0],
          request_id: 'r-1',
          timestamp: 'now',
          ...(details === undefined ? { cause: 'the disk' } : {}),
          why: error.why,
          try: error.hint,
        },
      });
    },
  );

  const navigate = (fields: object): string =>
    `/v1/records/navigate${query({ address: AT, ...fields })}`;
  it.each([
    [navigate({ steps: 2 }), 'BAD_REQUEST', 'steps=2 requires a direction'],
    [
      navigate({ steps: 1_001, direction: 'back' }),
      'BAD_REQUEST',
      'query parameter steps: expected at most 1000',
    ],
    [navigate({ base: 0 }), 'BAD_REQUEST', 'invalid base version 0'],
    [navigate({ base: 'x' }), 'BAD_REQUEST', 'invalid base version x'],
    [
      navigate({ base: 1, address: 'ucxl://a:b@c:d/*~2/x' }),
      'BAD_REQUEST',
      'both address and base specify a version',
    ],
    [navigate({ base: 1, address: 'ucxl:x' }), 'INVALID_ADDRESS', 'invalid address "ucxl:x"'],
    [`/v1/records/query${query({ address: AT, type: 'x' })}`, 'BAD_REQUEST', 'derived-from, inf'],
    [
      `/v1/records/query${query({ address: AT, depth: -1 })}`,
      'BAD_REQUEST',
      'query parameter depth',
    ],
  ])('%s is refused without reaching the node', async (path, code, message) => {
    const { status, json } = await call('GET', path);
    expect([status, json.error.code]).toEqual([400, `UCXL-400-${code}`]);
    expect(json.error.message).toContain(message);
    expect(h.node.calls).toEqual([]);
  });

  it('POST writes only a first version, while PUT writes any', async () => {
    const body = { address: AT, bytes: '00', ifVersion: 2 };
    expect((await call('POST', '/v1/records/post', body)).json.error).toMatchObject({
      code: 'UCXL-400-BAD_REQUEST',
      message: 'ifVersion 2 is supported only by /v1/records/put',
    });
    let ifVersion: number | undefined;
    const { put } = h.node;
    h.node.set('put', (address, source, how) => {
      ifVersion = how.ifVersion;
      return put(address, source, how);
    });
    await call('POST', '/v1/records/post', { address: AT, bytes: '00' });
    expect(ifVersion).toBe(0);
    h.node.set('put', put);
  });

  it('NAVIGATE starts at the given version number or pin', async () => {
    const pin = `bafkrei${'a'.repeat(52)}`;
    await call('GET', navigate({ base: 3, direction: 'forward' }));
    await call('GET', navigate({ base: pin, direction: 'back', steps: 5 }));
    await call('GET', navigate({}));
    expect(h.node.calls).toEqual([
      ['navigate', 'ucxl://a:b@c:d/*~3/x', 1],
      ['navigate', `ucxl://a:b@c:d/*=${pin}/x`, -5],
      ['navigate', AT, 0],
    ]);
  });
});
