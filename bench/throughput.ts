/**
 * Compares the CPU time per item, the rate and the median latency under load with those of another
 * checkout, and of Vault and etcd if they are on the PATH. bench/README.md describes the method.
 * Unless a row says otherwise, it signs with one 2-of-3 Ed25519 key through the transit API, with 64
 * requests in flight.
 *
 *     transit     The base case
 *     batch       4 requests in flight, each with 32 items in `batch_input`
 *     single      One request at a time
 *     paths       `POST /v1/sign`, with a new derivation path for every item
 *     taproot     A `secp256k1-tr` key
 *     ecdsa       An `ecdsa-p256` key
 *     keys        100 keys in turn
 *     library     The library with a login and a guarded key, 128 calls in flight
 *     put         Quorum puts of 256 bytes through the library, 128 calls in flight
 *     five        A 3-of-5 key on five hosts
 *     distant-64  A round-trip time of 50 ms between hosts. It needs root and python3.
 *     distant-8   The same with 8 requests in flight
 *
 * It takes about 15 minutes, and exits with 1 if a request fails or a signature is invalid. Options:
 *
 *     --only A,B       rows to measure (all)
 *     --percent N      scales the warm-up and the turns; a short warm-up inflates CPU times (100)
 *     --rounds N       turns of each contestant in a row (4)
 *     --keys N         keys in the row `keys` (100)
 *     --old DIR        built checkout to compare with (the previous release, from git)
 *     --checkout DIR   built checkout whose daemons and library are measured (this one)
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdtempDisposableSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { root } from '../scripts/root.ts';
import { isBundled, openOldRelease } from '../test/support/old-release.ts';
import { lacks } from '../test/support/programs.ts';
import { startDelayLine } from './delay-line.ts';
import { ETCD_DEFAULTS, EtcdCluster } from './etcd.ts';
import { bodyOf } from './http.ts';
import { someOf, wholeNumberReader } from './options.ts';
import { report, round } from './stats.ts';
import {
  createKey,
  logIn,
  type Site,
  startPlain,
  startWithToken,
  VALUE_BYTES,
} from './throughput/clusters.ts';
import { type Contestant, contest, type Request } from './throughput/contest.ts';
import { pathSigner, roundRobin, type Suite, transitSigner } from './throughput/requests.ts';
import { startVault } from './vault.ts';

interface Load {
  readonly inFlight: number;
  /** The number of items before the measurement. */
  readonly warmUp: number;
  /** The most items that are measured. */
  readonly maxItems?: number;
}

const ROWS = {
  transit: { inFlight: 64, warmUp: 8_000 },
  batch: { inFlight: 4, warmUp: 4_000 },
  single: { inFlight: 1, warmUp: 1_500 },
  paths: { inFlight: 64, warmUp: 2_000 },
  taproot: { inFlight: 64, warmUp: 2_000 },
  ecdsa: { inFlight: 64, warmUp: 400 },
  keys: { inFlight: 64, warmUp: 2_000 },
  library: { inFlight: 128, warmUp: 6_000 },
  // A host of release 0.7 accepts 10,000 writes, and then only 200 per second.
  put: { inFlight: 128, warmUp: 5_000, maxItems: 14_000 },
  five: { inFlight: 64, warmUp: 3_000 },
  'distant-64': { inFlight: 64, warmUp: 3_000 },
  'distant-8': { inFlight: 8, warmUp: 600 },
} as const satisfies Record<string, Load>;
type Row = keyof typeof ROWS;

const TURN_MS = 2_500;
/** Covers the delays with which results and session events are published and stored. */
const SETTLE_MS = 4_000;
const BATCH_ITEMS = 32;
const ROUND_TRIP_MS = 50;

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    percent: { type: 'string', default: '100' },
    rounds: { type: 'string', default: '4' },
    keys: { type: 'string', default: '100' },
    old: { type: 'string' },
    checkout: { type: 'string', default: root },
  },
});
const wholeNumber = wholeNumberReader(values);
const rows = someOf('only', values.only, Object.keys(ROWS) as Row[]);
const scale = wholeNumber('percent', 1) / 100;
const [rounds, keyCount] = [wholeNumber('rounds', 2), wholeNumber('keys', 1)];
const checkouts = {
  bzzz: resolve(values.checkout),
  old: resolve(values.old ?? join(openOldRelease().program, '../..')),
};
for (const checkout of Object.values(checkouts)) {
  // The daemons would run the sources, which are slower, and the library would be outdated.
  if (!isBundled(checkout)) throw new Error(`run "npm run build" in ${checkout} first`);
}

const wants = (...some: readonly Row[]): boolean => some.some((row) => rows.includes(row));

/** One checkout's cluster. */
interface Side {
  readonly name: string;
  readonly checkout: string;
  readonly site: Site;
}

/** Starts a system to compare with, unless it is not installed. */
type Reference = (cleanup: AsyncDisposableStack) => Promise<Contestant | undefined>;

