/**
 * `leader run` on three hosts, through kills, pauses and a partition. The program ignores SIGTERM, so
 * it runs as long as it can. The bounds are those of docs/how-to/run-on-the-leader.md.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bzzzPath, Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { agreedLeader, steadyLeader } from '../support/election.ts';
import { Lan, lanMissing } from '../support/netns.ts';
import { steps } from '../support/pages.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: the tests of leader run: ${missing}`);

const CLOSED_GAP_MS = 4_000;
const SILENT_GAP_MS = 5_000;
/** Added to the bounds of gaps, to allow for a loaded machine. */
const SLACK_MS = 8_000;

/** Logs the term, its process ID and the time, ten times per second. */
const PROGRAM = `trap '' TERM
while :; do echo "$BZZZ_TERM $$ $(date +%s%3N)" >> "$0"; sleep 0.1; done`;

interface Run {
  readonly term: number;
  readonly from: number;
  readonly to: number;
}

describe.skipIf(missing !== undefined)('leader run on three hosts', () => {
  let lan: Lan;
  let cluster: Cluster;
  const wrappers: ChildProcess[] = [];

  beforeAll(async () => {
    lan = new Lan(3);
    // Setting the election timeout also turns off its extension after a join and under load.
    const env = { BZZZ_MIN_TERM: '0s', BZZZ_ELECTION_TIMEOUT: '1s' };
    cluster = await Cluster.start(3, env, (i) => lan.place(i));
  });
  afterAll(async () => {
    for (const wrapper of wrappers) wrapper.kill('SIGKILL');
    await cluster?.stop();
    lan?.remove();
  });

  const log = (): string => join(cluster.home, 'runs');

  /** Returns the runs of the program on all hosts, in the order of their starts. */
  function runs(): readonly Run[] {
    const lines = existsSync(log()) ? readFileSync(log(), 'utf8').split('\n') : [];
    const byProcess = new Map<number, Run>();
    for (const line of lines) {
      const [term = 0, pid = 0, time = 0] = line.split(' ').map(Number);
      if (time > 0) byProcess.set(pid, { term, from: byProcess.get(pid)?.from ?? time, to: time });
    }
    return [...byProcess.values()];
  }

  const runFrom = (term: number): Promise<Run> =>
    until(`a program from term ${term}`, () => runs().find((run) => run.term >= term));

  it('runs the example in the manual', async () => {
    const { node, term } = await steadyLeader(cluster.nodes);
    const printed = await type(node, steps('leader-run:begin'));
    expect(printed).toContain(`working in term ${term}\n`);
  });

  it('has increasing terms, bounded gaps and no overlaps', async () => {
    for (const { env } of cluster.nodes) {
      const args = ['leader', 'run', '--', 'sh', '-c', PROGRAM, log()];
      wrappers.push(spawn(bzzzPath, args, { env: { ...process.env, ...env }, stdio: 'ignore' }));
    }
    type Act = (node: TestNode) => unknown;
    const faults: readonly [name: string, boundMs: number, inject: Act, repair: Act][] = [
      ['transfer', CLOSED_GAP_MS, (node) => node.post('/v1/leader/transfer'), () => {}],
      ['kill', CLOSED_GAP_MS, (node) => node.kill('SIGKILL'), (node) => node.start()],
      ['pause', SILENT_GAP_MS, (node) => node.kill('SIGSTOP'), (node) => node.kill('SIGCONT')],
      ['shutdown', CLOSED_GAP_MS, (node) => node.kill('SIGTERM'), (node) => node.start()],
      ['partition', SILENT_GAP_MS, (n) => lan.split([cluster.nodes.indexOf(n)]), () => lan.heal()],
    ];
    for (const [fault, boundMs, inject, repair] of faults) {
      await cluster.meshed();
      const { node, term } = await agreedLeader(cluster.nodes);
      await runFrom(term);
      await inject(node);
      const next = await runFrom(term + 1);
      await repair(node);
      const ends = runs().flatMap((run) => (run.term < next.term ? [run.to] : []));
      const gapMs = next.from - Math.max(...ends);
      console.log(JSON.stringify({ test: 'leader-run', fault, term: next.term, gapMs, boundMs }));
      expect(gapMs, fault).toBeLessThan(boundMs + SLACK_MS);
    }
    const all = runs();
    const terms = all.map(({ term }) => term);
    const overlapMs = Math.max(0, ...all.slice(1).map(({ from }, i) => all[i]!.to - from));
    console.log(JSON.stringify({ test: 'leader-run', terms, overlapMs }));
    expect(terms).toEqual(terms.toSorted((a, b) => a - b));
    expect(overlapMs).toBe(0);
    expect(wrappers.map(({ exitCode }) => exitCode)).toEqual([null, null, null]);
  }, 600_000);

  it('fails at once on a host that can never lead', async () => {
    const { node } = await agreedLeader(cluster.nodes);
    const other = cluster.nodes.find((one) => one !== node)!;
    await cluster.change(node, 'remove', other);
    const wrapper = wrappers[cluster.nodes.indexOf(other)];
    await until('the command exits', () => wrapper?.exitCode === 7);
    expect((await other.cli(['leader', 'run', '--', 'true'])).code).toBe(7);
  });
});
