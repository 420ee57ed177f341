/**
 * Tests the client side of requests to the leader, in virtual time. The local node is ada, the
 * voters are ada, ben and cyd, and each test scripts the leader's responses.
 */
import { describe, expect, it, vi } from 'vitest';
import type { Epoch, PeerId, Term } from '../../src/base/brands.ts';
import { BzzzError, type ErrorCode } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { Direct, Signer } from '../../src/base/ports.ts';
import { LeaderRequests } from '../../src/election/leader-requests.ts';
import { LeaderWatch } from '../../src/election/leader-watch.ts';
import { leaderWire } from '../../src/election/leader-wire.ts';
import type { ElectionInput } from '../../src/election/machine/types.ts';
import { PendingElectionRequests } from '../../src/election/pending-requests.ts';
import type { Change } from '../../src/roster/entry.ts';
import { RosterService } from '../../src/roster/service.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  cyd,
  dov,
  eve,
  genesisOf,
  promote,
} from '../roster/support.ts';
import { memoryKeyValue, quietLogger, testClock } from '../support/world.ts';

const HISTORY = [admit(ben), promote(ben), admit(cyd), promote(cyd), admit(dov)];
const NEXT_EPOCH = (HISTORY.length + 1) as Epoch;
const CHANGE_TIMEOUT_MS = 1_000;
const LEADER_WAIT_MS = 500;

const failure = (code: ErrorCode): BzzzError => new BzzzError(code, 'scripted failure');

async function setUp(leader: Signer | undefined) {
  const clock = testClock();
  const log = quietLogger;
  const roster = await RosterService.open(
    { genesis: genesisOf().bytes },
    { store: memoryKeyValue(), signer: ada, clock, log },
  );
  await roster.extend(bytesOf(chainWith(HISTORY)));
  const watch = new LeaderWatch(clock, (error) => {
    throw error;
  });
  const elect = ({ peerId }: Signer, term: number): void =>
    watch.set({ leader: peerId, term: term as Term });
  if (leader !== undefined) elect(leader, 1);
  /** The inputs of the local machine, which completes no request unless the test does. */
  const inputs: ElectionInput[] = [];
  const pending = new PendingElectionRequests(clock, (input) => inputs.push(input) > 0);
  const request = vi.fn<Direct['request']>(async () => new Uint8Array());
  const exchange = vi.fn<(peer: PeerId) => Promise<void>>(async () => {});
  const requests = new LeaderRequests({
    self: ada.peerId,
    roster,
    direct: { request, connected: () => [ben.peerId, cyd.peerId] },
    clock,
    log,
    watch,
    requests: pending,
    exchange,
    changeTimeoutMs: CHANGE_TIMEOUT_MS,
    leaderWaitMs: LEADER_WAIT_MS,
  });
  /** Appends the entry for `change`, as a roster exchange would. */
  const append = async (change: Change): Promise<void> =>
    void (await roster.extend(bytesOf(chainWith([...HISTORY, change]))));
  /** Advances the clock in steps of 1 ms until the promise settles. */
  async function run<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    const settle = () => (settled = true);
    promise.then(settle, settle);
    for (;;) {
      await new Promise(setImmediate);
      if (settled) return promise;
      if (clock.now() > 10 * CHANGE_TIMEOUT_MS) throw new Error('the request never ended');
      clock.advance(1);
    }
  }
  return { clock, requests, request, exchange, inputs, pending, elect, append, run };
}

describe('a roster change whose response was lost', () => {
  it.each<Change>([
    admit(eve),
    promote(dov),
    { kind: 'demote', peer: cyd.peerId },
    { kind: 'remove', peer: dov.peerId, reason: 'removed' },
  ])('succeeds if the retry is refused because it was applied: $kind', async (change) => {
    const { requests, request, exchange, append, run } = await setUp(ben);
    request.mockRejectedValueOnce(failure('TIMEOUT')).mockRejectedValue(failure('CONFLICT'));
    exchange.mockImplementation(() => append(change));
    expect(await run(requests.propose(change, undefined))).toBe(NEXT_EPOCH);
    expect(exchange.mock.calls).toEqual([[ben.peerId]]);
  });

  it('fails with the refusal if the roster cannot be synced', async () => {
    const { requests, request, exchange, run } = await setUp(ben);
    request.mockRejectedValueOnce(failure('TIMEOUT')).mockRejectedValue(failure('CONFLICT'));
    exchange.mockRejectedValue(failure('PEER_UNREACHABLE'));
    await expect(run(requests.propose(admit(eve), undefined))).rejects.toMatchObject({
      code: 'CONFLICT',
    });
  });
});

describe('a roster change that the leader confirms without sending the entry', () => {
  const confirmation = leaderWire.proposed.encode({ epoch: NEXT_EPOCH, entries: [] });

  it('resolves when the entry arrives', async () => {
    const { clock, requests, request, exchange, append, run } = await setUp(ben);
    request.mockResolvedValue(confirmation);
    clock.after(300, () => void append(admit(eve)));
    expect(await run(requests.propose(admit(eve), undefined))).toBe(NEXT_EPOCH);
    expect(clock.now()).toBe(300);
    expect(exchange.mock.calls).toEqual([[ben.peerId]]);
  });

  it('times out if the entry never arrives', async () => {
    const { clock, requests, request, run } = await setUp(ben);
    request.mockResolvedValue(confirmation);
    await expect(run(requests.propose(admit(eve), undefined))).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining(`epoch ${NEXT_EPOCH}`),
    });
    expect(clock.now()).toBe(CHANGE_TIMEOUT_MS);
  });
});

