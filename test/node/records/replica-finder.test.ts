/** Classifies the answers of members, including those that a healthy cluster never gives. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { contentPin } from '../../../src/base/codec.ts';
import type { FetchResult } from '../../../src/dht/blocks/client.ts';
import { encodeBlockList } from '../../../src/dht/blocks/list.ts';
import { nearest } from '../../../src/dht/replica-set.ts';
import { createRules } from '../../../src/dht/rules.ts';
import { ReplicaFinder, type ReplicaFinderDeps } from '../../../src/node/records/replica-finder.ts';
import type { RecordKind } from '../../../src/ucxl/kinds.ts';
import { NAMESPACES } from '../../../src/ucxl/namespaces.ts';
import { parseConcrete } from '../../../src/ucxl/parse.ts';
import { ada, ben, cyd, dov, eve } from '../../roster/support.ts';

const [A, B, C, D, E] = [ada.peerId, ben.peerId, cyd.peerId, dov.peerId, eve.peerId];
const MEMBERS = [A, B, C, D, E];

/** The larger first byte wins, and 0 is invalid. */
const rules = createRules(
  [NAMESPACES.newest, NAMESPACES.content].map((name) => ({
    name,
    maxBytes: 1_024,
    validate: (_: string, value: Uint8Array) => expect(value[0]).not.toBe(0),
    merge: (_: string, a: Uint8Array, b: Uint8Array) => (a[0]! > b[0]! ? a : b),
  })),
);
const kind = { cardinality: 'newest', matches: ({ role }) => role === 'head' } as RecordKind;

/** A asks. Members that are not in `values` have no replica. */
function find(
  address: string,
  replication: number,
  values: ReadonlyMap<PeerId, Uint8Array | 'silent'>,
  deps: Partial<ReplicaFinderDeps> = {},
) {
  const finder = new ReplicaFinder(
    { replication },
    {
      self: A,
      members: () => MEMBERS,
      connected: () => [B, C, D, E],
      rules,
      recordRules: { kinds: [kind], isKnown: () => true },
      isAnnouncement: () => false,
      store: { get: async () => undefined },
      requests: {
        async fetch(peer) {
          const value = values.get(peer);
          if (value === 'silent') throw new Error('timeout');
          return value === undefined ? { kind: 'none' } : { kind: 'value', value };
        },
      },
      versions: { find: () => Promise.reject(), content: async () => undefined },
      blocks: { has: () => false, describe: () => ({ list: undefined }) as never },
      sampleBlocks: () => Promise.reject(),
      ...deps,
    },
  );
  return finder.find(parseConcrete(address), new AbortController().signal);
}

it('tells missing, outdated, invalid and unanswered replicas apart', async () => {
  const values = new Map<PeerId, Uint8Array | 'silent'>([
    [B, Uint8Array.of(2)],
    [C, Uint8Array.of(1)],
    [D, Uint8Array.of(0)],
    [E, 'silent'],
  ]);
  expect((await find('ucxl://a:head@lab:d/x', 5, values)).parts).toMatchObject([
    { kind: 'record', missing: [A], actual: [B], outdated: [C], invalid: [D], unanswered: [E] },
  ]);
});

it('misses a replica only in the replica set, and does not ask offline members', async () => {
  const pin = contentPin(Uint8Array.of(1));
  const expected = nearest(rules.key(NAMESPACES.content, pin), MEMBERS, 2);
  const offline = [B, C, D].find((peer) => !expected.includes(peer));
  const connected = () => MEMBERS.filter((peer) => peer !== offline);
  const { parts } = await find(`ucxl://a:b@lab:d/*=${pin}`, 2, new Map(), { connected });
  expect(parts).toMatchObject([{ kind: 'content', expected, actual: [], unanswered: [offline] }]);
  expect(new Set(parts[0]?.missing)).toEqual(new Set(expected));
});

it('counts any holder of the blocks of a large file', async () => {
  const list = encodeBlockList({ size: 40_000, chunks: [contentPin(Uint8Array.of(1))] });
  const answers = new Map<PeerId, FetchResult>([
    [B, 'done'],
    [C, 'done'],
    [D, 'busy'],
  ]);
  const { parts } = await find(`ucxl://a:b@lab:d/*=${contentPin(list)}`, 2, new Map([[E, list]]), {
    sampleBlocks: async (peer) => answers.get(peer) ?? 'missing',
  });
  expect(parts).toMatchObject([
    { kind: 'block-list', actual: [E] },
    { kind: 'blocks', actual: [B, C], missing: [], unanswered: [D] },
  ]);
});
