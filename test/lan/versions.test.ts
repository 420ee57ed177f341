/** Versioned writes on five hosts in network namespaces, with and without partitions. */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { HistoryEntryView, PutResponse, ResolveResponse } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { Lan, lanMissing } from '../support/netns.ts';
import { steadyClock } from '../support/steady-clock.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: the tests of versions on a LAN: ${missing}`);

const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';
/** Added to every time bound, to allow for a loaded machine. */
const SLACK_MS = 25_000;

/** Reads are stale, because these tests follow each host's own copy. */
const queryOf = (address: string) => new URLSearchParams({ address, stale: 'true' });
const put = (node: TestNode, text: string, address = PAGE, more = {}): Promise<PutResponse> =>
  node.post('/v1/records/put', { address, bytes: text, encoding: 'utf8', ...more });
const read = async (node: TestNode, address = PAGE): Promise<string> => {
  const query = queryOf(address);
  const { bytes } = await node.get<{ bytes: string }>(`/v1/records/get?${query}`);
  return Buffer.from(bytes, 'hex').toString();
};
const find = (node: TestNode, address = PAGE): Promise<ResolveResponse> =>
  node.get(`/v1/records/resolve?${queryOf(address)}`);
const history = (node: TestNode, address = PAGE): Promise<HistoryEntryView[]> =>
  node.get(`/v1/records/history?${queryOf(address)}`);

describe.skipIf(missing !== undefined)('versioned addresses', () => {
  let lan: Lan;
  let cluster: Cluster;

  beforeAll(async () => {
    lan = new Lan(5);
    cluster = await Cluster.start(5, {}, (i) => lan.place(i));
  });
  afterAll(async () => {
    await cluster?.stop();
    lan?.remove();
  });
  afterEach(async () => {
    lan.heal();
    // A host refuses writes until it has reconnected to a quorum.
    await cluster.meshed();
  });

  it('every host reads 50 versions by number, offset, time and pin', async () => {
    const address = 'ucxl://shared:notes@lab:many/page';
    const at = (temporal: string): string => address.replace('/page', `/${temporal}/page`);
    const made: PutResponse[] = [];
    for (let n = 1; n <= 50; n++) {
      const writer = cluster.nodes[n % 5]!;
      const knows = async () => (await find(writer, address)).version === n - 1;
      if (n > 1) await until('the version before is there', knows);
      made.push(await put(writer, `text ${n}`, address));
    }
    expect(made.map(({ version }) => version)).toEqual(Array.from(made, (_, i) => i + 1));
    for (const node of cluster.nodes) {
      await until('the newest is there', async () => (await read(node, address)) === 'text 50');
      expect(await read(node, at('*~7'))).toBe('text 7');
      expect(await read(node, at('~~2'))).toBe('text 48');
      expect(await read(node, at(`*=${made[11]?.pin}`))).toBe('text 12');
      const { time } = (await history(node, address))[19]!;
      const instant = time.replaceAll(/[-:]/g, '');
      expect(await find(node, at(`*@${instant}`))).toMatchObject({ stale: false });
      await expect(find(node, at('*~51'))).rejects.toThrow('version *~51 not found');
    }
  });

  it('writes on both sides of a partition converge after healing, and none is lost', async () => {
    const [a, b, ...others] = cluster.nodes as [TestNode, TestNode, ...TestNode[]];
    await put(a, 'before');
    for (const node of cluster.nodes) {
      await until(
        `${node.name} has the first version`,
        async () => (await read(node)) === 'before',
      );
    }
    lan.split([0, 1]);
    await put(a, 'by two', PAGE, { ack: 'local' });
    await put(others[0]!, 'by three');
    await put(others[1]!, 'by three again');
    await until('the minority reads its own write', async () => (await read(b)) === 'by two');
    lan.heal();
    await until('all are connected', async () => {
      for (const node of cluster.nodes) {
        const peers = await node.get<{ connected: boolean }[]>('/v1/peers');
        if (peers.filter(({ connected }) => connected).length < 4) return false;
      }
      return true;
    });
    const connected = steadyClock.now();
    await until('all agree', async () => {
      for (const node of cluster.nodes) {
        const { version, siblings } = await find(node, `${PAGE}?siblings`);
        if (version !== 3 || siblings?.length !== 1) return false;
      }
      return true;
    });
    expect(steadyClock.now() - connected).toBeLessThan(5_000 + SLACK_MS);
    for (const node of cluster.nodes) expect(await read(node)).toBe('by three again');
    const merging = await put(b, 'both');
    expect(merging).toMatchObject({ version: 4, merged: [{ version: 2, author: a.peerId }] });
  });

  it('one of several conditional writes succeeds, and none without a majority', async () => {
    const address = 'ucxl://shared:notes@lab:jobs/nightly';
    const codes = async (nodes: readonly TestNode[], ifVersion: number): Promise<string[]> => {
      const writes = nodes.map(async (node, n) => {
        try {
          await put(node, `host ${n}`, address, { ifVersion });
          return 'done';
        } catch (thrown) {
          return (thrown as { code: string }).code;
        }
      });
      return (await Promise.all(writes)).sort();
    };
    for (let version = 0; version < 10; version++) {
      const one = ['CONFLICT', 'CONFLICT', 'CONFLICT', 'CONFLICT', 'done'];
      expect(await codes(cluster.nodes, version)).toEqual(one);
      await until('all have it', async () => {
        const found = await Promise.all(cluster.nodes.map((node) => find(node, address)));
        return found.every((meta) => meta.version === version + 1);
      });
    }
    lan.split([0, 1]);
    const [few, most] = [cluster.nodes.slice(0, 2), cluster.nodes.slice(2)];
    expect(await codes(few.slice(1), 10)).toEqual(['NO_QUORUM']);
    expect(await codes(most, 10)).toEqual(['CONFLICT', 'CONFLICT', 'done']);
  });

  it('a host that missed 500 writes catches up soon after it returns', async () => {
    const away = cluster.nodes[4]!;
    const [writer] = cluster.nodes as [TestNode];
    await away.kill('SIGTERM');
    const text = 'x'.repeat(1_000);
    const numbers = Array.from({ length: 500 }, (_, i) => i);
    while (numbers.length > 0) {
      const some = numbers.splice(0, 20);
      await Promise.all(
        some.map((n) => put(writer, `${n} ${text}`, `ucxl://self:notes@lab:missed/${n}`)),
      );
    }
    await away.start();
    await away.ready();
    const back = steadyClock.now();
    const agent = (await put(writer, 'last', 'ucxl://self:notes@lab:missed/last')).address;
    // Versions arrive in order. A remote read stores a local copy, so try a new address each time.
    let unread = 500;
    await until('the last ones are on its own disk', async () => {
      const address = agent.replace(/\/\*=[^/]+\/last$/, `/${--unread}`);
      return (await find(away, address)).source === 'local';
    });
    expect(steadyClock.now() - back).toBeLessThan(5_000 + SLACK_MS);
  });

  it('a removed address is not found, but its earlier versions remain', async () => {
    const [a, b] = cluster.nodes as [TestNode, TestNode];
    const address = 'ucxl://shared:notes@lab:old/page';
    await put(a, 'once', address);
    await until('the other host has it', () => read(b, address));
    await b.json(['rm', address]);
    await until('the deletion has arrived', async () => (await history(a, address)).length === 2);
    await expect(read(a, address)).rejects.toThrow('was deleted');
    expect(await read(a, address.replace('/page', '/*~1/page'))).toBe('once');
  });
});
