/** Tests the index of links between decision records, and the paginated search over it. */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import type { KeyValue, Signer } from '../../../src/base/ports.ts';
import { selfAgent } from '../../../src/ucxl/agents.ts';
import { type LinkQuery, type Links, LinkWalks } from '../../../src/ucxl/decisions/follow-links.ts';
import { type Link, LinkIndex } from '../../../src/ucxl/decisions/link-index.ts';
import { DECISION_TYPE, type LinkType } from '../../../src/ucxl/decisions/names.ts';
import { ContentStore } from '../../../src/ucxl/versions/store/content-store.ts';
import { rowKeys } from '../../../src/ucxl/versions/store/rows.ts';
import { VersionStore } from '../../../src/ucxl/versions/store/store.ts';
import { signVersion, type Version } from '../../../src/ucxl/versions/store/version.ts';
import { memoryKeyValue, testClock, testRandom, testSigner } from '../../support/world.ts';
import { CLUSTER } from '../versions/support.ts';

const at = (name: string): string => `ucxl://shared:decisions@lab:web/${name}`;
type LinkList = readonly (readonly [to: string, type: LinkType])[];

/** A version store with decision records, and its link index. */
class World {
  readonly contents = new Map<string, Uint8Array>();
  readonly #newest = new Map<string, Version>();
  #store: VersionStore;
  readonly #signer: Signer;
  readonly #kv: KeyValue;
  index: LinkIndex;
  /** The number of contents requested from other hosts. */
  asked = 0;
  /** The feed offsets at which reads started. */
  read: number[] = [];
  isOffline = false;

  private constructor(kv: KeyValue, store: VersionStore, signer: Signer) {
    this.#kv = kv;
    this.#store = store;
    this.#signer = signer;
    this.index = this.#open();
  }

  static async open(): Promise<World> {
    const kv = memoryKeyValue();
    return new World(kv, await World.#versions(kv, 'a'), await testSigner('ann'));
  }

  static async #versions(root: KeyValue, name: string, run = 0): Promise<VersionStore> {
    const kv = root.sub(`versions-${name}`);
    return VersionStore.open({
      kv,
      contents: await ContentStore.open(kv),
      clusterId: CLUSTER,
      random: testRandom(`${name}${run}`),
      nextTurn: async () => {},
      mayWrite: () => true,
      memberCount: () => 3,
    });
  }

  #open(): LinkIndex {
    const all = this.#store;
    const store = {
      incarnation: all.incarnation,
      offsetOf: all.offsetOf.bind(all),
      latest: all.latest.bind(all),
      scanAddresses: all.scanAddresses.bind(all),
      get total() {
        return all.total;
      },
      get end() {
        return all.end;
      },
      records: (from: number, end?: number) => {
        this.read.push(from);
        return all.records(from, end);
      },
    };
    return new LinkIndex({
      kv: this.#kv.sub('links'),
      store,
      nextTurn: async () => {},
      content: async ({ temporal }, where) => {
        if (where === 'here' && this.isOffline) return undefined;
        if (where === 'anywhere') this.asked++;
        return temporal.form === 'pin' ? this.contents.get(temporal.cid) : undefined;
      },
    });
  }

  /** Restarts the host, which begins a new incarnation of its feed. */
  async restart(): Promise<void> {
    this.#store = await World.#versions(this.#kv, 'a', 1);
    this.index = this.#open();
    this.read = [];
  }

  /** Corrupts the first version on disk. */
  damageFirst(): Promise<void> {
    return this.#kv.sub('versions-a').put(rowKeys.feed(0), new Uint8Array(80));
  }

  /** Replaces the version store with an empty one. */
  async loseVersions(): Promise<void> {
    this.#store = await World.#versions(this.#kv, 'b');
    this.#newest.clear();
    this.index = this.#open();
  }

  async write(decisions: readonly (readonly [name: string, links: LinkList | null])[]) {
    const versions = decisions.map(([name, links]) => {
      const words = { id: name, kind: 'architecture', status: 'accepted', reasons: [], refs: [] };
      const document = { ...words, links: links?.map(([to, type]) => ({ to, type })) };
      return this.#sign(at(name), links === null ? null : utf8Bytes(JSON.stringify(document)));
    });
    const admitted = await this.#store.add(versions);
    expect(admitted.every(({ state }) => state === 'added')).toBe(true);
  }

  async writeOther(name: string, text: string, type = 'text/plain'): Promise<void> {
    await this.#store.add([this.#sign(at(name), utf8Bytes(text), type)]);
  }

  #sign(address: string, content: Uint8Array | null, type = DECISION_TYPE): Version {
    const before = this.#newest.get(address);
    const pin = content === null ? null : contentPin(content);
    if (pin !== null && content !== null) this.contents.set(pin, content);
    const version = signVersion(this.#signer, CLUSTER, {
      at: address,
      seq: 1 + (before?.seq ?? 0),
      timeMs: 0,
      pin,
      type,
      parents: before === undefined ? [] : [before.id],
      size: content?.length ?? 0,
    });
    this.#newest.set(address, version);
    return version;
  }

  /** Creates a search without any paused state, as on a host that was not queried before. */
  walks(): LinkWalks {
    return new LinkWalks(this.index, testClock());
  }

  /** Returns the depth and the last path segment of each address found. */
  async find(name: string, query?: LinkQuery): Promise<string[]> {
    await this.index.update();
    const { found } = await this.walks().find(at(name), query);
    return found.map(({ address, depth }) => `${depth} ${address.split('/').at(-1)}`);
  }
}

