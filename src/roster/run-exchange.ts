/**
 * Runs the roster exchange over a stream. In the exchange, two newly connected hosts bring their
 * rosters (membership logs) up to date, and each then decides whether the other is a member. This
 * file performs the I/O for the state machine in exchange.ts.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import {
  type ExchangeEffect,
  type ExchangeInput,
  type ExchangeState,
  INITIAL_EXCHANGE_STATE,
  stepExchange,
} from './exchange.ts';
import type { RosterService } from './service.ts';
import type { FrameStream, MemberStatus } from './types.ts';

export interface ExchangeDeps {
  readonly roster: RosterService;
  readonly clock: Clock;
  /** The remote peer, as authenticated by Noise. */
  readonly remote: PeerId;
  /** After this time the exchange fails with TIMEOUT. @default LIMITS.nonMemberMs */
  readonly timeoutMs?: number;
}

export interface ExchangeOutcome {
  /**
   * The peer's status in the updated local roster. A joining host does not trust its roster until
   * the roster contains the entry named in the invitation (the checkpoint). Until then the status
   * is always `stranger` (non-member).
   */
  readonly status: MemberStatus;
  /** This node's status in the peer's roster. */
  readonly statusAtPeer: MemberStatus;
  /** The epoch (index of the newest entry) of the local roster after the exchange. */
  readonly epoch: Epoch;
}

type PeerDecision = NonNullable<ExchangeState['decision']>;

/** Backpressure: stop reading from a peer that has left this many frames unread. */
const MAX_UNSENT_FRAMES = 4;

/**
 * Runs one side of the exchange. The caller must close the stream afterwards, even after an error,
 * to end any pending read.
 * @throws BAD_MESSAGE if the peer broke the protocol or refused; PEER_UNREACHABLE if the stream
 * ended; ROSTER_FORK, TIMEOUT or DISK_FAILED.
 */
export async function runExchange(
  stream: FrameStream,
  deps: ExchangeDeps,
): Promise<ExchangeOutcome> {
  const { clock, timeoutMs = LIMITS.nonMemberMs } = deps;
  let abandoned = false;
  let stopTimer = () => {};
  const timeout = new Promise<never>((_, reject) => {
    stopTimer = clock.after(timeoutMs, () => {
      abandoned = true;
      reject(new BzzzError('TIMEOUT', `roster exchange with ${deps.remote} timed out`));
    });
  });
  const exchange = exchangeFrames(stream, deps, () => abandoned);
  // After a timeout this promise rejects too, but the caller already has an error.
  exchange.catch(() => {});
  try {
    return await Promise.race([exchange, timeout]);
  } finally {
    stopTimer();
  }
}

async function exchangeFrames(
  stream: FrameStream,
  deps: ExchangeDeps,
  abandoned: () => boolean,
): Promise<ExchangeOutcome> {
  const { roster, remote } = deps;
  const outbox = new Outbox(stream);
  let state = INITIAL_EXCHANGE_STATE;
  const inputs: ExchangeInput[] = [{ type: 'start' }];
  for (;;) {
    if (abandoned()) throw new BzzzError('TIMEOUT', 'timed out fetching the roster');
    const input = inputs.shift() ?? (await nextFrame(stream, outbox));
    const step = stepExchange(state, input, { chain: roster.chain, remote });
    state = step.state;
    for (const effect of step.effects) {
      if (effect.type === 'send') outbox.push(effect.frame);
      else if (effect.type === 'extend') inputs.push(await extend(roster, effect, remote));
      else if (effect.type === 'fail') {
        // Try to deliver the refusal. If the peer is gone, report the original error instead.
        await outbox.flushed().catch(() => {});
        throw effect.error;
      } else {
        await outbox.flushed();
        await appendRemoval(roster, state.decision);
        roster.agreesWith(remote);
        return outcome(deps, state.decision);
      }
    }
  }
}

async function nextFrame(stream: FrameStream, outbox: Outbox): Promise<ExchangeInput> {
  await outbox.below(MAX_UNSENT_FRAMES);
  try {
    return { type: 'frame', bytes: await stream.read() };
  } catch (thrown) {
    throw toBzzzError(thrown, 'PEER_UNREACHABLE');
  }
}

async function extend(
  roster: RosterService,
  effect: Extract<ExchangeEffect, { type: 'extend' }>,
  sender?: PeerId,
): Promise<Extract<ExchangeInput, { type: 'extended' | 'refused' }>> {
  try {
    await roster.extend(effect.entries, effect.from, sender);
    return { type: 'extended' };
  } catch (thrown) {
    return { type: 'refused', error: toBzzzError(thrown) };
  }
}

/**
 * Appends the entry that removed this node, if the peer sent one with its final message. The peer
 * may have learned of that entry only after the exchange began. If earlier entries are missing, the
 * next exchange fetches them.
 */
async function appendRemoval(
  roster: RosterService,
  decision: PeerDecision | undefined,
): Promise<void> {
  if (decision?.removal === undefined || roster.status !== 'member') return;
  const result = await extend(roster, { type: 'extend', entries: [decision.removal] });
  if (result.type === 'refused' && result.error.code !== 'BAD_MESSAGE') throw result.error;
}

function outcome(deps: ExchangeDeps, decision: PeerDecision | undefined): ExchangeOutcome {
  const { roster, remote } = deps;
  return {
    status: roster.checkpointReached ? roster.view.statusOf(remote) : 'stranger',
    statusAtPeer: decision?.standing ?? 'stranger',
    epoch: roster.view.epoch,
  };
}

/**
 * Writes frames in order in the background. If each side waited for its writes before reading, the
 * two could deadlock.
 */
class Outbox {
  readonly #stream: FrameStream;
  readonly #writes = new SerialQueue();
  /** The unfinished writes, oldest first. They never reject. */
  readonly #unsent: Promise<void>[] = [];
  /** The first write error. All later frames are dropped. */
  #failure: BzzzError | undefined;

  constructor(stream: FrameStream) {
    this.#stream = stream;
  }

  push(frame: Uint8Array): void {
    this.#unsent.push(this.#writes.run(() => this.#write(frame)));
  }

  /** Resolves when fewer than `limit` frames are unsent. @throws PEER_UNREACHABLE. */
  async below(limit: number): Promise<void> {
    while (this.#unsent.length >= limit) {
      await this.#unsent[0];
      if (this.#failure !== undefined) throw this.#failure;
    }
  }

  /** @throws PEER_UNREACHABLE. */
  async flushed(): Promise<void> {
    await this.#writes.idle();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #write(frame: Uint8Array): Promise<void> {
    try {
      if (this.#failure === undefined) await this.#stream.write(frame);
    } catch (thrown) {
      this.#failure = toBzzzError(thrown, 'PEER_UNREACHABLE');
    }
    void this.#unsent.shift();
  }
}
