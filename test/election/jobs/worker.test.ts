/** Tests which jobs a worker runs and which results it stores. */

import { beforeAll, describe, expect, it } from 'vitest';
import type { PeerId, Term } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { JOB_DEFAULTS } from '../../../src/election/jobs/ports.ts';
import { JobRecords } from '../../../src/election/jobs/records.ts';
import { type AttemptRef, jobRpc, type Report } from '../../../src/election/jobs/wire.ts';
import { JobWorker } from '../../../src/election/jobs/worker.ts';
import { storeWithPowerCut } from '../../sim/disk.ts';
import { steadyClock } from '../../support/steady-clock.ts';
import { memoryKeyValue, quietLogger, testSigner } from '../../support/world.ts';
import { sleep, until } from './cluster.ts';
import { connect } from './connect.ts';

let L: PeerId;
beforeAll(async () => {
  L = (await testSigner('leader')).peerId;
});

/** A host with a worker and a scripted leader. */
class Host {
  readonly disk: Map<string, Uint8Array>;
  readonly runs: string[] = [];
  readonly reports: Report[] = [];
  readonly asked: AttemptRef[][] = [];
  grants = (_: AttemptRef): boolean => true;
  settles = true;
  reachable = true;
  fenced = 0;
  work: (id: string, signal: AbortSignal) => Promise<string> = async (id) => `did ${id}`;
  worker!: JobWorker;

  constructor(disk = new Map<string, Uint8Array>()) {
    this.disk = disk;
  }

  static async open(disk?: Map<string, Uint8Array>, setup: (host: Host) => void = () => {}) {
    const host = new Host(disk);
    setup(host);
    const options = { ...JOB_DEFAULTS, retryMs: 2, concurrency: 2 };
    host.worker = await JobWorker.open(options, {
      voters: () => [L],
      wakeElection: () => undefined,
      unlessReplaced: (request) => request,
      leader: () => ({ peerId: L, term: 5 as Term }),
      fence: async (_from, term) => {
        if (term < host.fenced) throw new BzzzError('STALE_TERM', 'fenced');
        host.fenced = term;
      },
      store: memoryKeyValue(host.disk),
      clock: steadyClock,
      log: quietLogger,
      executors: {
        repair: async (_, signal, { id, attempt }) => {
          host.runs.push(`${id}/${attempt}`);
          return host.work(id, signal);
        },
      },
      direct: { request: async (_, topic, body) => host.#respond(topic, body) },
    });
    host.worker.start();
    return host;
  }

  #respond(topic: string, body: Uint8Array): Uint8Array {
    if (!this.reachable) throw new BzzzError('PEER_UNREACHABLE', 'gone');
    if (topic === jobRpc.begin.topic) {
      const jobs = jobRpc.begin.request.decode(body).jobs;
      this.asked.push([...jobs]);
      const granted = jobs.filter((ref) => this.grants(ref)).map(({ id }) => id);
      return jobRpc.begin.response.encode({ v: 1, granted });
    }
    const { reports } = jobRpc.ended.request.decode(body);
    this.reports.push(...reports);
    const settled = this.settles ? reports.map(({ id }) => id) : [];
    return jobRpc.ended.response.encode({ v: 1, settled });
  }

  async assign(id: string, attempt: number, term = 5, kind: 'repair' | 'index' = 'repair') {
    const jobs = [{ id, kind, subject: '', attempt }];
    return (await connect(this.worker)(jobRpc.assign, L, { v: 1, term: term as Term, jobs })).unfit;
  }

  async held(id: string, attempt: number) {
    const request = { v: 1, term: 5 as Term, jobs: [{ id, attempt }] } as const;
    return (await connect(this.worker)(jobRpc.ask, L, request)).jobs[0];
  }
}

