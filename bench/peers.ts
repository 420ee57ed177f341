/**
 * Compares three freshly started daemons with three etcd members and one Vault dev server. Nothing
 * is warmed up. All sides get JSON requests over HTTP and take turns, and every result is checked.
 *
 * - Vault Transit: `sign-ed25519`, `sign-p256` and `decrypt`, with 2-of-3 keys.
 * - etcd: `put-256`, `put-64k` and `put-16` (16 in flight) wait for a majority, and `get` is a
 *   linearizable read on another host.
 *
 * Each ratio is the median over the rounds of bzzz's time divided by the reference's, so lower is
 * better. CPU time is per request, summed over all processes, and includes their idle work. A
 * reference that is not on the PATH is skipped.
 *
 * Options: `--old CHECKOUT` adds a built checkout of another release to the same run, `--only
 * etcd|vault`, `--rounds N` (10), `--settle SECONDS` after each start (12), and `--profile DIR`,
 * which saves a CPU profile of each daemon of this version.
 */
import assert from 'node:assert/strict';
import { createPublicKey, randomBytes, verify } from 'node:crypto';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { bzzzPath } from '../test/support/cluster.ts';
import { lacks } from '../test/support/programs.ts';
import { cpuMs } from './cpu.ts';
import { ETCD_DEFAULTS, EtcdCluster } from './etcd.ts';
import { bodyOf, type ServerAddress } from './http.ts';
import { HttpCluster } from './http-cluster.ts';
import { interleave } from './interleave.ts';
import { medianOf, quantiles, report, round, timed } from './stats.ts';
import { startVault } from './vault.ts';

const { values } = parseArgs({
  options: {
    old: { type: 'string' },
    only: { type: 'string' },
    rounds: { type: 'string', default: '10' },
    settle: { type: 'string', default: '12' },
    profile: { type: 'string' },
  },
});
const [rounds, settleMs] = [Number(values.rounds), 1_000 * Number(values.settle)];
if (!Number.isSafeInteger(rounds) || rounds < 1)
  throw new Error('--rounds takes a positive number');
if (!(settleMs >= 0)) throw new Error('--settle takes a number of seconds');
if (![undefined, 'etcd', 'vault'].includes(values.only))
  throw new Error('--only takes etcd or vault');

const CALLS_PER_TURN = 5;
const IN_FLIGHT = 16;
/** The puts of each concurrent client in one turn. */
const PUTS_PER_CLIENT = 15;
/** The pause after a turn lets background work end, so that it does not slow the next side. */
const PAUSE_MS = 120;
const KEYS = [
  { name: 'ed25519', suite: 'ed25519', type: 'ed25519' },
  { name: 'p256', suite: 'ecdsa-p256', type: 'ecdsa-p256' },
  { name: 'box', suite: 'tdh2', type: 'aes256-gcm96' },
];

/** A system under test. */
interface Side {
  readonly name: string;
  processes(): readonly { readonly pid: number }[];
}

interface TransitSide extends Side {
  readonly api: ServerAddress;
}

/** Values are base64-encoded. */
interface FileSide extends Side {
  put(name: string, value: string): Promise<unknown>;
  get(name: string): Promise<string | undefined>;
}

/** Returns one random base64-encoded value for each call of a comparison. */
const randomValues = (bytes: number): string[] =>
  Array.from({ length: rounds * CALLS_PER_TURN }, () => randomBytes(bytes).toString('base64'));

/**
 * @param sides the last one is the reference.
 * @param work makes call number `i`.
 * @param shape the calls in each turn, and the requests in each call.
 */
async function compare<S extends Side>(
  measurement: string,
  sides: readonly S[],
  work: (side: S, i: number) => Promise<unknown>,
  { calls, requests } = { calls: CALLS_PER_TURN, requests: 1 },
): Promise<void> {
  const cpuOf = (side: S): number => side.processes().reduce((sum, one) => sum + cpuMs(one), 0);
  const before = sides.map(cpuOf);
  const times = await interleave(sides, rounds, async (side, turn) => {
    const ms: number[] = [];
    for (let i = turn * calls; ms.length < calls; i++) {
      ms.push((await timed(async () => void (await work(side, i)))) / requests);
    }
    await sleep(PAUSE_MS);
    return ms;
  });
  const medianIn = (side: S, turn: number): number =>
    medianOf(times.get(side)!.slice(turn * calls, (turn + 1) * calls)).ratio;
  const reference = sides.at(-1)!;
  const results = sides.map((side, s) => {
    const ms = times.get(side)!;
    const ratios = Array.from({ length: rounds }, (_, turn) => {
      return medianIn(side, turn) / medianIn(reference, turn);
    });
    const result = {
      ...(side !== reference && medianOf(ratios)),
      ms: quantiles(ms).p50,
      firstMs: round(ms[0]!),
      cpuMs: round((cpuOf(side) - before[s]!) / (ms.length * requests)),
    };
    return [side.name, result];
  });
  report('peers', { measurement, ...Object.fromEntries(results) });
}

