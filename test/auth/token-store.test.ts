/** Storage, expiry and limits of bearer tokens. */
import { describe, expect, it, vi } from 'vitest';
import { TokenStore } from '../../src/auth/token-store.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { bearerOf, parseToken } from '../../src/base/token-text.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import { decryptionTokenWarnings } from '../../src/status/token-warnings.ts';
import { memoryKeyValue, quietLogger, testClock, testRandom } from '../support/world.ts';

const READ = [{ scope: 'read' }] as const;
const DAY = 86_400_000;

async function open(rows = new Map<string, Uint8Array>(), clock = testClock()) {
  const kv = memoryKeyValue(rows);
  const tokens = await TokenStore.open({
    kv,
    suspendedKv: memoryKeyValue(),
    rotatedKv: memoryKeyValue(),
    clock,
    random: testRandom('tokens'),
    log: quietLogger,
  });
  return { book: tokens, clock, rows };
}

it('gives concurrent tokens with a default name different names', async () => {
  const { book } = await open();
  const create = () =>
    book.create({ name: 'read', may: READ, ttlMs: DAY }, { isDefaultName: true });
  const made = await Promise.all([create(), create(), create()]);
  expect(made.map(({ info }) => info.name)).toEqual(['read', 'read-2', 'read-3']);
});

describe('a revocation', () => {
  it('that could not be saved disables the token, and can be repeated', async () => {
    const rows = new Map<string, Uint8Array>();
    const { book } = await open(rows);
    const made = await book.create({ name: 'ci', may: READ, ttlMs: DAY });
    vi.spyOn(rows, 'delete').mockImplementationOnce(() => {
      throw new Error('disk full');
    });
    await expect(book.revoke('ci')).rejects.toThrow('disk full');
    expect(book.check(bearerOf(made))).toBeUndefined();
    expect(book.export()).toEqual([]);
    await book.revoke('ci');
    expect(rows.size).toBe(0);
  });

  it('by ID is not diverted to a token that has this ID as its name', async () => {
    const { book } = await open();
    const made = await book.create({ name: 'ci', may: READ, ttlMs: 2 * DAY });
    await book.create({ name: made.id, may: READ, ttlMs: DAY });
    expect(await book.revoke(made.id)).toMatchObject({ name: 'ci' });
  });

  it('is not undone by a slow write of the time of last use', async () => {
    const rows = new Map<string, Uint8Array>();
    const kv = memoryKeyValue(rows);
    const disk = Promise.withResolvers<void>();
    const put: typeof kv.put = async (key, value, options) => {
      if (options?.sync === false) await disk.promise;
      return kv.put(key, value, options);
    };
    const book = await TokenStore.open({
      ...{
        kv: { ...kv, put },
        suspendedKv: memoryKeyValue(),
        rotatedKv: memoryKeyValue(),
      },
      ...{ clock: testClock(), random: testRandom('tokens'), log: quietLogger },
    });
    book.check(bearerOf(await book.create({ name: 'ci', may: READ, ttlMs: DAY })));
    const both = Promise.all([book.stop(), book.revoke('ci')]);
    setImmediate(disk.resolve);
    await both;
    expect(rows.size).toBe(0);
  });
});

describe('tokens that may decrypt', () => {
  const may = [
    ...READ,
    { scope: 'decrypt', key: 'ab'.repeat(32) as KeyId, name: 'vault' },
  ] as const;

  it('keep their scopes after a restart, until they are revoked', async () => {
    const { book, clock, rows } = await open();
    const made = await book.create({ name: 'unseal', may, ttlMs: DAY });
    book.check(bearerOf(made));
    await book.stop();
    const { book: reopened } = await open(rows, clock);
    expect(reopened.check(bearerOf(made))?.may).toEqual(may);
    await reopened.revoke('unseal');
    expect(rows.size).toBe(0);
  });

  it('cause a warning 14 days before they expire, if they have been used', async () => {
    const { book, clock } = await open();
    const ttlMs = 30 * DAY;
    book.check(bearerOf(await book.create({ name: 'unseal', may, ttlMs })));
    book.check(bearerOf(await book.create({ name: 'reader', may: READ, ttlMs })));
    await book.create({ name: 'unused', may, ttlMs });
    expect(decryptionTokenWarnings(book.list(), clock.wallMs() + 15 * DAY)).toEqual([]);
    expect(decryptionTokenWarnings(book.list(), clock.wallMs() + 17 * DAY).map(sentenceOf)).toEqual(
      [expect.stringMatching(/^the decryption token unseal expires in 13/)],
    );
  });
});

