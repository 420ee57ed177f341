/** Tests signed envelopes, including interoperability with js-libp2p. */
import { RecordEnvelope } from '@libp2p/peer-record';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { createSigner, openEnvelope } from '../../src/base/envelope.ts';
import { testKey, testSigner } from '../support/world.ts';

const payload = utf8Bytes('something to sign');

describe('signed envelope (libp2p RFC 0002)', () => {
  it('returns the payload and the signer', async () => {
    const signer = await testSigner('a');
    const opened = openEnvelope('bzzz/test', signer.seal('bzzz/test', payload));
    expect(opened.signer).toBe(signer.peerId);
    expect(opened.payload).toEqual(payload);
  });

  it('interoperates with js-libp2p in both directions', async () => {
    const key = await testKey('a');
    const ours = createSigner(key).seal('bzzz/test', payload);
    await expect(RecordEnvelope.openAndCertify(ours, 'bzzz/test')).resolves.toMatchObject({
      payload,
    });
    const record = {
      domain: 'bzzz/test',
      codec: utf8Bytes('/bzzz/dag-cbor'),
      marshal: () => payload,
      equals: () => false,
    };
    const theirs = (await RecordEnvelope.seal(record, key)).marshal();
    expect(openEnvelope('bzzz/test', theirs).payload).toEqual(payload);
    // Payloads over 127 bytes need a second length byte.
    const long = new Uint8Array(300).fill(7);
    const sealed = createSigner(key).seal('bzzz/test', long);
    await expect(RecordEnvelope.openAndCertify(sealed, 'bzzz/test')).resolves.toBeDefined();
  });

  it('is valid only for the domain that it was signed for', async () => {
    const sealed = (await testSigner('a')).seal('bzzz/one', payload);
    expect(() => openEnvelope('bzzz/two', sealed)).toThrow(/invalid message signature/);
  });

  it('is rejected with BAD_MESSAGE if any byte changes, as are random bytes', async () => {
    const sealed = (await testSigner('a')).seal('d', payload);
    await fc.assert(
      fc.property(fc.nat(sealed.length - 1), fc.integer({ min: 1, max: 255 }), (at, flip) => {
        const bad = new Uint8Array(sealed);
        bad[at] = (bad[at] ?? 0) ^ flip;
        expect(() => openEnvelope('d', bad)).toThrow(
          expect.objectContaining({ code: 'BAD_MESSAGE' }),
        );
      }),
    );
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
        expect(() => openEnvelope('d', bytes)).toThrow(
          expect.objectContaining({ code: 'BAD_MESSAGE' }),
        );
      }),
    );
  });

  it('is rejected if the length of its payload has another encoding', async () => {
    const signer = await testSigner('a');
    const lengthAt = 55;
    const sealed = [...signer.seal('d', payload)];
    expect(sealed[lengthAt]).toBe(payload.length);
    const padded = sealed.toSpliced(lengthAt, 1, payload.length | 0x80, 0);
    const empty = signer.seal('d', new Uint8Array());
    expect(openEnvelope('d', empty).payload).toHaveLength(0);
    const explicit = [...empty].toSpliced(lengthAt - 1, 0, 0x1a, 0);
    for (const bytes of [padded, explicit]) {
      expect(() => openEnvelope('d', Uint8Array.from(bytes))).toThrow(/malformed/);
    }
  });

  it('is rejected if bytes are appended, so that it is not malleable', async () => {
    const sealed = (await testSigner('a')).seal('d', payload);
    const longer = new Uint8Array([...sealed, 0x28, 0x01]);
    expect(() => openEnvelope('d', longer)).toThrow(/malformed/);
  });
});