const vault =
  (suite: Suite, batchItems?: number): Reference =>
  async (cleanup) => {
    if (lacks('vault')) return undefined;
    const home = cleanup.use(mkdtempDisposableSync(join(tmpdir(), 'vault-bench-')));
    const server = cleanup.adopt(await startVault(home.path), ({ stop }) => stop());
    await bodyOf(server.api, '/v1/transit/keys/signer', { type: suite });
    const request = await transitSigner(server.api, 'signer', suite, batchItems);
    return { name: 'vault', processes: [server], request };
  };

const etcd: Reference = async (cleanup) => {
  if (lacks('etcd')) return undefined;
  const cluster = cleanup.adopt(new EtcdCluster(ETCD_DEFAULTS), (one) => one.stop());
  await cluster.start();
  const leader = await cluster.settled();
  const request: Request = async () => {
    await leader.set(randomUUID(), randomBytes(VALUE_BYTES).toString('base64'));
    // The status of the response is the whole result.
    return [() => {}];
  };
  return { name: 'etcd', processes: cluster.nodes, request };
};

async function measure<S extends Side>(
  row: Row,
  sides: readonly S[],
  prepare: (side: S) => Request | Promise<Request>,
  reference?: Reference,
): Promise<void> {
  if (!wants(row)) return;
  await using cleanup = new AsyncDisposableStack();
  const contestants: Contestant[] = await Promise.all(
    sides.map(async (side) => ({
      name: side.name,
      processes: side.site.cluster.nodes,
      request: await prepare(side),
    })),
  );
  const other = await reference?.(cleanup);
  if (other) contestants.push(other);
  const { inFlight, warmUp, maxItems = Infinity }: Load = ROWS[row];
  const { figures, isSound } = await contest(contestants, {
    inFlight,
    rounds,
    warmUpItems: scale * warmUp,
    turnMs: scale * TURN_MS,
    turnItems: maxItems / rounds,
    settleMs: SETTLE_MS,
  });
  report('throughput', { row, in_flight: inFlight, ...figures, load: round(loadavg()[0]!, 1) });
  if (!isSound) process.exitCode = 1;
}

async function startSides(
  cleanup: AsyncDisposableStack,
  start: (checkout: string) => Promise<Site>,
): Promise<Side[]> {
  const sides: Side[] = [];
  for (const [name, checkout] of Object.entries(checkouts))
    sides.push({ name, checkout, site: cleanup.use(await start(checkout)) });
  return sides;
}

/** Signs with a new key through the transit API. */
const transit =
  (suite: Suite, batchItems?: number) =>
  async ({ site }: Side): Promise<Request> =>
    transitSigner(site.api, await createKey(site, suite), suite, batchItems);

const ed25519 = transit('ed25519');

if (wants('transit', 'batch', 'single', 'paths', 'taproot', 'ecdsa', 'keys')) {
  await using cleanup = new AsyncDisposableStack();
  const sides = await startSides(cleanup, (checkout) => startWithToken(checkout, 3));
  await measure('transit', sides, ed25519, vault('ed25519'));
  await measure('batch', sides, transit('ed25519', BATCH_ITEMS), vault('ed25519', BATCH_ITEMS));
  await measure('single', sides, ed25519, vault('ed25519'));
  await measure('paths', sides, async ({ site }) =>
    pathSigner(site.api, await createKey(site, 'ed25519')),
  );
  await measure('taproot', sides, transit('secp256k1-tr'));
  await measure('ecdsa', sides, transit('ecdsa-p256'), vault('ecdsa-p256'));
  // Last, because keys cost CPU time even while they are idle.
  await measure('keys', sides, async (side) => {
    const signers: Request[] = [];
    while (signers.length < keyCount) signers.push(await ed25519(side));
    return roundRobin(signers);
  });
}

if (wants('library', 'put')) {
  await using cleanup = new AsyncDisposableStack();
  const sides = [];
  for (const side of await startSides(cleanup, startPlain))
    sides.push({ ...side, application: cleanup.use(await logIn(side.checkout, side.site)) });
  await measure('library', sides, ({ application }) => application.sign, vault('ed25519'));
  await measure('put', sides, ({ application }) => application.put, etcd);
}

if (wants('five')) {
  await using cleanup = new AsyncDisposableStack();
  const sides = await startSides(cleanup, (checkout) => startWithToken(checkout, 5));
  await measure('five', sides, ed25519);
}

if (wants('distant-64', 'distant-8')) {
  await using cleanup = new AsyncDisposableStack();
  const { launch } = cleanup.use(await startDelayLine(ROUND_TRIP_MS));
  const sides = await startSides(cleanup, (checkout) => startPlain(checkout, launch));
  await measure('distant-64', sides, ed25519);
  await measure('distant-8', sides, ed25519);
}
process.exit();
