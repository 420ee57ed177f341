/** Plain paths, expiry, `update`, `list`, `watch` and `lock`, on faulty hosts in front of the mock. */
import { describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import type { Host, HostRequest } from '../../src/client/host.ts';
import { VersionDeduplicator } from '../../src/client/seen-versions.ts';
import type { Change, WatchEvent } from '../../src/client/types.ts';
import { type ClientFixture, clientFixture } from './support.ts';

const ROOT = 'ucxl://shared:files@bzzz:root';
const increment: Change = (current) => String(Number(current?.text() ?? 0) + 1);
const isPut = ({ path }: HostRequest): boolean => path.startsWith('/v1/records/put');
const dropped = () => new BzzzError('GONE', 'dropped', { details: { dropped: true, newest: 9 } });
const failureOf = (work: Promise<unknown>): Promise<unknown> => work.catch((error) => error);

/** Makes the next puts fail, on whichever host they arrive. `lost` applies the write first. */
function failPuts({ hosts }: ClientFixture, ...faults: (BzzzError | 'lost')[]): void {
  for (const host of hosts) {
    const send = host.send.bind(host);
    host.send = async (request) => {
      const fault = isPut(request) ? faults.shift() : undefined;
      if (fault === undefined) return send(request);
      if (fault !== 'lost') throw fault;
      await send(request);
      throw new BzzzError('NO_QUORUM', 'the response was lost');
    };
  }
}

/** Replaces the results of a route. */
function rewrite(daemon: Host, route: string, change: (result: never, url: URL) => unknown): void {
  const send = daemon.send.bind(daemon);
  daemon.send = async (request) => {
    const response = await send(request);
    const url = new URL(request.path, 'http://mock');
    if (url.pathname !== route) return response;
    const result = JSON.parse(Buffer.concat(await Array.fromAsync(response.chunks)).toString());
    const body = Buffer.from(JSON.stringify(await change(result as never, url)));
    return { ...response, chunks: ReadableStream.from([body]) };
  };
}

/** Collects a watch's events in the background, as texts. */
function collect(events: AsyncIterable<WatchEvent>): string[] {
  const seen: string[] = [];
  void (async () => {
    for await (const event of events) {
      if (!('version' in event)) continue;
      const { kind, path, version, value, expired, lagged } = event;
      const flags = [expired && 'expired', lagged && 'lagged'];
      seen.push(
        [kind, path, version, value?.text().slice(0, 5), ...flags].filter(Boolean).join(' '),
      );
    }
  })();
  return seen;
}

it('takes plain paths, and returns them', async () => {
  const { bzzz, during } = clientFixture(1);
  await during(bzzz.put('./Büro/a#1', 'one'));
  const found = await during(bzzz.get('Büro/a#1'));
  expect(found).toMatchObject({
    path: 'Büro/a#1',
    address: expect.stringContaining(`${ROOT}/xu--`),
  });
  expect((await during(bzzz.download('Büro/a#1'))).size).toBe(3);
  await during(bzzz.rm('Büro/a#1'));
  expect(await during(bzzz.purge('Büro/a#1'))).toMatchObject({ versions: 1 });
  await expect(bzzz.put('../a', '')).rejects.toMatchObject({ code: 'INVALID_ADDRESS' });
  await expect(bzzz.list('*.md')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});

describe('put', () => {
  it('writes a value that expires unless it is renewed', async () => {
    const { bzzz, during, advance } = clientFixture(1);
    const seen = collect(bzzz.watch('beat', { after: '0.0', values: true }));
    await during(bzzz.put('beat', 'one', { ttl: '2s' }));
    await advance(1_500);
    await during(bzzz.put('beat', 'two', { ttl: 2_000 }));
    await advance(1_500);
    expect((await during(bzzz.get('beat'))).text()).toBe('two');
    await advance(600);
    expect(seen).toEqual(['put beat 1 one', 'put beat 2 two', 'rm beat 3 expired']);
    for (const ttl of ['soon', '10ms'])
      await expect(during(bzzz.put('beat', '', { ttl }))).rejects.toMatchObject({
        code: 'BAD_REQUEST',
      });
    await bzzz.close();
  });

  it.each([{ ttl: '5s' }, { keep: 3 }])('never queues a write with %o', async (options) => {
    const { bzzz, hosts, during } = clientFixture(1, { backend: 'hybrid' });
    hosts[0]!.mode = 'down';
    expect(await during(failureOf(bzzz.put('a', '', options)))).toMatchObject({
      code: 'DAEMON_UNREACHABLE',
    });
    expect(await failureOf(bzzz.put('a', '', { ...options, optimistic: true }))).toMatchObject({
      code: 'BAD_REQUEST',
    });
    expect(await bzzz.pending()).toEqual([]);
    await bzzz.close();
  });

  it('reports a dropped successor as CONFLICT, unless an earlier attempt may have written it', async () => {
    const fixture = clientFixture(2);
    const put = (options = {}) =>
      fixture.during(failureOf(fixture.bzzz.put('a', '', { ifVersion: 0, ...options })));
    failPuts(fixture, dropped(), dropped(), 'lost', dropped());
    expect(await put()).toMatchObject({ code: 'CONFLICT', details: { newest: 9 } });
    expect(await put({ request: '0'.repeat(32) })).toMatchObject({ code: 'GONE' });
    expect(await put()).toMatchObject({ code: 'GONE', details: { request: expect.any(String) } });
  });
});

describe('update', () => {
  it('counts every concurrent increment, also after a deletion', async () => {
    const { bzzz, during } = clientFixture(3);
    await during(bzzz.put('n', '100').then(() => bzzz.rm('n')));
    const all = Array.from({ length: 20 }, () => bzzz.update('n', increment, { keep: 2 }));
    const counts = (await during(Promise.all(all))).map((one) => Number(one.text()));
    expect(counts.sort((a, b) => a - b)).toEqual(all.map((_, i) => i + 1));
    expect(await during(bzzz.compact('n', { keep: 5 }))).toMatchObject({ version: 22, first: 21 });
  });

  it('applies a change once if every host loses its response', async () => {
    const fixture = clientFixture(3);
    failPuts(fixture, dropped(), 'lost', 'lost', 'lost', 'lost');
    expect((await fixture.during(fixture.bzzz.update('n', increment))).text()).toBe('1');
    expect(await fixture.during(fixture.bzzz.get('n'))).toMatchObject({ version: 1 });
  });

  it.each([
    ['the time is up', Array<'lost'>(99).fill('lost'), 'NO_QUORUM'],
    ['its version was dropped', ['lost', dropped()], 'GONE'],
    ['the retry is refused', ['lost', new BzzzError('UNAUTHORISED', 'no')], 'UNAUTHORISED'],
  ] as const)('reports an unknown outcome if %s', async (_, faults, code) => {
    const fixture = clientFixture(1);
    const { bzzz, during } = fixture;
    failPuts(fixture, ...faults);
    const error = await during(failureOf(bzzz.update('n', increment, { timeoutMs: 2_000 })));
    expect(error).toMatchObject({ code, details: { request: expect.any(String) } });
    expect((await during(bzzz.get('n'))).text()).toBe('1');
  });

  it('changes nothing after an error of the function, or if the content is missing', async () => {
    const { bzzz, hosts, during } = clientFixture(1);
    const own = new Error('cancelled');
    expect(await during(failureOf(bzzz.update('n', () => Promise.reject(own))))).toBe(own);
    const lost = new BzzzError('GONE', 'lost', { details: { version: 3, lost: true } });
    hosts[0]!.injectError = () => lost;
    expect(await during(failureOf(bzzz.update('n', increment)))).toMatchObject({ code: 'GONE' });
    expect(hosts[0]!.requests.join()).not.toContain('put');
  });
});

describe('list and watch', () => {
  const LARGE = 'large'.repeat(10_000);

  it("reads all pages and large values, and continues from the first page's cursor", async () => {
    const { bzzz, daemon, hosts, during, advance } = clientFixture(2);
    for (const path of ['d/a', 'd/b', 'd/c', 'other']) await during(bzzz.put(path, 'one'));
    await during(bzzz.put('d/large', LARGE));
    // Each page has one file. After the first, a listed and an unlisted file change.
    rewrite(daemon, '/v1/records/discover', async (page: { found: { address: string }[] }, url) => {
      const after = url.searchParams.get('after') ?? '';
      if (after === '') for (const path of ['d/a', 'd/b']) await bzzz.put(path, 'two');
      const [first, second] = page.found.filter(({ address }) => address > after);
      return { ...page, found: [first], next: second ? first?.address : null };
    });
    const listing = await during(bzzz.list('d'));
    expect(listing.files.map((file) => [file.path, file.text()])).toEqual([
      ['d/a', 'one'],
      ['d/b', 'two'],
      ['d/c', 'one'],
      ['d/large', LARGE],
    ]);
    const seen = collect(bzzz.watch('d', { after: listing }));
    await advance(100);
    expect(seen).toEqual(['put d/a 2 two']);

    const serving = hosts.find(({ requests }) => requests.includes('GET /v1/records/watch'))!;
    serving.mode = 'down';
    await during(bzzz.rm('d/c').then(() => bzzz.put('d/large', `2${LARGE}`)));
    await advance(1_000);
    expect(seen).toEqual(['put d/a 2 two', 'rm d/c 2', 'put d/large 2 2larg']);
    await bzzz.close();
  });

  it('resumes on another host from the latest cursor, and not from the initial state', async () => {
    const { bzzz, hosts, during, advance } = clientFixture(2);
    const cursors: unknown[] = [];
    for (const host of hosts)
      host.injectError = ({ headers }) => void cursors.push(headers?.['last-event-id']);
    await during(bzzz.put('a', 'one'));
    collect(bzzz.watch('a', { after: '0.0' }));
    await advance(100);
    hosts.find(({ requests }) => requests.includes('GET /v1/records/watch'))!.mode = 'down';
    await during(bzzz.rm('a'));
    await advance(1_000);
    expect(cursors.filter(Boolean)).toEqual(['0.0', 'mock.1']);
    await bzzz.close();
  });

  it('reports versions that were dropped before the watch, or before their content was read', async () => {
    const { bzzz, daemon, during, advance } = clientFixture(1);
    const listing = await during(bzzz.list('d'));
    for (const text of ['one', 'two']) await during(bzzz.put('d/a', text, { keep: 1 }));
    await during(bzzz.put('d/large', LARGE, { keep: 1 }));
    const send = daemon.send.bind(daemon);
    daemon.send = async (request) => {
      if (request.path.includes('*%3D')) await bzzz.put('d/large', 'small');
      return send(request);
    };
    const seen = collect(bzzz.watch('d', { after: listing }));
    await advance(100);
    expect(seen).toEqual(['put d/a 2 two lagged', 'put d/large 2 small lagged']);
    await bzzz.close();
  });

  it('omits what a listing of any size had, and knows better than a host whether it lagged', () => {
    const at = (address: string, version: number) =>
      ({ address, version, pin: `${version}`, kind: 'put', lagged: true }) as const;
    const listed = Array.from({ length: 12_000 }, (_, i) => at(`a${i}`, 5));
    const seen = new VersionDeduplicator(listed);
    expect(listed.filter((one) => seen.accept(one))).toEqual([]);
    expect(seen.accept(at('a11999', 4))).toBeUndefined();
    expect(seen.accept(at('a11999', 6))).not.toHaveProperty('lagged');
    const { lagged: _, ...unmarked } = at('a11999', 8);
    expect(seen.accept(unmarked)).toHaveProperty('lagged');
  });
});

describe('lock', () => {
  it('has one owner at a time, with rising tokens', async () => {
    const { bzzz, during, advance } = clientFixture(3);
    const first = await during(bzzz.lock('locks/a', { ttl: '3s' }));
    expect(await during(failureOf(bzzz.lock('locks/a', { wait: 0 })))).toMatchObject({
      code: 'CONFLICT',
    });
    const waiting = bzzz.lock('locks/a');
    await advance(15_000);
    expect(await Promise.race([waiting, first.signal.aborted])).toBe(false);
    await during(first.release());
    expect((await during(waiting, 100)).token).toBeGreaterThan(first.token);
    await bzzz.close();
  });

  it('survives two hung hosts, and aborts before the next owner starts if all hang', async () => {
    const { bzzz, hosts, daemon, during, advance } = clientFixture(3);
    const other = clientFixture(1, {}, undefined, daemon);
    const { signal } = await during(bzzz.lock('a', { ttl: '3s' }));
    let hung = 0;
    for (const host of hosts) {
      const send = host.send.bind(host);
      host.send = (request) => {
        if (host.mode === 'up' && hung++ < 2) host.mode = 'unresponsive';
        return send(request);
      };
    }
    await advance(10_000);
    expect(signal.aborted).toBe(false);
    for (const host of hosts) host.mode = 'unresponsive';
    const next = other.bzzz.lock('a').then(() => signal.aborted);
    expect(await during(next, 3_100)).toBe(true);
    await Promise.all([bzzz.close(), other.bzzz.close()]);
  });

  it('renews a lock while many other calls wait for it', async () => {
    const { bzzz, during, advance } = clientFixture(1);
    const { signal } = await during(bzzz.lock('a', { ttl: '1s' }));
    const waiting = Array.from({ length: 100 }, () => failureOf(bzzz.lock('a')));
    await advance(3_000);
    expect(signal.aborted).toBe(false);
    await bzzz.close();
    await during(Promise.all(waiting));
  });
});
