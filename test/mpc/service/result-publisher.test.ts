/** Tests the rate and order in which signature results are published to the DHT. */
import { describe, expect, it } from 'vitest';
import { compareBytes } from '../../../src/base/bytes.ts';
import { contentCid } from '../../../src/base/codec.ts';
import { ResultPublisher } from '../../../src/mpc/protocols/sign/result-publisher.ts';
import { quietLogger, testClock } from '../../support/world.ts';

/** Creates a publisher whose store takes `takesMs` per record. */
function setup(takesMs: number, busy: () => boolean, stored: readonly Uint8Array[] = []) {
  const clock = testClock();
  const published: number[] = [];
  const kept: string[] = [];
  const spread: Uint8Array[] = [];
  const publisher = new ResultPublisher({
    clock,
    log: quietLogger,
    busy,
    done: () => {},
    records: {
      complete: () =>
        new Promise((done) => {
          published.push(clock.now());
          clock.after(takesMs, done);
        }),
      keep: async (address) => {
        kept.push(address);
        return stored;
      },
      publish: async (_address, record) => void spread.push(record),
      candidates: async () => [],
    },
  });
  const result = (i: number) => ({ address: `ucxl://${i}`, record: Uint8Array.of(i) });
  /** Advances the clock in small steps, letting promises settle in between. */
  const pass = async (ms: number): Promise<void> => {
    for (let at = 0; at < ms; at += 5) {
      clock.advance(5);
      await new Promise((done) => setImmediate(done));
    }
  };
  return { publisher, published, kept, spread, result, pass };
}

describe('unpublished results', () => {
  it('are all published, using at most 1/30 of the time while this node is signing', async () => {
    const { publisher, published, result, pass } = setup(20, () => true);
    for (let i = 0; i < 5; i++) publisher.author(result(i));
    await pass(1_200);
    expect(published).toHaveLength(2);
    await pass(3_000);
    expect(published).toHaveLength(5);
    publisher.close();
  });

  it('are published without pauses while this node is not signing', async () => {
    const { publisher, published, result, pass } = setup(20, () => false);
    for (let i = 0; i < 5; i++) publisher.author(result(i));
    // Publishing starts at most half a second after the latest result.
    await pass(1_300);
    expect(published).toHaveLength(5);
    publisher.close();
  });

  it('are stored locally by a witness without contacting other hosts', async () => {
    const { publisher, published, kept, result, pass } = setup(20, () => true);
    for (let i = 0; i < 5; i++) publisher.witness(result(i));
    await pass(2_900);
    expect(kept).toEqual([]);
    await pass(200);
    expect(kept).toEqual([0, 1, 2, 3, 4].map((i) => `ucxl://${i}`));
    expect(published).toEqual([]);
    expect(publisher.timers).toBe(0);
    publisher.close();
  });

  it('S6: are published by a witness if they replace the stored result', async () => {
    const cidOf = (i: number) => contentCid(Uint8Array.of(i)).bytes;
    const [small, middle, large] = [0, 1, 2].sort((a, b) => compareBytes(cidOf(a), cidOf(b)));
    const stored = [Uint8Array.of(middle!)];
    const { publisher, spread, result, pass } = setup(20, () => true, stored);
    for (const i of [small, middle, large]) publisher.witness(result(i!));
    await pass(3_100);
    expect(spread).toEqual([Uint8Array.of(small!)]);
    publisher.close();
  });
});
