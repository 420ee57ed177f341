/**
 * Fills a store or a cluster with synthetic signing results, since making this many by signing would
 * take hours. The rows match real ones in format, size and entropy.
 * @module
 */
import { randomFillSync } from 'node:crypto';
import { Libp2pRecord } from '@libp2p/record';
import type { ClusterId, KeyId, PeerId, RequestId, SessionId } from '../src/base/brands.ts';
import { sha256, sha512, toHex, utf8Bytes } from '../src/base/bytes.ts';
import { encode } from '../src/base/codec.ts';
import { createSigner } from '../src/base/envelope.ts';
import { LIMITS } from '../src/base/limits.ts';
import type { KeyValueOp, Signer } from '../src/base/ports.ts';
import { nearest } from '../src/dht/replica-set.ts';
import { datastoreKey, type Rules } from '../src/dht/rules.ts';
import { KAD_PREFIX } from '../src/dht/storage/validating-datastore.ts';
import { resultAddress, signResult } from '../src/mpc/protocols/sign/machine/result.ts';
import { requestIdOf } from '../src/mpc/request-id.ts';
import { dataDirPaths } from '../src/storage/datadir.ts';
import { loadIdentity } from '../src/storage/identity.ts';
import { openStore, type Store } from '../src/storage/store.ts';
import { seriesId } from '../src/ucxl/address.ts';
import { recordLocation } from '../src/ucxl/locations.ts';
import { NAMESPACES } from '../src/ucxl/namespaces.ts';
import { parseConcrete } from '../src/ucxl/parse.ts';
import { encodeCandidates, type RecordRules, requireKind } from '../src/ucxl/records.ts';
import { type Cluster, run, type TestNode } from '../test/support/cluster.ts';

const GROUP = 2_000;
const DAY_MS = 24 * 3_600_000;

export interface SeedOptions {
  readonly kinds: RecordRules;
  readonly rules: Rules;
  /** A signed result to use as the template. */
  readonly sample: Uint8Array;
  readonly authors: readonly PeerId[];
}

const idOf = (i: number): RequestId => i.toString(16).padStart(64, '0') as RequestId;

/** Returns the location and store key of synthetic result `i`. */
export function seededKey({ kinds, rules }: Pick<SeedOptions, 'kinds' | 'rules'>, i: number) {
  const address = parseConcrete(resultAddress('lab', idOf(i)));
  const location = recordLocation(kinds, requireKind(kinds, address), address);
  return { place: location, key: rules.key(location.namespace, location.suffix) };
}

/** Writes the results numbered `from` to `to`, dated one second apart and at least two days ago. */
export async function seedResults(
  { db, root }: Store,
  options: SeedOptions,
  from: number,
  to: number,
): Promise<void> {
  const { sample, authors } = options;
  const longAgo = Date.now() - 2 * DAY_MS - 1_000 * 1_000_000;
  for (let at = from; at < to; at += GROUP) {
    const rows: KeyValueOp[] = [];
    const journal: KeyValueOp[] = [];
    const signatureOps: KeyValueOp[] = [];
    for (let i = at; i < Math.min(to, at + GROUP); i++) {
      const { place: location, key } = seededKey(options, i);
      const body = new Uint8Array(sample);
      // Randomize everything after the author's key, because real hashes and signatures do not
      // compress.
      randomFillSync(body, 100);
      const author = authors[i % authors.length] as PeerId;
      const series = resultAddress('lab', idOf(i));
      const value = encodeCandidates(series, [{ author, body }]);
      const row = new Libp2pRecord(key, value, new Date(longAgo + 1_000 * i)).serialize();
      rows.push({ type: 'put', key: datastoreKey(KAD_PREFIX, key), value: row });
      if (i % authors.length === 0) {
        journal.push({ type: 'put', key: `${location.namespace}/${location.suffix}`, value });
      }
      const response = { v: 1, signature: body.slice(-64), sid: idOf(i), signers: authors };
      signatureOps.push({ type: 'put', key: idOf(i), value: encode(response) });
    }
    await Promise.all([
      db.batch(rows.map((op) => ({ ...op }) as KeyValueOp & { type: 'put' })),
      root.sub('records').batch(journal),
      root.sub('answers').batch(signatureOps),
    ]);
  }
}