describe('a roster change', () => {
  it('is not sent to a leader that is no longer a member', async () => {
    const { requests, request, run } = await setUp(eve);
    await expect(run(requests.propose(promote(dov), undefined))).rejects.toMatchObject({
      code: 'TIMEOUT',
      cause: { code: 'NOT_LEADER' },
    });
    expect(request).not.toHaveBeenCalled();
  });

  it('is abandoned in the local machine when it times out', async () => {
    const { requests, inputs, run } = await setUp(ada);
    await expect(run(requests.proposeLocally(admit(eve), undefined, 100))).rejects.toMatchObject({
      code: 'TIMEOUT',
    });
    expect(inputs).toMatchObject([
      { type: 'propose', id: '1' },
      { type: 'abandon', id: '1' },
    ]);
  });

  it('determines the longest request time, together with the transport timeout', async () => {
    const { requests } = await setUp(ben);
    expect(requests.longestMs).toBe(CHANGE_TIMEOUT_MS + LIMITS.directRequestMs);
  });
});

describe('a transfer', () => {
  it('times out if no new leader appears after the old one agreed', async () => {
    const { clock, requests, run } = await setUp(ben);
    await expect(run(requests.transfer(undefined, true))).rejects.toMatchObject({
      code: 'TIMEOUT',
    });
    expect(clock.now()).toBe(LEADER_WAIT_MS);
  });

  it('succeeds as soon as the chosen voter replaces a silent leader', async () => {
    const { clock, requests, request, elect, run } = await setUp(ben);
    request.mockReturnValue(new Promise(() => {}));
    clock.after(10, () => elect(cyd, 2));
    expect(await run(requests.transfer(cyd.peerId, true))).toEqual({ leader: cyd.peerId, term: 2 });
    expect(request).toHaveBeenCalledTimes(1);
  });

  it('is repeated if another voter replaces a silent leader', async () => {
    const { clock, requests, request, elect, run } = await setUp(ben);
    request.mockReturnValueOnce(new Promise(() => {}));
    clock.after(10, () => elect(cyd, 2));
    clock.after(20, () => elect(ada, 3));
    expect(await run(requests.transfer(ada.peerId, true))).toEqual({ leader: ada.peerId, term: 3 });
    expect(request.mock.calls.map(([to]) => to)).toEqual([ben.peerId, cyd.peerId]);
  });

  it('fails with NO_LEADER if no leader is elected in time', async () => {
    const { requests, run } = await setUp(undefined);
    await expect(run(requests.transfer(undefined, true))).rejects.toMatchObject({
      code: 'NO_LEADER',
    });
  });
});

describe('a step-down', () => {
  it('succeeds as soon as a silent leader is replaced, and spares the successor', async () => {
    const { clock, requests, request, elect, run } = await setUp(ben);
    request.mockReturnValue(new Promise(() => {}));
    clock.after(10, () => elect(cyd, 2));
    expect(await run(requests.stepDown())).toEqual({ term: 1 });
    expect(request).toHaveBeenCalledTimes(1);
  });

  it('is retried with the next leader after NOT_LEADER', async () => {
    const { clock, requests, request, elect, run } = await setUp(ben);
    request.mockRejectedValueOnce(failure('NOT_LEADER'));
    clock.after(10, () => elect(cyd, 2));
    expect(await run(requests.stepDown())).toEqual({ term: 2 });
    expect(request.mock.calls.map(([to]) => to)).toEqual([ben.peerId, cyd.peerId]);
  });

  it('goes to the local machine if this node leads', async () => {
    const { clock, requests, request, inputs, pending, run } = await setUp(ada);
    clock.after(10, () => pending.done('1', NEXT_EPOCH));
    expect(await run(requests.stepDown())).toEqual({ term: 1 });
    expect(inputs).toEqual([{ type: 'step-down', id: '1' }]);
    expect(request).not.toHaveBeenCalled();
  });
});

describe('the handover at shutdown', () => {
  it('retries a refused transfer, and gives up at the deadline', async () => {
    const { clock, requests, inputs, pending, run } = await setUp(ada);
    clock.after(10, () => pending.refused('1', failure('PEER_UNREACHABLE')));
    await run(requests.handOver(200));
    expect(inputs.filter(({ type }) => type === 'transfer')).toHaveLength(2);
    expect(Math.abs(clock.now() - 200)).toBeLessThanOrEqual(25);
  });

  it('gives up immediately once the machine has stopped', async () => {
    const { clock, requests, pending, run } = await setUp(ada);
    clock.after(10, () => pending.end(failure('DRAINING')));
    await run(requests.handOver(200));
    expect(clock.now()).toBe(10);
  });
});