describe('links between decisions', () => {
  it('can be followed in either direction and filtered by type, visiting each address once', async () => {
    const world = await World.open();
    await world.write([
      [
        'a',
        [
          [at('b'), 'depends-on'],
          [at('c'), 'supersedes'],
          [at('b'), 'derived-from'],
        ],
      ],
      ['b', [[at('d'), 'depends-on']]],
      [
        'c',
        [
          [at('d'), 'influenced-by'],
          [at('a'), 'depends-on'],
          [at('c'), 'depends-on'],
        ],
      ],
      ['d', [[at('a'), 'depends-on']]],
    ]);
    expect(await world.find('a')).toEqual(['1 b', '1 c']);
    expect(await world.find('a', { depth: 9 })).toEqual(['1 b', '1 c', '2 d']);
    expect(await world.find('a', { depth: 9, type: 'depends-on' })).toEqual(['1 b', '2 d']);
    expect(await world.find('a', { type: 'derived-from' })).toEqual(['1 b']);
    expect(await world.find('d', { back: true })).toEqual(['1 b', '1 c']);
    expect(await world.find('d', { back: true, depth: 9 })).toEqual(['1 b', '1 c', '2 a']);
    const { found } = await world.walks().find(at('d'), { back: true, type: 'depends-on' });
    expect(found).toEqual([
      {
        address: at('b'),
        depth: 1,
        type: 'depends-on',
        from: at('b'),
        to: at('d'),
        words: expect.objectContaining({ id: 'b', kind: 'architecture', status: 'accepted' }),
      },
    ]);
  });

  it('come from the latest version of each address', async () => {
    const world = await World.open();
    await world.write([['a', [[at('b'), 'depends-on']]]]);
    expect(await world.find('b', { back: true })).toEqual(['1 a']);
    await world.write([['a', [[at('c'), 'depends-on']]]]);
    expect(await world.find('b', { back: true })).toEqual([]);
    await world.restart();
    expect(await world.find('c', { back: true })).toEqual(['1 a']);
    expect(world.read, 'what was read before the restart').toEqual([]);
    await world.writeOther('a', 'no decision any more');
    expect(await world.find('c', { back: true })).toEqual([]);
    await world.write([['a', [[at('b'), 'depends-on']]]]);
    expect(await world.find('a')).toEqual(['1 b']);
    await world.write([['a', null]]);
    expect([await world.find('a'), await world.find('b', { back: true })]).toEqual([[], []]);
    await world.write([['a', [[at('b'), 'depends-on']]]]);
    await world.loseVersions();
    await world.write([['x', [[at('b'), 'depends-on']]]]);
    expect(await world.find('b', { back: true })).toEqual(['1 x']);
    expect(await world.find('a')).toEqual([]);
  });

  it('are updated without reading a long history', async () => {
    const world = await World.open();
    const links: LinkList = [[at('b'), 'depends-on']];
    await world.write([['deleted', links]]);
    expect(await world.find('b', { back: true })).toEqual(['1 deleted']);
    await world.write([['deleted', null], ...Array(300).fill(['a', links])]);
    world.read = [];
    expect(await world.find('b', { back: true })).toEqual(['1 a']);
    expect(world.read).toEqual([]);
  });

  it('of a superseded version are erased by a purge, even if that version is unknown', async () => {
    const world = await World.open();
    await world.write([['a', []]]);
    await world.write([['b', []]]);
    await world.index.update();
    await world.write([['a', null]]);
    await world.index.forget(async () => false);
    expect(await world.index.summary(at('a'))).toBeUndefined();
    expect(await world.index.summary(at('b'))).toBeDefined();
  });

  it('are still indexed after a corrupt version', async () => {
    const world = await World.open();
    await world.writeOther('x', 'text');
    await world.write([['a', [[at('b'), 'depends-on']]]]);
    await world.damageFirst();
    expect(await world.find('b', { back: true })).toEqual(['1 a']);
  });

  it('may select a version, and may use `self` for their author', async () => {
    const world = await World.open();
    const own = selfAgent((await testSigner('ann')).peerId);
    const old = 'ucxl://shared:decisions@lab:web/*~3/b#part';
    await world.write([
      [
        'a',
        [
          [old, 'supersedes'],
          ['ucxl://self:d@lab:web/c', 'depends-on'],
        ],
      ],
    ]);
    await world.index.update();
    const { found } = await world.walks().find(at('a'));
    expect(found.map(({ address, to }) => [address, to])).toEqual([
      [at('b'), 'ucxl://shared:decisions@lab:web/*~3/b'],
      [`ucxl://${own}:d@lab:web/c`, `ucxl://${own}:d@lab:web/c`],
    ]);
    expect(await world.find('b', { back: true })).toEqual(['1 a']);
  });

  it('are ignored in a document that is not a valid decision', async () => {
    const world = await World.open();
    await world.writeOther('a', '{"links": 1}', DECISION_TYPE);
    expect(await world.index.update()).toBe(false);
    expect(await world.find('a')).toEqual([]);
  });

  it('appear once their contents arrive, and the update reports missing contents until then', async () => {
    const world = await World.open();
    world.isOffline = true;
    const many = Array.from(
      { length: 200 },
      (_, i) => [`n${i}`, [[at('b'), 'depends-on']]] as const,
    );
    await world.write([...many]);
    const contents = new Map(world.contents);
    const [lost] = contents.keys();
    world.contents.clear();
    expect(await world.index.update()).toBe(true);
    // One query does not wait for all missing contents.
    expect(world.asked).toBe(64);
    for (const [pin, content] of contents) if (pin !== lost) world.contents.set(pin, content);
    expect(await world.index.update()).toBe(true);
    expect(await world.find('b', { back: true })).toHaveLength(199);
    for (const [pin, content] of contents) world.contents.set(pin, content);
    expect(await world.index.update()).toBe(false);
    expect(await world.find('b', { back: true })).toHaveLength(200);
  });
});