describe('a job worker', () => {
  it('asks before it begins, runs a job once, and reports until the leader acknowledges', async () => {
    const host = await Host.open(undefined, (d) => {
      d.settles = false;
    });
    await host.assign('a', 1);
    await until('reported', () => host.reports.length > 2);
    expect(host.runs).toEqual(['a/1']);
    expect(host.reports[0]).toEqual({ id: 'a', attempt: 1, outcome: 'done', text: 'did a' });
    expect(await host.held('a', 1)).toMatchObject({ state: 'ended', report: { text: 'did a' } });
    host.settles = true;
    await sleep(30);
    const { length } = host.reports;
    await sleep(30);
    expect(host.reports).toHaveLength(length);
    await host.worker.stop();
  });

  it("runs no job without the leader's permission", async () => {
    const host = await Host.open(undefined, (d) => {
      d.grants = () => false;
    });
    await host.assign('a', 1);
    await until('the worker queries the leader', () => host.asked.length > 0);
    await sleep(20);
    expect(host.asked).toHaveLength(1);
    expect(host.runs).toEqual([]);
    expect(await host.held('a', 1)).toMatchObject({ state: 'none' });
    await host.worker.stop();
  });

  it('rejects assignments from stale leaders and from non-voters', async () => {
    const host = await Host.open();
    await host.assign('a', 1, 7);
    await expect(host.assign('b', 1, 6)).rejects.toMatchObject({ code: 'STALE_TERM' });
    const call = connect(host.worker);
    const request = { v: 1, term: 9 as Term, jobs: [] } as const;
    await expect(call(jobRpc.assign, 'x' as PeerId, request)).rejects.toMatchObject({
      code: 'NOT_A_VOTER',
    });
    const other = await testSigner('other');
    await expect(call(jobRpc.ask, other.peerId, request)).rejects.toMatchObject({
      code: 'NOT_A_VOTER',
    });
    await until('a ran', () => host.reports.length > 0);
    expect(host.runs).toEqual(['a/1']);
    await host.worker.stop();
  });

  it('reports the stored result if a job is reassigned, even after a restart', async () => {
    const first = await Host.open();
    await first.assign('a', 1);
    await until('done', () => first.reports.length === 1);
    await first.assign('a', 3);
    await until('again', () => first.reports.length === 2);
    await first.worker.stop();
    const second = await Host.open(first.disk);
    await sleep(20);
    expect(second.reports, 'the report was acknowledged').toEqual([]);
    await second.assign('a', 4);
    await until('once more', () => second.reports.length === 1);
    expect(second.reports).toEqual([{ id: 'a', attempt: 4, outcome: 'done', text: 'did a' }]);
    expect([...first.runs, ...second.runs]).toEqual(['a/1']);
    await second.worker.stop();
  });

  it('does not run a job twice concurrently, and counts the run for the later attempt', async () => {
    let finish = (): void => {};
    const gate = new Promise<void>((resolve) => {
      finish = resolve;
    });
    const host = await Host.open(undefined, (d) => {
      d.work = async () => {
        await gate;
        return 'late';
      };
    });
    await host.assign('a', 1);
    await until('runs', () => host.runs.length === 1);
    await host.assign('a', 1);
    await host.assign('a', 2);
    await until('the second query', () => host.asked.length === 2);
    await sleep(10);
    expect(host.asked[1]).toEqual([{ id: 'a', attempt: 2 }]);
    expect(await host.held('a', 2)).toMatchObject({ state: 'running' });
    expect(await host.held('a', 1)).toMatchObject({ state: 'none' });
    finish();
    await until('reported', () => host.reports.length > 0);
    expect(host.reports[0]).toMatchObject({ attempt: 2, outcome: 'done' });
    expect(host.runs).toEqual(['a/1']);
    await host.worker.stop();
  });

  it('reports a job that a restart interrupted as lost, and may run it again', async () => {
    const first = await Host.open(undefined, (d) => {
      d.work = (_, signal) =>
        new Promise((_resolve, reject) => {
          signal.addEventListener('abort', () => reject(new Error('stopped')));
        });
    });
    await first.assign('a', 1);
    await until('runs', () => first.runs.length === 1);
    expect(await first.held('a', 1)).toMatchObject({ state: 'running' });
    await first.worker.stop();
    expect(first.reports).toEqual([]);
    // Like a real leader, grant a reassigned job only for its latest attempt.
    const second = await Host.open(first.disk, (d) => {
      d.grants = ({ attempt }) => attempt === 2;
    });
    await until('lost', () => second.reports.length === 1);
    expect(second.reports[0]).toMatchObject({ id: 'a', attempt: 1, outcome: 'lost' });
    await second.assign('a', 1);
    await second.assign('a', 2);
    await until('done', () => second.reports.length === 2);
    expect(second.runs).toEqual(['a/2']);
    await second.worker.stop();
  });

  it('aborts a job whose start was being stored when the node stopped', async () => {
    const host = await Host.open();
    let stopped: Promise<void> | undefined;
    let wasAborted: boolean | undefined;
    host.disk.set = (key, value) => {
      stopped ??= host.worker.stop();
      return Map.prototype.set.call(host.disk, key, value);
    };
    host.work = async (_, signal) => {
      wasAborted = signal.aborted;
      return 'done';
    };
    await host.assign('a', 1);
    await until('runs', () => host.runs.length === 1);
    await stopped;
    expect(wasAborted).toBe(true);
  });

  it('keeps an unreported result across a restart', async () => {
    const first = await Host.open();
    await first.assign('a', 1);
    first.work = async () => {
      first.reachable = false;
      return 'kept';
    };
    await until('ran', () => !first.reachable);
    await sleep(20);
    await first.worker.stop();
    const second = await Host.open(first.disk);
    await until('reported', () => second.reports.length === 1);
    expect(second.reports[0]).toEqual({ id: 'a', attempt: 1, outcome: 'done', text: 'kept' });
    expect(second.runs).toEqual([]);
    await second.worker.stop();
  });

  it('limits concurrent jobs, and refuses those that have no executor', async () => {
    let most = 0;
    let now = 0;
    const host = await Host.open(undefined, (d) => {
      d.work = async () => {
        most = Math.max(most, ++now);
        await sleep(5);
        now--;
        return '';
      };
    });
    for (let i = 0; i < 10; i++) await host.assign(`job-${i}`, 1);
    expect(await host.held('job-9', 1)).toMatchObject({ state: 'waiting' });
    expect(await host.assign('other', 1, 5, 'index')).toEqual(['other']);
    await until('all', () => host.reports.length === 10);
    expect(most).toBe(2);
    await host.worker.stop();
  });

  it('does not run a job if it cannot record the start', async () => {
    const host = await Host.open();
    host.disk.set = () => {
      throw new BzzzError('DISK_FAILED', 'no space');
    };
    await host.assign('a', 1);
    await until('reported', () => host.reports.length > 0);
    expect(host.runs).toEqual([]);
    expect(host.reports[0]).toMatchObject({ outcome: 'failed', text: 'DISK_FAILED: no space' });
    await host.worker.stop();
  });

  it('truncates long results at a character boundary', async () => {
    const host = await Host.open(undefined, (d) => {
      d.work = async () => `x${'\u{1f41d}'.repeat(600)}`;
    });
    await host.assign('a', 1);
    await until('reported', () => host.reports.length > 0);
    const text = host.reports[0]?.text ?? '';
    expect(Buffer.byteLength(text)).toBeGreaterThan(1_000);
    expect(Buffer.byteLength(text)).toBeLessThanOrEqual(1_024);
    expect(text).toMatch(/^x\u{1f41d}+$/u);
    await host.worker.stop();
  });
});

it("a job's start and its result survive a power failure", async () => {
  const { kv, losePower } = storeWithPowerCut();
  const open = () => JobRecords.open({ kv, clock: steadyClock, log: quietLogger });
  const records = await open();
  await records.begin('a', 1);
  losePower();
  expect((await open()).ended('a')).toMatchObject({ outcome: 'lost' });
  await records.end('a', 'done', 1, 'result');
  losePower();
  expect((await open()).resultOf('a')).toBe('result');
});
