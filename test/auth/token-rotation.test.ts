/** Rotation of API tokens, and the warnings about their expiry. */
import { describe, expect, it, vi } from 'vitest';
import { tokenStatus } from '../../src/auth/token-lifecycle.ts';
import { type IssuedToken, TokenStore } from '../../src/auth/token-store.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { D, H } from '../../src/base/setting.ts';
import { bearerOf } from '../../src/base/token-text.ts';
import { ExpiryTracker } from '../../src/status/notify/notifier.ts';
import { decryptionTokenWarnings, tokenNotes } from '../../src/status/token-warnings.ts';
import { memoryKeyValue, quietLogger, testClock, testRandom } from '../support/world.ts';

const may = [{ scope: 'read' }] as const;

async function host() {
  const rows = new Map<string, Uint8Array>();
  const clock = testClock();
  const deps = {
    kv: memoryKeyValue(rows),
    suspendedKv: memoryKeyValue(),
    rotatedKv: memoryKeyValue(),
    clock,
    random: testRandom('rotation'),
    log: quietLogger,
  };
  const tokens = await TokenStore.open(deps);
  const old = await tokens.create({ name: 'ci', may, ttlMs: 90 * D });
  return { tokens, old, rows, clock, deps, restart: () => TokenStore.open(deps) };
}

function accepted(tokens: TokenStore, ...issued: readonly IssuedToken[]): readonly boolean[] {
  return issued.map((one) => {
    try {
      return tokens.check(bearerOf(one)) !== undefined;
    } catch {
      // The token has expired or is suspended.
      return false;
    }
  });
}

