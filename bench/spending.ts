/**
 * Measures the CPU time of payments, summed over three daemons. A user signs with guarded 2-of-3 keys
 * through the library's adapters. Each case takes turns with its reference:
 *
 * - `total`: a Solana transfer under a total, against the same rule without it. The target is a ratio of
 *   at most 2, one at a time and concurrently, and again with a ledger that is filled on disk.
 * - `psbt`: a PSBT with 100 inputs, against one with a single input. The target is at most 20.
 *
 * It also reports the first payments after a restart, once the hosts are at rest. Exits with 1 if a target is missed.
 *
 * Options: --rounds 8  --entries 100000  --only total,psbt
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { getAddressEncoder } from '@solana/kit';
import { taprootSigner } from '../src/client/wallets/bitcoin.ts';
import { solanaSigner } from '../src/client/wallets/solana.ts';
import { connect, readTokens } from '../src/daemon/connector.ts';
import type { KeyView } from '../src/mpc/api/responses.ts';
import { parseRule } from '../src/mpc/policy/formats/rule-text.ts';
import { totalsOf } from '../src/mpc/policy/rule-sets.ts';
import { Replica } from '../src/mpc/spending/replica.ts';
import { dataDirPaths } from '../src/storage/datadir.ts';
import { openStore } from '../src/storage/store.ts';
import { systemClock, systemRandom } from '../src/system/system.ts';
import bundle from '../test/support/bundle.ts';
import { Cluster } from '../test/support/cluster.ts';
import { FEE, solanaTransfer } from '../test/support/solana-transfer.ts';
import { Users } from '../test/support/users.ts';
import { cpuOf } from './cpu.ts';
import { interleave } from './interleave.ts';
import { someOf, wholeNumberReader } from './options.ts';
import { unsignedPsbt } from './psbt.ts';
import { mean, ratioOfMeans, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '8' },
    entries: { type: 'string', default: '100000' },
    only: { type: 'string' },
  },
});
const number = wholeNumberReader(values);
const [rounds, entries] = [number('rounds', 2), number('entries', 1)];
const phases = someOf('only', values.only, ['total', 'psbt']);

const PLAIN_RULE = 'sol-tx:value=1sol,fee=0.001sol,path=m/0/*';
const TOTAL_RULE = `${PLAIN_RULE},total=1000sol/24h`;
const KEYS = [
  { name: 'plain', suite: 'ed25519', allow: [PLAIN_RULE] },
  { name: 'total', suite: 'ed25519', allow: [TOTAL_RULE] },
  { name: 'coins', suite: 'secp256k1-tr', allow: ['btc-tx:fee=1000sat,total=1btc/24h,path=m/0/*'] },
];
const WARM_UP_ROUNDS = 2;
const PATHS = 100;

type Client = ReturnType<typeof connect>;
type Work = () => Promise<unknown>;

const pathOf = (index: number) => ({ path: `m/0/${index % PATHS}` });
let serial = 0;

async function pay(client: Client, key: string): Promise<void> {
  const own = serial++;
  const signer = await solanaSigner(client, key, pathOf(own));
  const from = Uint8Array.from(getAddressEncoder().encode(signer.address));
  await signer.signMessages([{ content: solanaTransfer(from, own, 2 * FEE), signatures: {} }]);
}

/** Spends one coin at each of `inputs` paths. */
async function spend(client: Client, inputs: number): Promise<void> {
  const paths = Array.from({ length: inputs }, (_, i) => pathOf(i));
  const signers = await Promise.all(paths.map((path) => taprootSigner(client, 'coins', path)));
  await signers[0]?.signPsbt(unsignedPsbt(signers), { paths: paths.map(({ path }) => path) });
}

