/** Length-prefixed framing of the ssh-agent protocol. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  AgentFrameDecoder,
  encodeFrame,
  FRAME_BYTES,
} from '../../../src/frontends/ssh-agent/frames.ts';

const SEED = 27;

/** Splits the bytes at `cuts`, feeds the chunks to the decoder, and returns the frames. */
function read(bytes: Uint8Array, cuts: readonly number[]): Uint8Array[] {
  const frames = new AgentFrameDecoder();
  const out: Uint8Array[] = [];
  const ends = [...cuts.map((cut) => cut % (bytes.length + 1)), bytes.length].sort((a, b) => a - b);
  let from = 0;
  for (const end of ends) {
    frames.push(bytes.subarray(from, end));
    from = end;
    for (let next = frames.next(); next !== undefined; next = frames.next()) out.push(next);
  }
  expect(frames.isEmpty).toBe(true);
  return out;
}

describe('frames', () => {
  it('round-trip however the stream is split', async () => {
    const bodies = fc.array(fc.uint8Array({ minLength: 1, maxLength: 300 }), { maxLength: 6 });
    await fc.assert(
      fc.property(bodies, fc.array(fc.nat(2_000), { maxLength: 40 }), (sent, cuts) => {
        expect(read(Buffer.concat(sent.map(encodeFrame)), cuts)).toEqual(sent);
      }),
      { seed: SEED, numRuns: 300 },
    );
  });

  it('never throw on arbitrary bytes', async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 100 }), { maxLength: 20 }), (chunks) => {
        const frames = new AgentFrameDecoder();
        for (const chunk of chunks) {
          frames.push(chunk);
          if (frames.isBroken) break;
          frames.next();
        }
      }),
      { seed: SEED, numRuns: 300 },
    );
  });

  it.each([
    ['no length', [0, 0, 0, 0]],
    ['one byte more than a frame may have', [0, 4, 0, 1]],
    ['HTTP', [...Buffer.from('GET / HTTP/1.1\r\n')]],
  ])('are rejected as soon as the length is read: %s', (_, bytes) => {
    const frames = new AgentFrameDecoder();
    frames.push(Uint8Array.from(bytes.slice(0, 3)));
    expect(frames.isBroken).toBe(false);
    frames.push(Uint8Array.from(bytes.slice(3)));
    expect(frames.isBroken).toBe(true);
    expect(frames.next()).toBeUndefined();
  });

  it("may have OpenSSH's maximum length, and at most one may be buffered", () => {
    const longest = encodeFrame(new Uint8Array(FRAME_BYTES));
    const frames = new AgentFrameDecoder();
    frames.push(longest);
    expect(frames.isBroken).toBe(false);
    frames.push(Uint8Array.of(0));
    expect(frames.isBroken).toBe(true);
  });
});
