/** A client without a pinned key verifies each signature against the message, on both platforms. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { decodeField } from '../../src/base/api-input.ts';
import { BrowserClient } from '../../src/client/browser/browser-client.ts';
import type { Platform } from '../../src/client/client.ts';
import type { Host } from '../../src/client/host.ts';
import { hostClock, hostRandom, idleClock } from '../../src/client/host-clock.ts';
import { MockHost } from '../../src/client/mock.ts';
import { ClusterClient } from '../../src/client/node/cluster-client.ts';
import { MockKeys } from '../../src/client/node/mock-keys.ts';
import { readJson } from '../../src/client/responses.ts';
import { signRequestOf } from '../../src/client/signed-response.ts';
import type { Connector, Signature, SignOptions } from '../../src/client/types.ts';
import { memoryWrites } from '../../src/client/write-store.ts';
import { ECDSA_SUITES, FROST_SUITES } from '../../src/threshold/suite-names.ts';

const flipped = (hex: string, at: number): string =>
  hex.slice(0, at) + (hex[at] === '0' ? '1' : '0') + hex.slice(at + 1);

/** Returns a client with the key `k`, whose host adds `lie.fields` to each signature. */
async function withKey(create: (platform: Platform) => Connector, suite: string) {
  const daemon = new MockHost(idleClock, async () => new MockKeys());
  const lie = { fields: {} as Partial<Signature> };
  const host: Host = {
    id: 'h',
    name: 'h',
    close: () => daemon.close(),
    async send(request) {
      const response = await daemon.send(request);
      const text = JSON.stringify({ ...Object(await readJson(response)), ...lie.fields });
      return { ...response, chunks: new Blob([text]).stream() };
    },
  };
  const bzzz = create({
    hosts: [host],
    clock: hostClock,
    idleClock,
    random: hostRandom,
    store: memoryWrites(),
  });
  onTestFinished(() => bzzz.close());
  await bzzz.call('POST /v1/keys', { body: { name: 'k', suite, threshold: 2, parties: 3 } });
  return { bzzz, lie };
}

it.each([
  ['hex', ['', '00fF']],
  ['base64', ['', 'QQ', 'QR==', '+/8', '+/8=', 'QUJD']],
  ['utf8', ['', '\ufeffé\r\n\u{1f41d}']],
] as const)('a client decodes a message in %s as the daemon does', (encoding, messages) => {
  for (const message of messages) {
    const expected = decodeField('message', message, encoding);
    expect([...signRequestOf({}, { message, encoding }).message]).toEqual([...expected]);
  }
});

const FALSE = { code: 'BAD_MESSAGE' };

describe.each([
  ['Node.js', (platform: Platform) => new ClusterClient({ login: undefined }, platform)],
  ['a browser', (platform: Platform) => new BrowserClient({}, platform)],
])('in %s', (_, create) => {
  it.each<readonly [string, SignOptions]>([
    ...[...FROST_SUITES, ...ECDSA_SUITES].map((suite) => [suite, {}] as const),
    ['ed25519', { path: 'm/0/7' }],
    ['secp256k1-tr', { path: 'm/0/7' }],
    ['ecdsa-secp256k1', { path: 'm/0/7', hash: 'keccak256' }],
    ['ecdsa-p256', { hash: 'none' }],
  ])('%s with %j returns only a valid signature', async (suite, options) => {
    const { bzzz, lie } = await withKey(create, suite);
    const message = 'a'.repeat(32);
    const body = { key: 'k', message, encoding: 'utf8', ...options } as never;
    const ways = [
      () => bzzz.sign('k', message, options),
      () => bzzz.call('POST /v1/sign', { body }),
    ];
    const { signature, publicKey } = await bzzz.sign('k', message, options);
    const other = await bzzz.sign('k', 'b'.repeat(32), options);
    for (const sign of ways) expect((await sign()).publicKey).toBe(publicKey);
    for (const fields of [
      other,
      { signature: other.signature },
      { signature: flipped(signature, signature.length - 1) },
      { signature: `${signature}00` },
      { signature, publicKey: flipped(publicKey, 9) },
      { path: 'm/1' },
      { suite: 'tdh2' as const },
    ]) {
      lie.fields = fields;
      for (const sign of ways) await expect(sign()).rejects.toMatchObject(FALSE);
    }
  });

  it('the option publicKey is honored or refused', async () => {
    const { bzzz } = await withKey(create, 'ed25519');
    const { publicKey } = await bzzz.sign('k', 'text');
    await bzzz.sign('k', 'text', { publicKey });
    await expect(bzzz.sign('other', 'text', { publicKey })).rejects.toMatchObject(FALSE);
    await expect(bzzz.sign('k', 'text', { publicKey, path: 'm/0' })).rejects.toThrow('"publicKey"');
  });
});
