/** Tests how a new leader recovers the job table from the voters. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { ClusterId, PeerId, Term } from '../../../src/base/brands.ts';
import { encode } from '../../../src/base/codec.ts';
import { BzzzError, type ErrorCode } from '../../../src/base/errors.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { type Snapshot, signSnapshot } from '../../../src/election/jobs/snapshot.ts';
import { TableBatch } from '../../../src/election/jobs/table.ts';
import { takeOver } from '../../../src/election/jobs/takeover.ts';
import { EMPTY_TABLE, type JobTable } from '../../../src/election/jobs/types.ts';
import { jobRpc } from '../../../src/election/jobs/wire.ts';
import { steadyClock } from '../../support/steady-clock.ts';
import { quietLogger, testSigner } from '../../support/world.ts';

const clusterId = 'ab'.repeat(32) as ClusterId;
const [A, B, C, D] = ['A', 'B', 'C', 'D'] as PeerId[] as [PeerId, PeerId, PeerId, PeerId];
let leader: Signer;
beforeAll(async () => {
  leader = await testSigner('leader');
});

function tableOf(count: number): JobTable {
  const batch = new TableBatch(EMPTY_TABLE, { term: 1 as Term, time: 5 });
  for (let i = 0; i < count; i++) {
    const subject = 'x'.repeat(900);
    batch.apply({ type: 'submit', id: `job-${i}`, kind: 'repair', subject, leaseMs: 1_000 });
  }
  return batch.table;
}

const sign = (count: number, term: number): Snapshot =>
  signSnapshot(tableOf(count), term as Term, leader, clusterId);

/** A voter's scripted responses. */
interface Fake {
  readonly snapshot?: Snapshot | undefined;
  /** Sent instead of the snapshot's manifest. */
  readonly manifest?: Uint8Array;
  readonly fails?: ErrorCode;
  readonly hangs?: true;
  readonly chunks?: 'bent' | 'none' | 'down' | 'stale' | 'aborted';
}

interface Outcome {
  readonly found: Awaited<ReturnType<typeof takeOver>>;
  /** The peers that were asked for chunks, in order. */
  readonly asked: readonly PeerId[];
  readonly warnings: readonly string[];
}

async function run(
  voters: readonly PeerId[],
  fakes: ReadonlyMap<PeerId, Fake>,
  reachable: readonly PeerId[] = voters,
): Promise<Outcome> {
  const asked: PeerId[] = [];
  const call = async (to: PeerId, topic: string, body: Uint8Array): Promise<Uint8Array> => {
    const fake = fakes.get(to) ?? {};
    if (fake.hangs) return new Promise(() => {});
    if (fake.fails !== undefined) throw new BzzzError(fake.fails, `${to} fails`);
    if (topic === jobRpc.state.topic) {
      const manifest = fake.manifest ?? fake.snapshot?.signed.bytes ?? null;
      return jobRpc.state.response.encode({ v: 1, manifest });
    }
    asked.push(to);
    if (fake.chunks === 'down') throw new BzzzError('PEER_UNREACHABLE', `${to} fails`);
    if (fake.chunks === 'stale') throw new BzzzError('STALE_TERM', `${to} knows better`);
    if (fake.chunks === 'aborted') throw new BzzzError('LEADERSHIP_LOST', 'the term ended');
    const { hashes } = jobRpc.chunk.request.decode(body);
    const all = fake.snapshot?.chunks ?? new Map<string, Uint8Array>();
    const chunks = hashes
      .flatMap((hash) => all.get(Buffer.from(hash).toString('hex')) ?? [])
      .map((bytes, i) => {
        const copy = new Uint8Array(bytes);
        if (fake.chunks === 'bent' && i === 0) copy[10]! ^= 1;
        return copy;
      });
    return jobRpc.chunk.response.encode({ v: 1, chunks: fake.chunks === 'none' ? [] : chunks });
  };
  const warnings: string[] = [];
  const log = { ...quietLogger, warn: (_: object, text: string) => void warnings.push(text) };
  const stragglers = { clock: steadyClock, waitMs: 1 };
  const deps = { clusterId, direct: { request: call }, voters, reachable, stragglers, log };
  return { found: await takeOver(deps, 9 as Term), asked, warnings };
}

const fakes = (...pairs: readonly (readonly [PeerId, Fake])[]) => new Map(pairs);

