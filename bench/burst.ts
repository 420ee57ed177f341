/**
 * Measures bursts and overload, through the client library with a login on a hardened cluster of three
 * hosts. It signs with a guarded 2-of-3 Ed25519 key, and puts 256 bytes at new addresses.
 *
 * `burst` starts 2,000 calls at once. Its `ratio` is their throughput over that with 16 in flight,
 * measured before and after, whichever is higher. The target is at least 0.8 without a failure.
 * Calls have the default timeout. Vault (transit sign) and etcd (put) get the
 * same load from a keep-alive HTTP client, if they are on the PATH.
 *
 * `overload` starts calls with a short deadline at three times the throughput with 16 in flight. Its
 * `ratio` is the successful throughput over that normal one. The target is at least 0.5.
 *
 * It takes about three minutes, and exits with 1 if a target is missed. Options:
 *
 *     --only A,B       any of burst, overload and references (all)
 *     --calls A,B      any of sign and put (both)
 *     --burst N        calls in a burst (2000)
 *     --normal N       calls in each run with 16 in flight (800)
 *     --deadline MS    deadline of a call in an overload (1000)
 *     --seconds N      duration of an overload (10)
 *     --checkout DIR   built checkout whose daemons and library are measured (this one)
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { root } from '../scripts/root.ts';
import type { Application, Call } from '../test/blackbox/harness/application.ts';
import { failuresOf, generate, type Pace, type Sample } from '../test/blackbox/harness/load.ts';
import { lacks } from '../test/support/programs.ts';
import { startCluster } from './application-cluster.ts';
import { ETCD_DEFAULTS, EtcdCluster } from './etcd.ts';
import { bodyOf } from './http.ts';
import { someOf, wholeNumberReader } from './options.ts';
import { report, round } from './stats.ts';
import { startVault } from './vault.ts';

const TARGET = { burst: 0.8, overload: 0.5 };
const IN_FLIGHT = 16;
const OVERLOAD_FACTOR = 3;
/** Lets the work that a run has deferred or abandoned end before the next run. */
const PAUSE_MS = 2_000;

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    calls: { type: 'string' },
    burst: { type: 'string', default: '2000' },
    normal: { type: 'string', default: '800' },
    deadline: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '10' },
    checkout: { type: 'string', default: root },
  },
});
const wholeNumber = wholeNumberReader(values);
const parts = someOf('only', values.only, ['burst', 'overload', 'references']);
const calls = someOf('calls', values.calls, ['sign', 'put'] as const);
const BURST = { count: wholeNumber('burst', 1), inFlight: wholeNumber('burst', 1) };
const NORMAL = { count: wholeNumber('normal', IN_FLIGHT), inFlight: IN_FLIGHT };
const [deadlineMs, seconds] = [wholeNumber('deadline', 1), wholeNumber('seconds', 1)];

type Run = (pace: Pace) => Promise<{ samples: readonly Sample[]; connections?: object }>;

async function measure(run: Run, pace: Pace) {
  const { samples, connections } = await run(pace);
  await sleep(PAUSE_MS);
  const successes = samples.filter(({ failure }) => !failure).length;
  const begin = samples.find(({ index }) => index === 0)!.begin;
  return {
    per_s: round((1_000 * successes) / (samples.at(-1)!.end - begin), 1),
    failed: samples.length - successes,
    failures: failuresOf(samples),
    example: samples.find(({ failure }) => failure)?.failure?.error,
    connections,
  };
}

/** The first run only warms up. */
async function measureNormal(run: Run) {
  await run(NORMAL);
  return measure(run, NORMAL);
}

function judge(isMet: boolean): { meets_target: boolean } {
  if (!isMet) process.exitCode = 1;
  return { meets_target: isMet };
}

/** @returns the normal throughput. */
async function burst(system: string, call: Call, run: Run): Promise<number> {
  const before = await measureNormal(run);
  const during = await measure(run, BURST);
  const after = await measure(run, NORMAL);
  const normal = Math.max(before.per_s, after.per_s);
  const ratio = round(during.per_s / normal);
  const hasFailed = [before, during, after].some(({ failed }) => failed > 0);
  const verdict = system === 'bzzz' && judge(ratio >= TARGET.burst && !hasFailed);
  report('burst', { system, call, ratio, ...verdict, before, during, after });
  return normal;
}

async function overload(application: Application, call: Call, normal: number): Promise<void> {
  const perSecond = Math.round(OVERLOAD_FACTOR * normal);
  for (const [deadline, option] of Object.entries({ timeoutMs: 'timeoutMs', signal: 'abortMs' })) {
    const result = await measure(
      (pace) => application.run({ calls: [call], pace, [option]: deadlineMs }),
      { perSecond, count: perSecond * seconds },
    );
    const ratio = round(result.per_s / normal);
    const rates = { normal_per_s: round(normal, 1), offered_per_s: perSecond };
    const verdict = judge(ratio >= TARGET.overload);
    report('overload', { call, deadline, ratio, ...verdict, ...rates, ...result });
  }
}

async function measureBzzz(): Promise<void> {
  const cluster = await startCluster(values.checkout);
  const application = await cluster.startApplication();
  const normal = new Map<Call, number>();
  for (const call of calls) {
    const run: Run = (pace) => application.run({ calls: [call], pace });
    normal.set(
      call,
      parts.includes('burst') ? await burst('bzzz', call, run) : (await measureNormal(run)).per_s,
    );
  }
  for (const call of parts.includes('overload') ? calls : [])
    await overload(application, call, normal.get(call)!);
  application.stop();
  await Promise.all(cluster.hosts.map((host) => host.stop('SIGKILL')));
}

async function reference(system: string, call: Call, request: () => Promise<unknown>) {
  // These are so fast that the usual warm-up is over before this process's code is optimized.
  await generate({ ...NORMAL, count: 10 * NORMAL.count }, request);
  await burst(system, call, async (pace) => ({ samples: await generate(pace, request) }));
}

async function measureVault(): Promise<void> {
  const home = mkdtempSync(join(tmpdir(), 'vault-bench-'));
  const { api, stop } = await startVault(home);
  await bodyOf(api, '/v1/transit/keys/signer', { type: 'ed25519' });
  await reference('vault', 'sign', () =>
    bodyOf(api, '/v1/transit/sign/signer', { input: randomBytes(32).toString('base64') }),
  );
  stop();
  rmSync(home, { recursive: true });
}

async function measureEtcd(): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const etcd = cleanup.adopt(new EtcdCluster(ETCD_DEFAULTS), (one) => one.stop());
  await etcd.start();
  const leader = await etcd.settled();
  const value = randomBytes(256).toString('base64');
  await reference('etcd', 'put', () => leader.set(randomUUID(), value));
}

if (parts.includes('burst') || parts.includes('overload')) await measureBzzz();
if (parts.includes('references')) {
  if (calls.includes('sign') && !lacks('vault')) await measureVault();
  if (calls.includes('put') && !lacks('etcd')) await measureEtcd();
}
process.exit();