/** Runs `calls` of each work in a turn, `atOnce` at a time, and reports the CPU time of one. */
async function compare(
  { nodes }: Cluster,
  what: object,
  { target, calls, atOnce = 1 }: { target: number; calls: number; atOnce?: number },
  works: readonly [ours: Work, reference: Work],
): Promise<void> {
  const costs = await interleave(works, WARM_UP_ROUNDS + rounds, async (work, turn) => {
    const before = cpuOf(nodes);
    for (let done = 0; done < calls; done += atOnce)
      await Promise.all(Array.from({ length: atOnce }, work));
    await untilQuiet(nodes);
    return turn < WARM_UP_ROUNDS ? [] : [(cpuOf(nodes) - before) / calls];
  });
  const [ours = [], reference = []] = works.map((work) => costs.get(work));
  const { ratio, interval } = ratioOfMeans(ours, reference);
  const met = ratio <= target;
  if (!met) process.exitCode = 1;
  const cpu = { cpu_ms: round(mean(ours)), reference_cpu_ms: round(mean(reference)) };
  report('spending', { ...what, at_once: atOnce, ...cpu, ratio, interval, target, met });
}

/** Waits for the background work of a turn, which would otherwise count toward the next. */
async function untilQuiet(nodes: Cluster['nodes']): Promise<void> {
  for (let before = -Infinity; cpuOf(nodes) - before > 20; await sleep(300)) before = cpuOf(nodes);
}

/** Restarts all hosts, with `entries` more payments in the ledger of the key `total`. */
async function fillLedger(cluster: Cluster): Promise<void> {
  const { keyId } = await cluster.founder.get<KeyView>('/v1/keys/total');
  const env = { clock: systemClock, random: systemRandom };
  const totals = totalsOf(parseRule(TOTAL_RULE), undefined);
  const periods = new Map(totals.map(({ account, periodMs }) => [account, periodMs]));
  const payments = totals.flatMap(({ account, periodMs }) =>
    Array.from({ length: entries }, (_, i) => ({
      account,
      id: randomBytes(32).toHex(),
      amount: BigInt(2 * FEE),
      until: env.clock.now() + (periodMs * (1 + i / entries)) / 2,
    })),
  );
  await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
  for (const { dataDir } of cluster.nodes) {
    const store = await openStore(dataDirPaths(dataDir).db, 'existing');
    const replica = new Replica(env, store.root.sub('ledgers').sub(keyId), () => periods, {
      grow() {},
      check() {},
    });
    replica.add(payments);
    await replica.flush();
    await store.close();
  }
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await cluster.meshed();
}

async function compareTotals(cluster: Cluster, client: Client): Promise<void> {
  const works = [() => pay(client, 'total'), () => pay(client, 'plain')] as const;
  async function comparePayments(): Promise<void> {
    const { totals } = await cluster.founder.get<KeyView>('/v1/keys/total');
    const what = { case: 'total', ledger: Number(totals?.[0]?.spent) / (2 * FEE) };
    await compare(cluster, what, { target: 2, calls: 20 }, works);
    await compare(cluster, what, { target: 2, calls: 128, atOnce: 64 }, works);
  }
  await comparePayments();
  await fillLedger(cluster);
  for (const key of ['plain', 'total']) {
    await untilQuiet(cluster.nodes);
    const before = cpuOf(cluster.nodes);
    const wall_ms = round(await timed(() => pay(client, key)), 0);
    await untilQuiet(cluster.nodes);
    const cpu_ms = cpuOf(cluster.nodes) - before;
    report('spending', { case: 'first payment after a restart', key, wall_ms, cpu_ms });
  }
  await comparePayments();
}

bundle();
const cluster = await Cluster.start(3);
let client: Client | undefined;
try {
  const users = await Users.init(cluster);
  const holders = { threshold: 2, parties: 3, guard: { approvals: 0 } };
  for (const key of KEYS) await cluster.founder.post('/v1/keys', { ...key, ...holders });
  const user = await users.add(
    'backend',
    '--may',
    `read,${KEYS.map(({ name }) => `sign:${name}`)}`,
  );
  // The library caches logins there.
  process.env.XDG_STATE_HOME = join(user.home, 'state');
  const own = connect({ tokens: await readTokens(user.file), backend: 'real' });
  client = own;
  if (phases.includes('total')) await compareTotals(cluster, own);
  if (phases.includes('psbt')) {
    const works = [() => spend(own, 100), () => spend(own, 1)] as const;
    await compare(cluster, { case: 'psbt' }, { target: 20, calls: 5 }, works);
  }
} finally {
  await client?.close();
  await cluster.stop();
}
