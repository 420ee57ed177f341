/** Tests length-prefixed framing with arbitrary chunk boundaries and invalid frames. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { encodeFrame, FrameDecoder } from '../../src/net/wire/frames.ts';

const LIMIT = 1_000;

describe('FrameDecoder', () => {
  it('decodes the same frames however the bytes are chunked', async () => {
    const frames = fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 12 });
    const cuts = fc.array(fc.integer({ min: 1, max: 60 }), { minLength: 1, maxLength: 40 });
    await fc.assert(
      fc.property(frames, cuts, (sent, sizes) => {
        const bytes = Buffer.concat(sent.map(encodeFrame));
        const decoder = new FrameDecoder(LIMIT);
        const got: Uint8Array[] = [];
        for (let at = 0, i = 0; at < bytes.length; i++) {
          const size = sizes[i % sizes.length] ?? 1;
          got.push(...decoder.push(new Uint8Array(bytes.subarray(at, at + size))));
          at += size;
        }
        expect(got.map((b) => Buffer.from(b).toString('hex'))).toEqual(
          sent.map((b) => Buffer.from(b).toString('hex')),
        );
        expect(decoder.partial).toBe(false);
      }),
    );
  });

  it('returns a view only for a large frame that arrives whole', () => {
    const payloads = [9, 10, 11].map((length) => new Uint8Array(length).fill(length));
    const bytes = Uint8Array.from(payloads.flatMap((payload) => [...encodeFrame(payload)]));
    const decoder = new FrameDecoder(100, 10);
    const frames = [bytes.subarray(0, -1), bytes.subarray(-1)].flatMap((one) => decoder.push(one));
    expect(frames).toEqual(payloads);
    expect(frames.map(({ buffer }) => buffer === bytes.buffer)).toEqual([false, true, false]);
  });

  it('copies its input, so reusing the buffer does not change a frame', () => {
    const decoder = new FrameDecoder(LIMIT);
    const chunk = encodeFrame(Uint8Array.of(1, 2, 3));
    const [frame] = decoder.push(chunk);
    chunk.fill(9);
    expect(frame).toEqual(Uint8Array.of(1, 2, 3));
  });

  it('rejects an oversized length before the payload arrives', () => {
    const decoder = new FrameDecoder(LIMIT);
    expect(() => decoder.push(Uint8Array.of(0xff, 0xff, 0xff, 0xff))).toThrow(/too large/);
  });

  it('accepts a frame of exactly the limit', () => {
    expect(new FrameDecoder(LIMIT).push(encodeFrame(new Uint8Array(LIMIT)))).toHaveLength(1);
  });

  it('reports a partial frame', () => {
    const decoder = new FrameDecoder(LIMIT);
    decoder.push(Uint8Array.of(0, 0));
    expect(decoder.partial).toBe(true);
  });

  it('uses memory in proportion to the bytes received, even one byte at a time', () => {
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('gc') as () => void;
    const held = (): number => {
      collect();
      const { heapUsed, arrayBuffers } = process.memoryUsage();
      return heapUsed + arrayBuffers;
    };
    const bytes = 1_048_576;
    const decoder = new FrameDecoder(2 * bytes);
    decoder.push(encodeFrame(new Uint8Array(2 * bytes)).subarray(0, 4));
    const before = held();
    const chunk = Uint8Array.of(7);
    for (let i = 0; i < bytes; i++) decoder.push(chunk);
    expect(held() - before).toBeLessThan(4 * bytes);
    expect(decoder.partial).toBe(true);
  });
});