describe('10,000 decisions', () => {
  const name = (i: number): string => at(`n${(i + 10_000) % 10_000}`);
  const numberOf = (address: string): number => Number(address.split('/n').at(-1));
  const link = (address: string, from: string, to: string): Link => {
    return { address, from, to, type: 'depends-on' };
  };
  /** A ring in which each decision links to the next three. */
  const ring: Links = {
    summary: async () => undefined,
    async *linksFrom(from) {
      for (const k of [1, 2, 3]) {
        const to = name(numberOf(from) + k);
        yield link(to, from, to);
      }
    },
    async *linksTo(to) {
      for (const k of [1, 2, 3]) {
        const from = name(numberOf(to) - k);
        yield link(from, from, to);
      }
    },
  };

  it.each([false, true])(
    'are traversed page by page, each exactly once (back: %j)',
    async (back) => {
      const walks = new LinkWalks(ring, testClock());
      const seen = new Set<string>();
      let after: string | undefined;
      do {
        const query = { back, depth: 100_000, ...(after === undefined ? {} : { after }) };
        // Request the fifth page from another host, which must replay the search.
        const asked = seen.size === 4_000 ? new LinkWalks(ring, testClock()) : walks;
        const page = await asked.find(name(0), query);
        const before = seen.size;
        for (const { address } of page.found) seen.add(address);
        expect(seen.size - before).toBe(Math.min(1_000, 9_999 - before));
        after = page.next;
      } while (after !== undefined);
      expect(seen.size).toBe(9_999);
    },
  );

  it('a cursor is rejected if its address is no longer reachable', async () => {
    const found = new LinkWalks(ring, testClock()).find(name(0), { depth: 2, after: at('x') });
    await expect(found).rejects.toThrow('is no longer linked');
  });

  it('a query that reaches too many addresses fails', async () => {
    const endless: Links = {
      ...ring,
      async *linksFrom(from) {
        for (let i = 0; ; i++) yield link(at(`e${i}`), from, at(`e${i}`));
      },
    };
    const query = { after: at('e200000') };
    const found = new LinkWalks(endless, testClock()).find(name(0), query);
    await expect(found).rejects.toThrow('more than 100000 addresses');
  });
});
