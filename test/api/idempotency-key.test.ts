/** The `Idempotency-Key` header, with which clients retry a write. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { requestIdOf, writeRequestId } from '../../src/schemas/idempotency-key.ts';
import type { WriteRequest } from '../../src/schemas/services.ts';
import { Harness } from './harness.ts';

const HEX = '0123456789abcdef0123456789abcdef';
const UUID = '8e03978e-40d5-43e8-bc93-6894a57f9324';

describe('an idempotency key', () => {
  it('is used as it is if it has 32 hex digits, and hashed otherwise', () => {
    expect(writeRequestId(HEX, undefined)).toBe(HEX);
    expect(writeRequestId(`"${HEX}"`, undefined)).toBe(HEX);
    // Hosts of all versions must derive the same id, so the hash is pinned.
    expect(writeRequestId(`"${UUID}"`, undefined)).toBe('548fb3cb0f51bbebc9b44ac147dca5b0');
    expect(writeRequestId(UUID, undefined)).toBe(requestIdOf(UUID, ''));
    expect(writeRequestId('"a \\"b\\" \\\\"', undefined)).toBe(requestIdOf('a "b" \\', ''));
    expect(writeRequestId('a', undefined)).not.toBe(writeRequestId('b', undefined));
  });

  it('may be given in the header, in the field `request`, or in both if they agree', () => {
    expect(writeRequestId(undefined, HEX)).toBe(HEX);
    expect(writeRequestId(undefined, undefined)).toBeUndefined();
    expect(writeRequestId(HEX, HEX)).toBe(HEX);
    expect(() => writeRequestId(UUID, HEX)).toThrow('does not match the "request" field');
  });

  it.each([
    ['', 'malformed'],
    ['""', 'invalid'],
    ['"a', 'malformed'],
    ['"a", "b"', 'malformed'],
    ['"a\\b"', 'malformed'],
    ['k\u00e9y', 'malformed'],
    ['k'.repeat(256), 'invalid'],
  ])('%j is refused', (header, message) => {
    expect(() => writeRequestId(header, undefined)).toThrow(`${message} Idempotency-Key header`);
  });
});

describe('the routes that write records', () => {
  let h: Harness;
  const requested: (string | undefined)[] = [];
  beforeAll(async () => {
    h = await Harness.start();
    for (const name of ['put', 'removeVersion'] as const) {
      const original = h.node[name] as (...args: unknown[]) => Promise<never>;
      h.node.set(name, async (...args: unknown[]) => {
        requested.push((args.at(-1) as WriteRequest).request);
        return original(...args);
      });
    }
  });
  beforeEach(() => void requested.splice(0));
  afterAll(() => h.stop());

  const AT = '?address=ucxl%3A%2F%2Fself%3Ab%40c%3Ad%2Fx';

  it('accept the header, and refuse a conflicting `request`', async () => {
    const headers = { 'Idempotency-Key': `"${UUID}"` };
    const json = { address: 'ucxl://self:b@c:d/x', bytes: '00' };
    const calls = [
      ['POST', '/v1/records/put', json],
      ['POST', `/v1/records/put${AT}`, Uint8Array.of(1)],
      ['POST', '/v1/records/post', json],
      ['DELETE', `/v1/records${AT}`, undefined],
    ] as const;
    for (const [method, path, body] of calls) {
      expect((await h.call(method, path, body, headers)).status).toBeLessThan(300);
    }
    expect(requested).toEqual(calls.map(() => requestIdOf(UUID, '')));
    const both = await h.call('POST', '/v1/records/put', { ...json, request: HEX }, headers);
    expect(both.json.error).toMatchObject({ code: 'UCXL-400-BAD_REQUEST' });
    const long = await h.call('DELETE', `/v1/records${AT}`, undefined, {
      'Idempotency-Key': 'k'.repeat(256),
    });
    expect(long.status).toBe(400);
    expect(requested).toHaveLength(calls.length);
  });

  it('document the header in /openapi.json', async () => {
    const { paths } = (await h.get('/openapi.json')).json as unknown as {
      paths: Record<string, Record<string, { parameters?: { name: string }[] }>>;
    };
    const repeatable = Object.entries(paths).flatMap(([path, methods]) =>
      Object.entries(methods)
        .filter(([, { parameters = [] }]) => parameters.some((p) => p.name === 'Idempotency-Key'))
        .map(([method]) => `${method} ${path}`),
    );
    expect(repeatable.sort()).toEqual([
      'delete /v1/records',
      'post /v1/records/post',
      'post /v1/records/put',
    ]);
  });
});