describe('tokens', () => {
  it('survive a restart, and their secrets are not stored', async () => {
    const { book: tokens, rows } = await open();
    const made = await tokens.create({ name: 'ci', may: READ, ttlMs: DAY });
    expect([...rows.values()].some((row) => Buffer.from(row).includes(made.secret))).toBe(false);
    const again = await open(rows);
    expect(again.book.check(bearerOf(made))).toMatchObject({ token: 'ci', may: READ });
    expect(again.book.list()).toMatchObject([{ id: made.id, name: 'ci' }]);
  });

  it('expire, which aborts their running requests', async () => {
    const { book: tokens, clock, rows } = await open();
    const made = await tokens.create({ name: 'ci', may: READ, ttlMs: DAY });
    const grant = tokens.check(bearerOf(made));
    clock.advance(DAY - 1);
    expect(grant?.ended.aborted).toBe(false);
    clock.advance(1);
    expect(grant?.ended.aborted).toBe(true);
    expect(() => tokens.check(bearerOf(made))).toThrow('ci expired at');
    expect(tokens.list()).toEqual([]);
    await tokens.create({ name: 'ci', may: READ, ttlMs: DAY });
    expect(rows.size).toBe(1);
  });

  it('abort their requests at the moment of expiry, even after a restart', async () => {
    const { book: tokens, clock, rows } = await open();
    const short = await tokens.create({ name: 'short', may: READ, ttlMs: 1_500 });
    const long = await tokens.create({ name: 'long', may: READ, ttlMs: 2_500 });
    const grants = [tokens, (await open(rows, clock)).book].flatMap((one) =>
      [short, long].map((made) => one.check(bearerOf(made))),
    );
    const endedAfter = (ms: number) => {
      clock.advance(ms);
      return grants.map((grant) => grant?.ended.aborted);
    };
    expect(endedAfter(1_499)).toEqual([false, false, false, false]);
    expect(endedAfter(1)).toEqual([true, false, true, false]);
    expect(endedAfter(1_000)).toEqual([true, true, true, true]);
  });

  it('become valid again when a clock that was ahead is corrected', async () => {
    const { book: tokens, clock, rows } = await open();
    const made = await tokens.create({ name: 'ci', may: READ, ttlMs: DAY });
    clock.skew(400 * DAY);
    clock.advance(60_001);
    expect(() => tokens.check(bearerOf(made))).toThrow('ci expired at');
    clock.skew(-400 * DAY);
    expect(tokens.check(bearerOf(made))?.ended.aborted).toBe(false);
    expect((await open(rows, clock)).book.list()).toMatchObject([{ name: 'ci' }]);
  });

  it('do not prevent shutdown when the disk is full', async () => {
    const kv = memoryKeyValue();
    const deps = {
      kv,
      suspendedKv: memoryKeyValue(),
      rotatedKv: memoryKeyValue(),
      clock: testClock(),
      random: testRandom('tokens'),
      log: quietLogger,
    };
    const tokens = await TokenStore.open(deps);
    const grant = tokens.check(
      bearerOf(await tokens.create({ name: 'ci', may: READ, ttlMs: DAY })),
    );
    kv.put = async () => {
      throw new Error('ENOSPC');
    };
    await tokens.stop();
    expect(grant?.ended.aborted).toBe(true);
  });

  it('keep their time of last use across a restart', async () => {
    const { book: tokens, clock, rows } = await open();
    const made = await tokens.create({ name: 'ci', may: READ, ttlMs: DAY });
    expect(tokens.list()[0]?.usedMs).toBeNull();
    clock.advance(1_000);
    tokens.check(bearerOf(made));
    await tokens.stop();
    expect((await open(rows)).book.list()[0]?.usedMs).toBe(clock.wallMs());
  });

  it('have unique names, and limits on TTL and number', async () => {
    const { book: tokens } = await open();
    await tokens.create({ name: 'ci', may: READ, ttlMs: DAY });
    await expect(tokens.create({ name: 'ci', may: READ, ttlMs: DAY })).rejects.toThrow(/named ci/);
    await expect(tokens.create({ name: 'x', may: READ, ttlMs: 1 })).rejects.toThrow(
      /invalid token lifetime/,
    );
    await expect(tokens.revoke('nobody')).rejects.toThrow(/token nobody not found/);
    await tokens.revoke('ci');
    await tokens.create({ name: 'ci', may: READ, ttlMs: DAY });
  });
});

describe('a malformed token', () => {
  it('is refused without being quoted in the error', () => {
    const text = `bzzz-token1.0123456789abcdef.${'s'.repeat(42)}`;
    expect(() => parseToken(text)).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
    expect(() => parseToken(text)).not.toThrow(/sss/);
  });
});

it('a revocation takes effect while an earlier change waits for the disk', async () => {
  const kv = memoryKeyValue();
  const disk = { ready: Promise.resolve() };
  const store = await TokenStore.open({
    kv: {
      ...kv,
      put: (...args) => disk.ready.then(() => kv.put(...args)),
      batch: (...args) => disk.ready.then(() => kv.batch(...args)),
    },
    suspendedKv: memoryKeyValue(),
    rotatedKv: memoryKeyValue(),
    clock: testClock(),
    random: testRandom('stalled'),
    log: quietLogger,
  });
  const bearer = bearerOf(await store.create({ name: 'ci', may: READ, ttlMs: DAY }));
  const recovered = Promise.withResolvers<void>();
  disk.ready = recovered.promise;
  const changes = [store.create({ name: 'other', may: READ, ttlMs: DAY }), store.revoke('ci')];
  expect(store.check(bearer)).toBeUndefined();
  recovered.resolve();
  await Promise.all(changes);
  expect(store.list().map(({ name }) => name)).toEqual(['other']);
});
