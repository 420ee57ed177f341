/** What a daemon gives out of content that only some members can read. */
import { beforeAll, describe, expect, it } from 'vitest';
import { ChunkReader } from '../../src/base/chunk-reader.ts';
import { contentPin } from '../../src/base/codec.ts';
import { addressOf } from '../../src/node/records/content.ts';
import { EncryptedContent } from '../../src/node/records/encrypted-content.ts';
import type { KeyUnwrapper } from '../../src/ucxl/encrypted/keys.ts';
import { newEncryptionKey } from '../../src/ucxl/encrypted/keys.ts';
import { ENCRYPTED_TYPE } from '../../src/ucxl/encrypted/type.ts';
import { parseConcrete } from '../../src/ucxl/parse.ts';
import type { Version } from '../../src/ucxl/versions/store/version.ts';
import { CLUSTER, inParts, member, PAGE } from '../ucxl/encrypted/support.ts';

const PUBLIC = 'ucxl://shared:web@lab:public/page.md';

let ann: KeyUnwrapper;
let ben: KeyUnwrapper;
let eve: KeyUnwrapper;
beforeAll(async () => {
  [ann, ben, eve] = await Promise.all([member(1), member(2), member(3)]);
});

/** @param stored the stored versions, each as [series, pin, content type]. */
const daemonOf = (opener: KeyUnwrapper, stored: readonly (readonly [string, string, string])[]) => {
  const versions = stored.map(([at, pin, type]) => ({ at, pin, type, author: eve.self }));
  const withContent = async (at: string, pin: string) =>
    versions.find((one) => one.at === at && one.pin === pin) as Version | undefined;
  return new EncryptedContent({
    clusterId: CLUSTER,
    opener,
    isMember: (peer) => peer !== eve.self,
    resolver: { expand: (address) => address },
    versions: {
      withContent,
      find: async () => ({ version: versions[0] as Version, siblings: [], conflicts: 0 }),
    },
  });
};
const pinned = (address: string, pin: string): string =>
  address.replace(/^(ucxl:\/\/[^/]*)/, `$1/*=${pin}`);

describe('A4: the key of a content', () => {
  it('is given out on the hosts of readers', async () => {
    const { preamble, key } = newEncryptionKey(CLUSTER, PAGE, [ann.self]);
    const pin = contentPin(preamble);
    const daemon = daemonOf(ann, [[PAGE, pin, ENCRYPTED_TYPE]]);
    for (const address of [PAGE, pinned(PAGE, pin), addressOf(pin, 'lab')]) {
      expect(await daemon.unseal(address, preamble)).toEqual(key);
    }
  });

  it('stays on others, who learn the readers and the author', async () => {
    const { preamble } = newEncryptionKey(CLUSTER, PAGE, [ann.self]);
    const daemon = daemonOf(ben, [[PAGE, contentPin(preamble), ENCRYPTED_TYPE]]);
    await expect(daemon.unseal(PAGE, preamble)).rejects.toMatchObject({
      code: 'NOT_A_READER',
      why: `the content is encrypted only for ${ann.self} (written by ${eve.self})`,
      details: { readers: [ann.self], author: eve.self },
    });
  });

  it('advises a current reader, or else a snapshot, but never the author', async () => {
    const refusal = ({ self }: KeyUnwrapper) => {
      const { preamble } = newEncryptionKey(CLUSTER, PAGE, [self]);
      return expect(
        daemonOf(ben, [[PAGE, contentPin(preamble), ENCRYPTED_TYPE]]).unseal(PAGE, preamble),
      ).rejects;
    };
    await refusal(ann).toMatchObject({
      hint: expect.stringMatching(/^on a host that is a reader/),
    });
    await refusal(eve).toMatchObject({ hint: expect.stringContaining('bzzz offline unseal') });
  });

  it('is not given out where somebody copied it to', async () => {
    const { preamble } = newEncryptionKey(CLUSTER, PAGE, [ann.self]);
    const pin = contentPin(preamble);
    const copied = [PUBLIC, pin, ENCRYPTED_TYPE] as const;
    const daemon = daemonOf(ann, [copied, [PAGE, pin, ENCRYPTED_TYPE]]);
    for (const address of [PUBLIC, pinned(PUBLIC, pin)]) {
      await expect(daemon.unseal(address, preamble)).rejects.toThrow(
        /was encrypted for a different address/,
      );
    }
  });

  it('is not given out for its pin inside another address that has no such version', async () => {
    const { preamble } = newEncryptionKey(CLUSTER, PAGE, [ann.self]);
    const pin = contentPin(preamble);
    const daemon = daemonOf(ann, [[PAGE, pin, ENCRYPTED_TYPE]]);
    await expect(daemon.unseal(pinned(PUBLIC, pin), preamble)).rejects.toThrow(
      /was encrypted for a different address/,
    );
  });
});

it('takes bytes that look encrypted for what their version says', async () => {
  const { preamble } = newEncryptionKey(CLUSTER, PAGE, [ann.self]);
  const pin = contentPin(preamble);
  const typeOf = (stored: Parameters<typeof daemonOf>[1], at = PAGE, bytes = preamble) =>
    daemonOf(ann, stored).typeOf(pinned(at, pin), new ChunkReader(inParts(bytes)));
  const plain = 'application/octet-stream';
  expect(await typeOf([[PAGE, pin, ENCRYPTED_TYPE]])).toBe(ENCRYPTED_TYPE);
  expect(await typeOf([[PAGE, pin, ENCRYPTED_TYPE]], PUBLIC)).toBe(ENCRYPTED_TYPE);
  expect(await typeOf([[PAGE, pin, plain]])).toBe(plain);
  expect(
    await typeOf(
      [
        [PAGE, pin, ENCRYPTED_TYPE],
        [PUBLIC, pin, plain],
      ],
      PUBLIC,
    ),
  ).toBe(plain);
  expect(await typeOf([])).toBeUndefined();
  expect(await typeOf([[PAGE, pin, ENCRYPTED_TYPE]], PAGE, Buffer.from('a page'))).toBeUndefined();
  expect(parseConcrete(pinned(PAGE, pin)).temporal).toEqual({ form: 'pin', cid: pin });
});