describe('rotation', () => {
  it('keeps the name, scopes and lifetime, and the old secret until the overlap ends', async () => {
    const { tokens, old, clock, restart } = await host();
    const running = tokens.check(bearerOf(old));
    const next = await tokens.rotate('ci', { overlapMs: H });
    expect(next.info).toMatchObject({ name: 'ci', may, expiresMs: clock.wallMs() + 90 * D });
    const stores = [tokens, await restart()];
    clock.advance(H - 1);
    for (const store of stores) {
      const actors = [old, next].map((one) => store.check(bearerOf(one))?.actor);
      expect(actors).toEqual(['token ci', 'token ci']);
    }
    clock.advance(1);
    expect(running?.ended.aborted).toBe(true);
    for (const store of stores) expect(accepted(store, old, next)).toEqual([false, true]);
  });

  it('never extends the life of an old secret', async () => {
    const { tokens, old, clock } = await host();
    const second = await tokens.rotate('ci', { overlapMs: H });
    const third = await tokens.rotate('ci', { overlapMs: 1_000 * D, ttlMs: D });
    expect(third.overlapEndMs).toBe(third.info.expiresMs);
    clock.advance(H);
    expect(accepted(tokens, old, second, third)).toEqual([false, true, true]);
  });

  it('without an overlap ends all old secrets, even if the clock is set back', async () => {
    const { tokens, old, clock, restart } = await host();
    const second = await tokens.rotate('ci', { overlapMs: H });
    const third = await tokens.rotate('ci', { overlapMs: 0 });
    clock.skew(-D);
    for (const store of [tokens, await restart()])
      expect(accepted(store, old, second, third)).toEqual([false, false, true]);
  });

  it('keeps a bounded number of old secrets', async () => {
    const { tokens, restart } = await host();
    for (let i = 0; i < 10; i++) await tokens.rotate('ci', { overlapMs: H });
    expect((await restart()).listAll()).toHaveLength(4);
  });

  it('stores, exports and lists one token, on which the previous secret depends', async () => {
    const { tokens, old, rows, restart } = await host();
    const next = await tokens.rotate('ci', { overlapMs: H });
    tokens.check(bearerOf(old));
    await tokens.stop();
    expect([...rows.keys()]).toEqual([next.id]);
    expect(tokens.export().map(([id]) => id)).toEqual([next.id]);
    expect(tokens.list()).toMatchObject([{ id: next.id }]);
    // A revocation is interrupted after its first write.
    rows.delete(next.id);
    expect(accepted(await restart(), old, next)).toEqual([false, false]);
  });

  it.each([
    ['the name', () => 'ci', [false, false]],
    ['the new ID', (_: string, next: string) => next, [false, false]],
    ['the old ID', (old: string) => old, [false, true]],
  ])('is followed by a revocation of %s', async (_, pick, expected) => {
    const { tokens, old, restart } = await host();
    const next = await tokens.rotate('ci', { overlapMs: H });
    await tokens.revoke(pick(old.id, next.id));
    await expect(tokens.undoRotation(next.id)).rejects.toThrow();
    for (const store of [tokens, await restart()])
      expect(accepted(store, old, next)).toEqual(expected);
  });

  it.each([0, H])('with an overlap of %d ms can be undone', async (overlapMs) => {
    const { tokens, old, restart } = await host();
    const next = await tokens.rotate('ci', { overlapMs });
    await tokens.undoRotation(next.id);
    for (const store of [tokens, await restart()]) {
      expect(store.listAll()).toEqual([old.info]);
      expect(accepted(store, old, next)).toEqual([true, false]);
    }
  });

  it('cannot be undone once the new secret has been used', async () => {
    const { tokens } = await host();
    const next = await tokens.rotate('ci', { overlapMs: 0 });
    tokens.check(bearerOf(next));
    await expect(tokens.undoRotation(next.id)).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('changes nothing if the disk fails', async () => {
    const { tokens, old, deps, restart } = await host();
    vi.spyOn(deps.kv, 'batch').mockRejectedValueOnce(new Error('disk full'));
    await expect(tokens.rotate('ci', { overlapMs: H })).rejects.toThrow('disk full');
    for (const store of [tokens, await restart()]) expect(store.listAll()).toEqual([old.info]);
  });

  it('never activates a suspended secret', async () => {
    const { tokens, old, rows, deps, restart } = await host();
    for (const row of tokens.export()) await deps.suspendedKv.put(...row);
    rows.clear();
    const restored = await restart();
    const next = await restored.rotate('ci', { overlapMs: H });
    for (const store of [restored, await restart()]) {
      expect(accepted(store, old, next)).toEqual([false, true]);
      expect(store.listAll()).toHaveLength(1);
    }
  });
});

describe('expiry', () => {
  it('is explained only to a client that has the secret', async () => {
    const { tokens, old, clock } = await host();
    clock.skew(91 * D);
    const at = new Date(old.info.expiresMs).toISOString();
    expect(() => tokens.check(bearerOf(old))).toThrow(`the API token ci expired at ${at}`);
    expect(tokens.check(bearerOf({ ...old, secret: 'x'.repeat(43) }))).toBeUndefined();
  });

  it('is reported from 14 days before until 30 days after, or until a rotation', async () => {
    const { tokens, clock } = await host();
    const tracker = new ExpiryTracker();
    const daysLater = (days: number) => {
      clock.skew(days * D);
      const [all, now] = [tokens.listAll(), clock.wallMs()];
      return [
        ...tokenNotes(all, now).map(({ text }) => text),
        ...tracker.observe(all, now, 'attic').map(({ event }) => event),
      ];
    };
    expect(daysLater(75)).toEqual([]);
    expect(daysLater(1)).toEqual(['the API token ci expires in 14d', 'token.expiring']);
    expect(daysLater(1)).toEqual(['the API token ci expires in 13d']);
    expect(daysLater(14)).toEqual(['the API token ci expired 1d ago', 'token.expired']);
    expect(tokens.list()).toEqual([]);
    await tokens.rotate('ci', { overlapMs: H });
    expect(daysLater(0)).toEqual([]);
    expect(daysLater(119)).toEqual(['the API token ci expired 29d ago', 'token.expired']);
    expect([daysLater(1), tokens.listAll()]).toEqual([[], []]);
  });

  it('of a two-day token is reported once it is used, and that of a one-day token never', async () => {
    const { tokens, clock } = await host();
    const issued = [
      await tokens.create({ name: 'two', may, ttlMs: 2 * D }),
      await tokens.create({ name: 'one', may, ttlMs: D }),
    ];
    const notes = () => tokenNotes(tokens.listAll(), clock.wallMs()).map(({ text }) => text);
    expect(notes()).toEqual([]);
    accepted(tokens, ...issued);
    expect(notes()).toEqual(['the API token two expires in 2d']);
    expect(issued.map(({ info }) => tokenStatus(info, clock.wallMs()))).toEqual([
      'expiring',
      'active',
    ]);
    clock.skew(3 * D);
    expect(notes()).toEqual(['the API token two expired 1d ago']);
  });

  it('of a decryption token in use is a finding until then, and a note afterwards', async () => {
    const { tokens, clock } = await host();
    const decrypt = [{ scope: 'decrypt', key: 'ab'.repeat(32) as KeyId, name: 'vault' }] as const;
    accepted(tokens, await tokens.create({ name: 'unseal', may: decrypt, ttlMs: 30 * D }));
    const countsOn = (day: number) =>
      [decryptionTokenWarnings, tokenNotes].map(
        (rule) => rule(tokens.listAll(), clock.wallMs() + day * D).length,
      );
    expect([15, 17, 29, 31].map(countsOn)).toEqual([
      [0, 0],
      [1, 0],
      [1, 0],
      [0, 1],
    ]);
  });
});