describe('a new leader that recovers the job table', () => {
  it('starts with an empty table if there is none', async () => {
    const { found } = await run([A, B, C], fakes());
    expect(found).toEqual({ table: EMPTY_TABLE, from: undefined, damaged: new Map() });
  });

  it('uses the replica with the highest term, then the highest version', async () => {
    const { found } = await run(
      [A, B, C],
      fakes(
        [A, { snapshot: sign(9, 3) }],
        [B, { snapshot: sign(4, 5) }],
        [C, { snapshot: sign(6, 5) }],
      ),
    );
    expect(found.from).toBe(C);
    expect(found.table).toEqual(tableOf(6));
  });

  it('does not wait for a slow voter once a majority has responded', async () => {
    const { found } = await run(
      [A, B, C],
      fakes([A, { hangs: true }], [C, { snapshot: sign(6, 5) }]),
    );
    expect(found.from).toBe(C);
  });

  it('needs responses from a majority of the voters', async () => {
    const known = fakes([A, { snapshot: sign(5, 3) }], [D, { snapshot: sign(5, 3) }]);
    const alone = run([A, B, C], known, [A, D]);
    await expect(alone).rejects.toMatchObject({ code: 'NO_QUORUM', details: { have: 1, need: 2 } });
    const silent = new Map(known).set(B, { fails: 'PEER_UNREACHABLE' });
    await expect(run([A, B, C], silent, [A, B, D])).rejects.toMatchObject({ code: 'NO_QUORUM' });
    const { found } = await run([A, B, C], known, [A, B, D]);
    expect(found.table.jobs.size).toBe(5);
  });

  it("uses a former voter's replica if it is newer and a voter has signed it", async () => {
    const known = fakes([A, { snapshot: sign(5, 3) }], [D, { snapshot: sign(7, 4) }]);
    expect((await run([A, B, leader.peerId], known, [A, B, D])).found.from).toBe(D);
  });

  it.each<[string, () => Fake]>([
    ['claims a newer leader', () => ({ fails: 'STALE_TERM' })],
    ['claims that the term has ended', () => ({ fails: 'LEADERSHIP_LOST' })],
    ['offers a table that no voter has signed', () => ({ snapshot: sign(5, 8) })],
  ])('ignores a non-voter that %s', async (_, fake) => {
    const fakes = new Map([
      [A, { snapshot: sign(1, 1) }],
      [D, fake()],
    ]);
    expect((await run([A, B, C], fakes, [A, B, C, D])).found.from).toBe(A);
  });

  it('ignores a table of a later term, which predates a rollback', async () => {
    const known = fakes([A, { snapshot: sign(5, 3) }], [D, { snapshot: sign(7, 99) }]);
    expect((await run([A, B, leader.peerId], known, [A, B, D])).found.from).toBe(A);
  });

  it('stops if a voter knows a newer leader', async () => {
    const late = run([A, B, C], fakes([B, { fails: 'STALE_TERM' }]));
    await expect(late).rejects.toMatchObject({ code: 'STALE_TERM' });
    const later = run([A, B, C], fakes([A, { snapshot: sign(5, 3), chunks: 'stale' }]));
    await expect(later).rejects.toMatchObject({ code: 'STALE_TERM' });
  });

  it.each(['bent', 'none', 'down'] as const)(
    'fetches a chunk again from another holder when the first one is %s',
    async (chunks) => {
      const snapshot = sign(60, 3);
      expect(snapshot.chunks.size).toBeGreaterThan(1);
      const known = fakes([A, { snapshot, chunks }], [B, { snapshot }], [C, { snapshot }]);
      const { found, asked } = await run([A, B, C], known);
      expect(found.table).toEqual(tableOf(60));
      expect(asked).toEqual([A, B]);
      expect(found.damaged).toEqual(new Map([[A, 1]]));
    },
  );

  it('also fetches chunks from members with an older replica', async () => {
    const batch = new TableBatch(tableOf(200), { term: 1 as Term, time: 5 });
    batch.apply({ type: 'assign', id: 'job-5', owner: leader.peerId });
    const newer = signSnapshot(batch.table, 3 as Term, leader, clusterId);
    const known = fakes([A, { snapshot: newer, chunks: 'bent' }], [B, { snapshot: sign(200, 3) }]);
    // The corrupted chunk is requested first. The table is complete only if B has that chunk.
    const outcome = await run([A, B, C], known);
    expect(outcome.asked).toContain(B);
    expect(outcome.found.table.version).toBeGreaterThanOrEqual(200);
  });

  it('does not count a voter with an incomplete replica', async () => {
    const broken: Fake = { snapshot: sign(60, 5), chunks: 'bent' };
    const known = fakes([A, broken], [B, { snapshot: sign(4, 4) }]);
    const { found } = await run([A, B, C], known);
    expect(found.from).toBe(B);
    await expect(run([A, B, C], known, [A, B])).rejects.toMatchObject({ code: 'NO_QUORUM' });
  });

  it('does not count a voter whose manifest has a newer schema or no valid signature', async () => {
    const newer = leader.seal(`bzzz/${clusterId}/snapshot/1`, encode({ schemaVersion: 2 }));
    for (const manifest of [newer, new Uint8Array(40)]) {
      const known = fakes([A, { manifest }], [B, { snapshot: sign(4, 4) }]);
      expect((await run([A, B, C], known)).found.from).toBe(B);
      await expect(run([A, B, C], known, [A, B])).rejects.toMatchObject({ code: 'NO_QUORUM' });
    }
  });
});

it.each([
  ['NOT_SUPPORTED', 0],
  ['PEER_UNREACHABLE', 0],
  ['DRAINING', 0],
  ['DISK_FAILED', 1],
  ['TIMEOUT', 1],
] as const)('a member that fails with %s causes %i warnings', async (fails, count) => {
  const { warnings } = await run([A, B, C], new Map([[C, { fails }]]));
  expect(warnings).toHaveLength(count);
});

it('does not blame a voter for an incomplete list when the term ends during the transfer', async () => {
  const fakes = new Map<PeerId, Fake>([[A, { snapshot: sign(3, 1), chunks: 'aborted' }]]);
  await expect(run([A, B, C], fakes)).rejects.toMatchObject({ code: 'LEADERSHIP_LOST' });
});
