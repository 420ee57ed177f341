/** The shared client suite: behaviour that must hold on every backend, platform and network. */
import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import type { Connector, WatchEvent } from '../../src/client/types.ts';
import { opensslAccepts } from '../support/ed25519.ts';

export interface Subject {
  readonly bzzz: Connector;
  /** A key that signs with the suite ed25519. */
  readonly key: string;
  /** Included in all addresses, to keep subjects apart. */
  readonly task: string;
  readonly end: () => Promise<void>;
}

const fromHex = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'hex'));

/** Collects versions up to the last one, then ends the stream. */
async function received(
  bzzz: Connector,
  pattern: string,
  last: number,
): Promise<readonly WatchEvent[]> {
  const seen: WatchEvent[] = [];
  for await (const event of bzzz.watch(pattern, { after: '0.0' })) {
    seen.push(event);
    if ('version' in event && event.version === last) break;
  }
  return seen;
}

export function clientSuite(name: string, begin: () => Promise<Subject>): void {
  describe(`the client, ${name}`, () => {
    let subject: Subject;
    beforeAll(async () => {
      subject = await begin();
    });
    afterAll(async () => {
      await subject?.bzzz.close();
      await subject?.end();
    });
    const at = (path: string): string => `ucxl://shared:test@lab:${subject.task}/${path}`;

    it('gets signatures that verify', async () => {
      const { bzzz, key } = subject;
      const messages = Array.from({ length: 20 }, (_, i) => `message ${i}`);
      const signed = await Promise.all(messages.map((message) => bzzz.sign(key, message)));
      for (const [i, { publicKey, signature }] of signed.entries()) {
        const message = new TextEncoder().encode(messages[i]);
        expect(opensslAccepts(fromHex(publicKey), message, fromHex(signature))).toBe(true);
      }
      expect((await bzzz.sign(key, 'message 0')).signature).toBe(signed[0]?.signature);
    });

    it('writes, reads and removes', async () => {
      const { bzzz } = subject;
      const page = at('page.md');
      expect(await bzzz.put(page, 'one')).toMatchObject({ version: 1, queued: false });
      expect(await bzzz.put(page, 'two', { ifVersion: 1 })).toMatchObject({ version: 2 });
      const found = await bzzz.get(page);
      expect([found.text(), found.version, found.queued]).toEqual(['two', 2, false]);
      expect(await bzzz.rm(page)).toMatchObject({ version: 3, pin: null });
      await expect(bzzz.get(page)).rejects.toMatchObject({ code: 'GONE' });
      await expect(bzzz.get(at('nothing'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
    });

    it('streams content in both directions', async () => {
      const { bzzz } = subject;
      const text = randomBytes(1_000).toString('hex');
      expect(await bzzz.upload(at('film'), new Blob([text]))).toMatchObject({ version: 1 });
      const { chunks, ...found } = await bzzz.download(at('film'));
      expect(found).toMatchObject({ version: 1, size: text.length });
      expect((await buffer(chunks)).toString()).toBe(text);
    });

    it('rejects a write that would go to a different address, and does not queue it', async () => {
      const { bzzz } = subject;
      await bzzz.put(at('team'), 'kept');
      const refused = { code: 'INVALID_ADDRESS' };
      for (const address of [at('team#1.md'), at('team#')]) {
        await expect(bzzz.put(address, 'x')).rejects.toMatchObject(refused);
        await expect(bzzz.put(address, 'x', { optimistic: true })).rejects.toMatchObject(refused);
        await expect(bzzz.rm(address)).rejects.toMatchObject(refused);
      }
      expect((await bzzz.get(at('team'))).text()).toBe('kept');
    });

    it('applies two writes with the same idempotency key once', async () => {
      const { bzzz } = subject;
      const write = { request: randomBytes(16).toString('hex') };
      expect(await bzzz.put(at('once'), 'x', write)).toMatchObject({ version: 1 });
      expect(await bzzz.put(at('once'), 'x', write)).toMatchObject({ version: 1 });
      expect(await bzzz.put(at('once'), 'y')).toMatchObject({ version: 2 });
    });

    it('rejects a conditional write if the version has changed', async () => {
      const { bzzz } = subject;
      await bzzz.put(at('plan'), 'theirs');
      const mine = bzzz.put(at('plan'), 'mine', { ifVersion: 0 });
      await expect(mine).rejects.toBeInstanceOf(BzzzError);
      await expect(mine).rejects.toMatchObject({ code: 'CONFLICT' });
      expect((await bzzz.get(at('plan'))).text()).toBe('theirs');
    });

    it('delivers optimistic writes in order, and notifies watchers of each once', async () => {
      const { bzzz } = subject;
      const subscription = received(bzzz, at('log/**'), 20);
      for (let i = 1; i <= 20; i++) {
        await bzzz.put(at('log/a'), `line ${i}`, { optimistic: true });
      }
      expect((await bzzz.get(at('log/a'))).text()).toBe('line 20');
      expect(await bzzz.settled()).toBe(true);
      const versions = (await subscription).flatMap((one) =>
        'version' in one ? [one.version] : [],
      );
      expect(versions).toEqual(Array.from({ length: 20 }, (_, i) => i + 1));
      expect((await bzzz.get(at('log/a'))).text()).toBe('line 20');
    });

    it('rolls back an optimistic write that is rejected', async () => {
      const { bzzz } = subject;
      await bzzz.put(at('form'), 'agreed');
      const watch = bzzz.watch(at('form'), { after: '0.0' });
      await watch.next();
      await bzzz.put(at('form'), 'mine', { optimistic: true, ifVersion: 0 });
      const events = [await watch.next(), await watch.next()].map(({ value }) => value);
      expect(events).toMatchObject([
        { kind: 'queued', address: at('form') },
        { kind: 'rollback', error: { code: 'CONFLICT' } },
      ]);
      await watch.return();
      expect((await bzzz.get(at('form'))).text()).toBe('agreed');
      const [dead] = await bzzz.pending();
      expect(dead?.refused).toMatchObject({ code: 'CONFLICT' });
      await bzzz.drop(dead?.id ?? '');
    });

    it('reports its health and metrics', async () => {
      const { bzzz } = subject;
      expect(bzzz.health()).toMatchObject({
        component: 'connector',
        error_count: expect.any(Number),
      });
      const { mock_requests: mock, real_requests: real } = bzzz.metrics();
      expect(mock + real).toBeGreaterThan(20);
    });
  });
}
