import { expect, it } from 'vitest';
import { StatementVerifier } from '../../src/access/verifier.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { sha256, utf8Bytes } from '../../src/base/bytes.ts';
import type { BatchPart } from '../../src/client/host.ts';
import { KEY_NAME_HEADER, PUBLIC_KEY_HEADER } from '../../src/client/key-selection.ts';
import {
  batchWithEvidence,
  type OutgoingRequest,
  withEvidence,
} from '../../src/client/node/evidence.ts';
import { parseCiphertext } from '../../src/threshold/decrypt/tdh2.ts';
import { CLUSTER, loginKeyOf } from '../access/support.ts';

const via = '12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA' as PeerId;
const requester = { user: 'dev', via, loginKey: () => loginKeyOf('dev', Date.now()) };
const verifier = new StatementVerifier(CLUSTER, () => Promise.reject(new Error('unused')));
const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

const json = (path: string, value: unknown, headers = {}): OutgoingRequest => ({
  method: 'POST',
  path,
  headers: { 'content-type': 'application/json', ...headers },
  body: utf8Bytes(JSON.stringify(value)),
});
const raw = (query: string, body: OutgoingRequest['body']): OutgoingRequest => ({
  method: 'POST',
  path: `/v1/sign${query}`,
  headers: { 'content-type': 'application/octet-stream' },
  body,
});

async function signed(request: OutgoingRequest) {
  const { path, body } = await withEvidence(request, requester);
  const text = /evidence=(.*)/.exec(path)?.[1] ?? JSON.parse(String(body)).evidence;
  return (await verifier.verify('request', new Uint8Array(Buffer.from(text, 'base64')))).body;
}

it('derives the same subject from every form of a signing request', async () => {
  const options = { key: 'k', hash: 'keccak256', path: 'm/0' };
  const query = `?${new URLSearchParams({ ...options, meta: 'a & b?' })}`;
  async function* read() {
    yield* ['h', 'i'].map(utf8Bytes);
  }
  for (const request of [
    raw(query, utf8Bytes('hi')),
    raw(query, new Blob(['hi'])),
    raw(query, { read }),
    json(`/v1/sign${query}`, { key: 'k', message: '6869' }),
    json(`/v1/sign${query}`, { key: 'k', message: 'aGk=', encoding: 'base64' }),
    json('/v1/sign?key=other', { ...options, meta: 'a & b?', message: 'hi', encoding: 'utf8' }),
  ]) {
    const { subject } = await signed(request);
    expect(subject).toEqual({
      action: 'sign',
      ...options,
      note: 'a & b?',
      messageHash: new Uint8Array(sha256('hi')),
    });
  }
});

it('names the host, and expires with the timeout', async () => {
  for (const [query, ms] of [
    ['&timeoutMs=5000', 5_000],
    ['', 600_000],
  ] as const) {
    const before = Date.now();
    const body = await signed(raw(`?key=k${query}`, undefined));
    expect(body).toMatchObject({ user: 'dev', via });
    expect(body.expires - ms).toBeGreaterThanOrEqual(before);
    expect(body.expires - ms).toBeLessThanOrEqual(Date.now());
  }
});

it('signs the public key or name by which the user selected the key', async () => {
  const signing = json('/v1/sign', { key: 'id', message: '' }, { [PUBLIC_KEY_HEADER]: '0102' });
  expect((await signed(signing)).subject).toMatchObject({ publicKey: Uint8Array.of(1, 2) });
  const share = new Uint8Array(32).fill(9);
  const stanzas = [{ share: base64(share) }, { share: 'AA' }, null];
  const age = json('/v1/decrypt/age', { identity: 'ID', stanzas }, { [KEY_NAME_HEADER]: 'k' });
  expect((await signed(age)).subject).toEqual({
    action: 'decrypt-age',
    identity: 'ID',
    shares: [share],
    key: 'k',
  });
});

it("finds a ciphertext's point where the daemon does", async () => {
  const bytes = Uint8Array.from({ length: 200 }, (_, i) => i + 1);
  const { subject } = await signed(json('/v1/decrypt', { ciphertext: base64(bytes), label: 'db' }));
  const point = parseCiphertext(bytes, new Uint8Array())?.header.U;
  expect(subject).toEqual({ action: 'decrypt', label: 'db', point });
});

it('leaves malformed requests and other routes to the daemon', async () => {
  for (const request of [
    ...[null, 7, [], { key: 7, message: '' }, { key: 'k', message: '', encoding: 'rot13' }].map(
      (body) => json('/v1/sign', body),
    ),
    { ...json('/v1/sign', {}), body: utf8Bytes('{') },
    raw('', utf8Bytes('hi')),
    json('/v1/decrypt', { ciphertext: 'AAAA' }),
    json('/v1/decrypt/age', { identity: 'ID', stanzas: 7 }),
    json('/v1/keys', { key: 'k', message: '' }),
  ]) {
    expect(await withEvidence(request, requester)).toBe(request);
  }
});

it("covers a batch's signatures with one statement for each key and kind of timeout", async () => {
  const parts = [
    raw('?key=k&path=m/1', utf8Bytes('a')),
    json('/v1/sign', { key: 'k', message: 'b', encoding: 'utf8', meta: 'note' }),
    raw('?key=other', utf8Bytes('c')),
    raw('?key=k&timeoutMs=86400000', utf8Bytes('d')),
    // No host could decode a list with this path.
    raw(`?key=k&path=m${'/1'.repeat(200)}`, utf8Bytes('e')),
  ] as BatchPart[];
  const body = await batchWithEvidence(parts, requester, (part) =>
    new Uint8Array(16).fill(parts.indexOf(part)),
  );
  const { requests, evidence } = JSON.parse(Buffer.from(body).toString());
  const own = { path: expect.stringContaining('&evidence=') };
  expect(requests).toMatchObject([
    { evidence: 0, headers: { 'x-bzzz-operation': '00'.repeat(16) } },
    { evidence: 0, headers: { 'x-bzzz-operation': '01'.repeat(16) } },
    ...[own, own, own],
  ]);
  expect(evidence).toHaveLength(1);
  const { subject } = (await verifier.verify('request', Uint8Array.fromBase64(evidence[0]))).body;
  expect(subject).toEqual({
    action: 'sign-list',
    key: 'k',
    items: [
      { messageHash: new Uint8Array(sha256('a')), path: 'm/1' },
      { messageHash: new Uint8Array(sha256('b')), note: 'note' },
    ],
  });
});
