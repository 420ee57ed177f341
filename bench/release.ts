/**
 * Compares this version with the previous release. Both run at the same time and are measured
 * alternately, so that machine load affects both. `--rounds N` defaults to 6. `--old PATH` names a
 * built `bin/bzzz` of the release, which is otherwise built from the git history.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { bzzzPath, Cluster, run, type TestNode } from '../test/support/cluster.ts';
import { cpuSeconds } from '../test/support/idle.ts';
import { openOldRelease } from '../test/support/old-release.ts';
import { residentMb } from './cpu.ts';
import { failover, threeVoters } from './failover-rounds.ts';
import { call } from './http.ts';
import { interleave } from './interleave.ts';
import { createKey, signMany } from './signing.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '6' }, old: { type: 'string' } },
});
const rounds = Number(values.rounds);
const IDLE_MS = 60_000;
const IDLE_WINDOWS = 6;
const IDLE_WINDOW_MS = 20_000;

const release = values.old === undefined ? openOldRelease() : undefined;
const programs = { now: bzzzPath, release: values.old ?? release?.program ?? '' } as const;
type Version = keyof typeof programs;
const VERSIONS = ['now', 'release'] as const;

/** One cluster per version. */
type Pair = Readonly<Record<Version, Cluster>>;

async function both(start: (program: string) => Promise<Cluster>): Promise<Pair> {
  return { now: await start(programs.now), release: await start(programs.release) };
}

const stop = (pair: Pair): Promise<unknown> =>
  Promise.all(VERSIONS.map((version) => pair[version].stop()));

/** Runs `work` alternately on both versions, and reports the medians and their ratio. */
async function compare(
  what: string,
  turns: number,
  work: (version: Version) => Promise<readonly number[]>,
): Promise<void> {
  const seen = await interleave(VERSIONS, turns, work);
  const [now, before] = VERSIONS.map((version) => quantiles(seen.get(version) ?? []));
  const ratio = round((now?.p50 ?? Number.NaN) / (before?.p50 ?? Number.NaN));
  report(what, { now, release: before, ratio });
}

async function measureIdle(): Promise<void> {
  const pair = await both((program) => Cluster.start(5, {}, undefined, program));
  await sleep(IDLE_MS);
  // Sum over all hosts, because the busiest host changes over time.
  const spentMs = (version: Version): number =>
    1_000 * pair[version].nodes.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0);
  const rates: Record<Version, number[]> = { now: [], release: [] };
  for (let i = 0; i < IDLE_WINDOWS; i++) {
    const before = { now: spentMs('now'), release: spentMs('release') };
    await sleep(IDLE_WINDOW_MS);
    for (const version of VERSIONS) {
      const ms = (spentMs(version) - before[version]) / pair[version].nodes.length;
      rates[version].push((ms * 1_000) / IDLE_WINDOW_MS);
    }
  }
  await compare('idle processor time, ms a second, mean of five hosts', 1, async (version) => {
    return rates[version];
  });
  await compare('idle memory, MB, five hosts', 1, async (version) =>
    pair[version].nodes.map(residentMb),
  );
  await stop(pair);
}

async function requests(): Promise<void> {
  const pair = await both((program) => Cluster.start(3, {}, undefined, program));
  const target = (version: Version): TestNode => pair[version].node(1);
  const keys = {
    now: await createKey(target('now'), 'ed25519', 2, 3),
    release: await createKey(target('release'), 'ed25519', 2, 3),
  };
  for (const version of VERSIONS) await signMany(target(version), keys[version], 200, 8);
  await compare('signature, ms', 2 * rounds, async (version) => {
    return (await signMany(target(version), keys[version], 25, 1)).latencies;
  });
  await compare('signatures a second, 8 in flight', rounds, async (version) => {
    const { signed, ms } = await signMany(target(version), keys[version], 150, 8);
    return [(signed * 1_000) / ms];
  });
  await compare('new key, ms', rounds, async (version) => [
    await timed(async () => void (await createKey(target(version), 'ed25519', 2, 3))),
  ]);
  const addresses: Record<Version, string[]> = { now: [], release: [] };
  await compare('record written, ms', 10 * rounds, async (version) => {
    const address = `ucxl://self:notes@lab:bench/${addresses[version].length}`;
    const bytes = Buffer.from(`${version} ${address}`).toString('hex');
    const started = performance.now();
    const answer = await call(target(version), 'POST', '/v1/records/put', { address, bytes });
    const took = answer.at - started;
    if (answer.status !== 201) throw new Error(JSON.stringify(answer.body));
    const { response } = answer.body as { response: { data: { address: string } } };
    addresses[version].push(response.data.address);
    return [took];
  });
  await compare('record read at another host, ms', 10 * rounds, async (version) => {
    const address = encodeURIComponent(addresses[version].shift() ?? '');
    const started = performance.now();
    const response = await call(pair[version].node(2), 'GET', `/v1/records/get?address=${address}`);
    if (response.status !== 200) throw new Error(JSON.stringify(response.body));
    return [response.at - started];
  });
  await compare('memory after these requests, MB', 1, async (version) =>
    pair[version].nodes.map(residentMb),
  );
  await compare('bzzz status, ms', 2 * rounds, async (version) => {
    const { program, env } = target(version);
    return [await timed(async () => void (await run(program, ['status', '--json'], { env })))];
  });
  await stop(pair);
}

async function failovers(): Promise<void> {
  const pair = await both((program) => threeVoters(undefined, program));
  await compare('killed leader until a change by the next one, ms', rounds, async (version) => [
    (await failover(pair[version], 'kill')).acceptedMs,
  ]);
  await stop(pair);
}

await requests();
await failovers();
await measureIdle();
process.exit();
