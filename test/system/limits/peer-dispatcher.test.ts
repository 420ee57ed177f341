/** The dispatcher enforces the budget of every peer topic, regardless of the handler. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { BYTES_PER_TOKEN, type Size, TOPIC_BUDGETS } from '../../../src/base/budgets.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { measureCbor, measureJson } from '../../../src/system/limits/measure.ts';
import { REQUESTS_PER_TURN } from '../../../src/system/limits/meter.ts';
import {
  checkResponse,
  checkTopic,
  PeerDispatcher,
} from '../../../src/system/limits/peer-dispatcher.ts';
import { currentSender } from '../../../src/system/limits/sender.ts';
import { nextTurn } from '../../../src/system/system.ts';
import { RELEASED } from '../../compat/wire/samples.ts';
import { quietLogger, testClock } from '../../support/world.ts';

const [MALLORY, BEN] = ['mallory', 'ben'] as [PeerId, PeerId];
const EMPTY = new Uint8Array();

function world() {
  const clock = testClock();
  return { clock, dispatcher: new PeerDispatcher({ clock, log: quietLogger }) };
}

/** One message with too many bytes and, if the limit allows for it, one with too many items. */
const oversized = ({ bytes, items }: Size): readonly Uint8Array[] => [
  new Uint8Array(bytes + 1),
  ...(items < bytes ? [encode({ padding: Array(items + 1).fill([]) })] : []),
];

describe.each(Object.entries(TOPIC_BUDGETS))('the topic %s', (topic, budget) => {
  it('refuses oversized requests before the handler, and oversized responses', async () => {
    const { dispatcher } = world();
    const tooLarge = { code: 'BAD_MESSAGE', message: expect.stringContaining('too large') };
    for (const body of oversized(budget.request)) {
      const handled = dispatcher.dispatch(MALLORY, topic, body, async () => EMPTY);
      await expect(handled).rejects.toMatchObject(tooLarge);
    }
    for (const body of oversized(budget.response)) {
      expect(() => checkResponse(topic, body)).toThrow(expect.objectContaining(tooLarge));
    }
    expect(dispatcher.admit(MALLORY, topic, new Uint8Array(budget.request.bytes))).toBe(true);
    checkResponse(topic, new Uint8Array(budget.response.bytes));
  });

  it('refuses only the sender that exceeds the rate', async () => {
    const { clock, dispatcher } = world();
    const { burst, everyMs } = budget.rate;
    const body = new Uint8Array(Math.min(budget.request.bytes, 3 * BYTES_PER_TOKEN));
    let admitted = 0;
    while (admitted <= burst && dispatcher.admit(MALLORY, topic, EMPTY)) admitted++;
    expect(admitted).toBe(burst);
    const handled = dispatcher.dispatch(MALLORY, topic, body, async () => EMPTY);
    await expect(handled).rejects.toMatchObject({ code: 'BUSY' });
    expect(dispatcher.admit(BEN, topic, body)).toBe(true);
    expect(dispatcher.admit(MALLORY, topic === 'pulse' ? 'clock' : 'pulse', EMPTY)).toBe(true);
    clock.advance(Math.ceil(5 * everyMs));
    expect(dispatcher.admit(MALLORY, topic, body)).toBe(true);
  });
});

describe('the dispatcher', () => {
  it('charges large responses to the requester', async () => {
    const { dispatcher } = world();
    const response = new Uint8Array(31 * BYTES_PER_TOKEN);
    const ask = () =>
      dispatcher.dispatch(MALLORY, 'audit/seals', EMPTY, async () => {
        const bytes = Buffer.from(response);
        // One CBOR byte string.
        bytes.writeUInt8(0x5a);
        bytes.writeUInt32BE(bytes.length - 5, 1);
        return bytes;
      });
    for (let i = 0; i < TOPIC_BUDGETS['audit/seals'].rate.burst / 32; i++) await ask();
    await expect(ask()).rejects.toMatchObject({ code: 'BUSY' });
  });

  it('yields between the messages of one sender, keeps their order, and serves others', async () => {
    const { dispatcher } = world();
    const handled: string[] = [];
    const send = (from: PeerId, n: number) =>
      dispatcher.dispatch(from, 'mpc/msg', EMPTY, async () => {
        handled.push(`${currentSender()} ${n}`);
        return undefined;
      });
    const numbers = Array.from({ length: 100 }, (_, n) => n);
    const all = [...numbers.map((n) => send(MALLORY, n)), send(BEN, 0)];
    expect(handled.slice(REQUESTS_PER_TURN)).toEqual(['ben 0']);
    await nextTurn();
    expect(handled).toHaveLength(2 * REQUESTS_PER_TURN + 1);
    await Promise.all(all);
    expect(handled.filter((one) => one !== 'ben 0')).toEqual(numbers.map((n) => `mallory ${n}`));
  });

  it('admits every recorded message of the previous release', () => {
    const { dispatcher } = world();
    const messages = [...RELEASED].flatMap(([name, hex]) => {
      const [, topic, kind] = /^topic (\S+): (\w+)/.exec(name) ?? [];
      return topic === undefined ? [] : [{ topic, kind, body: Buffer.from(hex, 'hex') }];
    });
    expect(messages.length).toBeGreaterThan(80);
    for (const { topic, kind, body } of messages) {
      // The reply to a `pulse` is itself a one-way message.
      if (kind === 'response' && topic !== 'pulse') checkResponse(topic, body);
      else expect(dispatcher.admit(BEN, topic, body), topic).toBe(true);
    }
  });

  it('refuses to register a topic that has no budget', () => {
    expect(() => checkTopic('mpc/unheard-of')).toThrow('no limits are defined');
    expect(() => checkTopic('constructor')).toThrow('no limits are defined');
  });
});

describe('the size of a message', () => {
  it('counts list entries at any depth, and nothing inside strings', () => {
    const body = encode({ a: [[1, 2], [300]], b: new Uint8Array(70_000).fill(0x9a), c: 2 ** 40 });
    expect(measureCbor(body)).toEqual({ bytes: body.length, items: 5 });
    const fields = Object.fromEntries(Array.from({ length: 160 }, (_, i) => [i, 0]));
    expect(measureCbor(encode(fields)).items).toBe(10);
    expect(measureJson(utf8Bytes('{"a":[1,2],"b":"\\",[,{"}')).items).toBe(4);
  });

  it('is finite for truncated input that declares huge lengths', () => {
    expect(measureCbor(Uint8Array.of(0x9b, 255, 255))).toEqual({ bytes: 3, items: 3 });
  });
});