/** The daemons check their records and prepare ECDSA in their first ten seconds. */
async function restartAll(ours: readonly HttpCluster[]): Promise<void> {
  const profiled = { NODE_OPTIONS: `--cpu-prof --cpu-prof-dir=${resolve(values.profile ?? '')}` };
  for (const side of ours) {
    await side.restart(values.profile !== undefined && side.name === 'bzzz' ? profiled : {});
  }
  await sleep(settleMs);
}

interface TransitData {
  readonly signature: string;
  readonly ciphertext: string;
  readonly plaintext: string;
  readonly keys: { readonly 1: { readonly public_key: string } };
}

const transit = async (api: ServerAddress, path: string, json?: object): Promise<TransitData> =>
  (await bodyOf<{ data: TransitData }>(api, `/v1/transit/${path}`, json)).data;

async function compareSigning(sides: readonly TransitSide[], key: string): Promise<void> {
  const inputs = randomValues(32);
  const made: { side: TransitSide; input: string; signature: string }[] = [];
  await compare(`sign-${key}`, sides, async (side, i) => {
    const input = inputs[i]!;
    const { signature } = await transit(side.api, `sign/${key}`, { input });
    made.push({ side, input, signature });
  });
  for (const { side, input, signature } of made) {
    const text = (await transit(side.api, `keys/${key}`)).keys[1].public_key;
    const jwk = {
      kty: 'OKP',
      crv: 'Ed25519',
      x: Buffer.from(text, 'base64').toString('base64url'),
    };
    const publicKey = createPublicKey(key === 'ed25519' ? { format: 'jwk', key: jwk } : text);
    const bytes = Buffer.from(signature.split(':')[2]!, 'base64');
    assert(
      verify(key === 'ed25519' ? null : 'sha256', Buffer.from(input, 'base64'), publicKey, bytes),
    );
  }
}

async function compareWithVault(ours: readonly HttpCluster[]): Promise<void> {
  const vault = await startVault(ours[0]!.cluster.home);
  try {
    for (const { name, type } of KEYS)
      await bodyOf(vault.api, `/v1/transit/keys/${name}`, { type });
    const sides: TransitSide[] = [
      ...ours,
      { name: 'vault', api: vault.api, processes: () => [vault] },
    ];
    const secrets = randomValues(32);
    // Encrypt before the restart, so that these requests do not warm up the daemons.
    const servers = [...ours.map(({ cluster }) => cluster.founder), vault.api];
    const sealed = await Promise.all(
      servers.map((api) =>
        Promise.all(secrets.map((plaintext) => transit(api, 'encrypt/box', { plaintext }))),
      ),
    );
    await restartAll(ours);
    await compareSigning(sides, 'ed25519');
    await compareSigning(sides, 'p256');
    await compare('decrypt', sides, async (side, i) => {
      const { ciphertext } = sealed[sides.indexOf(side)]![i]!;
      assert.equal((await transit(side.api, 'decrypt/box', { ciphertext })).plaintext, secrets[i]);
    });
  } finally {
    vault.stop();
  }
}

async function compareWithEtcd(ours: readonly HttpCluster[]): Promise<void> {
  const etcd = new EtcdCluster(ETCD_DEFAULTS);
  try {
    await etcd.start();
    await restartAll(ours);
    const leader = await etcd.settled();
    const follower = etcd.nodes.find((node) => node !== leader)!;
    const reference: FileSide = {
      name: 'etcd',
      processes: () => etcd.nodes,
      put: (name, value) => leader.set(name, value),
      get: (name) => follower.get(name, { consistent: true }),
    };
    const sides = [...ours, reference];
    const [small, large] = [randomValues(256), randomValues(65_536)];
    await compare('put-256', sides, (side, i) => side.put(`s${i}`, small[i]!));
    await compare('get', sides, async (side, i) => assert.equal(await side.get(`s${i}`), small[i]));
    await compare('put-64k', sides, (side, i) => side.put(`l${i}`, large[i]!));
    const client = async (side: FileSide, name: string): Promise<void> => {
      for (let i = 0; i < PUTS_PER_CLIENT; i++) {
        await side.put(`${name}-${i}`, randomBytes(256).toString('base64'));
      }
    };
    await compare(
      'put-16',
      sides,
      (side, turn) =>
        Promise.all(Array.from({ length: IN_FLIGHT }, (_, n) => client(side, `r${turn}-${n}`))),
      { calls: 1, requests: IN_FLIGHT * PUTS_PER_CLIENT },
    );
  } finally {
    await etcd.stop();
  }
}

const usesVault = values.only !== 'etcd' && !lacks('vault');
const usesEtcd = values.only !== 'vault' && !lacks('etcd');
{
  await using cleanup = new AsyncDisposableStack();
  const start = async (name: string, program: string): Promise<HttpCluster> =>
    cleanup.use(await HttpCluster.start(name, program, usesVault ? KEYS : []));
  const ours = [await start('bzzz', bzzzPath)];
  if (values.old !== undefined) ours.push(await start('old', resolve(values.old, 'bin/bzzz')));
  if (usesVault) await compareWithVault(ours);
  if (usesEtcd) await compareWithEtcd(ours);
}
process.exit();
