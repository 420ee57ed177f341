/**
 * Runs the roster exchange (exchange.ts) over a stream, on both sides of a new connection.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock } from '../base/ports.ts';
import {
  type ExchangeEffect,
  type ExchangeInput,
  type ExchangeState,
  exchangeBegin,
  stepExchange,
} from './exchange.ts';
import type { RosterService } from './service.ts';
import type { FrameStream, Standing } from './types.ts';

export interface ExchangeDeps {
  readonly roster: RosterService;
  readonly clock: Clock;
  /** The peer that Noise authenticated. */
  readonly remote: PeerId;
  /** After this time the exchange fails with TIMEOUT. @default LIMITS.nonMemberMs */
  readonly timeoutMs?: number;
}

export interface ExchangeOutcome {
  /**
   * What the peer is by the newest roster. Always `stranger` while this node's roster has not
   * reached the checkpoint of its invitation.
   */
  readonly standing: Standing;
  /** What this node is by the peer's roster. */
  readonly judgedAs: Standing;
  /** Epoch of this node's chain at the end. */
  readonly epoch: Epoch;
}

type Verdict = NonNullable<ExchangeState['verdict']>;

/** With this many unsent frames, nothing more is read from a peer that does not read itself. */
const MAX_UNSENT_FRAMES = 4;

/**
 * Called by both sides. The caller has to close the stream, also after an error, to end a read that
 * may still be waiting.
 * @throws BAD_MESSAGE: the peer broke the protocol or refused. ROSTER_FORK: with both hashes.
 * TIMEOUT. DISK_FAILED. PEER_UNREACHABLE: the stream ended.
 */
export async function runExchange(
  stream: FrameStream,
  deps: ExchangeDeps,
): Promise<ExchangeOutcome> {
  const { clock, timeoutMs = LIMITS.nonMemberMs } = deps;
  let abandoned = false;
  let stopTimer = () => {};
  const late = new Promise<never>((_, reject) => {
    stopTimer = clock.after(timeoutMs, () => {
      abandoned = true;
      reject(new BzzzError('TIMEOUT', `the roster exchange with ${deps.remote} took too long`));
    });
  });
  const talk = exchangeFrames(stream, deps, () => abandoned);
  // After a time-out it still fails later on its own; the caller already has an error.
  talk.catch(() => {});
  try {
    return await Promise.race([talk, late]);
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
  let state = exchangeBegin;
  const inputs: ExchangeInput[] = [{ type: 'start' }];
  for (;;) {
    if (abandoned()) throw new BzzzError('TIMEOUT', 'the list of members was not fetched in time');
    const input = inputs.shift() ?? (await nextFrame(stream, outbox));
    const step = stepExchange(state, input, { chain: roster.chain, remote });
    state = step.state;
    for (const effect of step.effects) {
      if (effect.type === 'send') outbox.push(effect.frame);
      else if (effect.type === 'extend') inputs.push(await extend(roster, effect));
      else if (effect.type === 'fail') {
        // Send the refusal if possible. If the peer is gone, the original error matters.
        await outbox.flushed().catch(() => {});
        throw effect.error;
      } else {
        await outbox.flushed();
        await appendRemoval(roster, state.verdict);
        return outcome(deps, state.verdict);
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
): Promise<Extract<ExchangeInput, { type: 'extended' | 'refused' }>> {
  try {
    await roster.extend(effect.entries, effect.from);
    return { type: 'extended' };
  } catch (thrown) {
    return { type: 'refused', error: toBzzzError(thrown) };
  }
}

/**
 * Appends the entry that removed this node, if the peer learnt of it after its hello. If entries
 * before it are missing, the next exchange fetches them.
 */
async function appendRemoval(roster: RosterService, verdict: Verdict | undefined): Promise<void> {
  if (verdict?.removal === undefined || roster.standing !== 'member') return;
  const result = await extend(roster, { type: 'extend', entries: [verdict.removal] });
  if (result.type === 'refused' && result.error.code !== 'BAD_MESSAGE') throw result.error;
}

function outcome(deps: ExchangeDeps, verdict: Verdict | undefined): ExchangeOutcome {
  const { roster, remote } = deps;
  return {
    standing: roster.checkpointReached ? roster.view.standing(remote) : 'stranger',
    judgedAs: verdict?.standing ?? 'stranger',
    epoch: roster.view.epoch,
  };
}

/** Writes frames one by one in the background. If both sides only wrote, they would deadlock. */
class Outbox {
  readonly #stream: FrameStream;
  #tail: Promise<void> = Promise.resolve();
  #waiting: Promise<void>[] = [];

  constructor(stream: FrameStream) {
    this.#stream = stream;
  }

  push(frame: Uint8Array): void {
    const written = this.#tail.then(() => this.#stream.write(frame));
    this.#tail = written;
    this.#waiting.push(written);
    const drop = () => {
      this.#waiting = this.#waiting.filter((other) => other !== written);
    };
    // `below` and `flushed` report a failure, which stays in `#tail`.
    written.then(drop, drop);
  }

  /** Resolves when fewer than `limit` frames are unsent. @throws PEER_UNREACHABLE. */
  async below(limit: number): Promise<void> {
    while (this.#waiting.length >= limit) await this.#settled(this.#waiting[0]);
  }

  /** @throws PEER_UNREACHABLE. */
  flushed(): Promise<void> {
    return this.#settled(this.#tail);
  }

  async #settled(written: Promise<void> | undefined): Promise<void> {
    try {
      await written;
    } catch (thrown) {
      throw toBzzzError(thrown, 'PEER_UNREACHABLE');
    }
  }
}