/** Returns result `i` with a valid envelope. A store cannot tell that its signature is random. */
function signedResult(i: number, clusterId: ClusterId, author: Signer, other: PeerId) {
  const random = (label: string): Uint8Array => sha256(`${label} ${i}`);
  const keyId = toHex(sha256('key')) as KeyId;
  const request = { clusterId, keyId, purpose: 'releases', messageHash: random('message') };
  const requestId = requestIdOf(request);
  const made = {
    sid: toHex(random('session')) as SessionId,
    groupKey: sha256('group key'),
    signature: sha512(random('signature')),
    signers: [author.peerId, other],
  };
  const body = signResult({ v: 1, suite: 'ed25519', requestId, ...request, ...made }, author);
  const series = resultAddress('lab', requestId);
  const name = `${NAMESPACES.perAuthor}/${seriesId(series)}`;
  const value = encodeCandidates(series, [{ author: author.peerId, body }]);
  return { name, key: utf8Bytes(`/ucxl/${name}`), value };
}

/**
 * Restarts a cluster with `count` more results, which pass validation. Each is in the datastores of
 * its replica set and in the journal of its author.
 * @returns the key and the stored size of each.
 */
export async function fillCluster(cluster: Cluster, count: number) {
  const { clusterId } = await cluster.founder.get<{ clusterId: ClusterId }>('/v1/status');
  await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
  const hosts = await Promise.all(
    cluster.nodes.map(async ({ name, dataDir }) => {
      const paths = dataDirPaths(dataDir);
      const key = await loadIdentity(paths);
      if (key === undefined) throw new Error(`${name} has no identity`);
      return { signer: createSigner(key), store: await openStore(paths.db, 'existing') };
    }),
  );
  const members = hosts.map(({ signer }) => signer.peerId);
  const seeded: { readonly key: Uint8Array; readonly bytes: number }[] = [];
  const arrived = new Date(Date.now() - 2 * DAY_MS);
  for (let at = 0; at < count; at += GROUP) {
    const group = Array.from({ length: Math.min(GROUP, count - at) }, (_, n) => {
      const { signer } = hosts[(at + n) % hosts.length] as (typeof hosts)[number];
      const other = members[(at + n + 1) % members.length] as PeerId;
      const { name, key, value } = signedResult(at + n, clusterId, signer, other);
      const row = new Libp2pRecord(key, value, arrived).serialize();
      seeded.push({ key, bytes: row.length });
      return { name, key, value, row, signer, holders: nearest(key, members, LIMITS.replication) };
    });
    for (const { signer, store } of hosts) {
      const held = group.filter(({ holders }) => holders.includes(signer.peerId));
      const own = group.filter((result) => result.signer === signer);
      await store.db.batch(
        held.map(({ key, row }) => ({
          type: 'put',
          key: datastoreKey(KAD_PREFIX, key),
          value: row,
        })),
      );
      await store.root
        .sub('records')
        .batch(own.map(({ name, value }) => ({ type: 'put', key: name, value })));
    }
  }
  await Promise.all(hosts.map(({ store }) => store.close()));
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await cluster.meshed();
  return seeded;
}

/** The metric that counts the records that passes have covered. */
export const REPUBLISHED = /event="republished"/;

/** Returns the sum of a daemon's Prometheus samples whose lines match. */
export async function metricOf({ socketPath }: TestNode, pattern: RegExp): Promise<number> {
  const { stdout } = await run('curl', [
    '-s',
    '--unix-socket',
    socketPath,
    'http://localhost/metrics',
  ]);
  const samples = stdout.split('\n').filter((line) => !line.startsWith('#') && pattern.test(line));
  return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}
