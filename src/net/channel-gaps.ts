/**
 * Loss detection for channels, with sequence numbers and tail loss probes.
 *
 * Each process numbers the messages that it publishes, on all channels together. A receiver keeps a
 * message that overtook another in a reorder buffer, and reports a gap if the other does not follow.
 * No later message reveals the loss of the last one, so the sender also reports its latest number
 * over the direct stream, until each member has acknowledged it.
 *
 * Numbers are not stored. Nobody knows the last number of a process that has ended, so a restart
 * counts as a gap.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../base/brands.ts';
import { equalBytes } from '../base/bytes.ts';
import { field, wireObject } from '../base/codec.ts';
import { errorText } from '../base/errors.ts';
import { graceMs } from '../base/overload.ts';
import type { Clock, Direct, Env } from '../base/ports.ts';
import { messageCodec, rpc } from '../base/rpc.ts';
import { Timer } from '../base/task.ts';

/** How long a receiver waits for the next message in sequence, once it knows that there is one. */
const REORDER_MS = 2_000;
/** The most messages held for one sender. It exceeds the largest burst that a host publishes. */
const REORDER_MESSAGES = 128;
/** The delay between a publish and its report, and between attempts to report. */
const REPORT_MS = 1_000;
export const RUN_BYTES = 8;

/** A position in the sequence of one process's messages. */
export interface Sequence {
  /** The random ID of the process. The boot counter can repeat after a restore. */
  readonly run: Uint8Array;
  /** The host's boot counter, which is 1 if no earlier process can have published. */
  readonly boot: number;
  /** The number of messages that the process has published. */
  readonly count: number;
}

export const sequenceSchema = wireObject({
  run: field.bytesUpTo(RUN_BYTES),
  boot: z.int().min(0),
  count: z.int().min(0),
});

export const tailRpc = rpc<Sequence, object>(
  'channel/tail',
  messageCodec('channel tail', sequenceSchema, 4_096),
  messageCodec('channel tail response', wireObject({}), 4_096),
);

export interface ReorderDeps<Message> {
  readonly clock: Clock;
  readonly deliver: (message: Message) => void;
  readonly onGap: () => void;
}

/** Delivers one sender's messages, and reports a gap before any message that follows it. */
export class ReorderBuffer<Message> {
  readonly #deps: ReorderDeps<Message>;
  /** The messages that wait for an earlier one, by number. */
  readonly #held = new Map<number, Message>();
  /** Pending exactly while `#settled < #published`. */
  readonly #timer: Timer;
  #run: Uint8Array | undefined;
  /** Every message up to this number was delivered, or was published before a reported gap. */
  #settled = 0;
  /** The highest number that the sender is known to have used. */
  #published = 0;

  constructor(deps: ReorderDeps<Message>) {
    this.#deps = deps;
    this.#timer = new Timer(deps.clock);
  }

  /** Takes a message, or without one the sender's report of its latest number. */
  receive({ run, boot, count }: Sequence, message?: Message): void {
    if (this.#run === undefined || !equalBytes(run, this.#run)) {
      const unseen = message === undefined ? count : count - 1;
      this.#skipMissing();
      if (this.#run !== undefined || boot > 1 || unseen > 0) this.#deps.onGap();
      this.#run = run;
      this.#settled = this.#published = unseen;
    }
    this.#published = Math.max(this.#published, count);
    if (message !== undefined) {
      // A message that was given up for lost is still delivered. Gossipsub filters duplicates.
      if (count <= this.#settled) this.#deps.deliver(message);
      else this.#held.set(count, message);
    }
    this.#deliverConsecutive();
    if (this.#held.size > REORDER_MESSAGES) this.#skipMissing();
    if (this.#settled < this.#published && !this.#timer.isPending) {
      this.#timer.set(REORDER_MS + graceMs(this.#deps.clock), () => this.#skipMissing());
    }
  }

  stop(): void {
    this.#timer.clear();
  }

  #deliverConsecutive(): void {
    for (;;) {
      const next = this.#held.get(this.#settled + 1);
      if (next === undefined) return;
      this.#held.delete(++this.#settled);
      // Progress restarts the timeout, so a backlog on a slow link is not taken for a loss.
      this.#timer.clear();
      this.#deps.deliver(next);
    }
  }

  /** Stops waiting: delivers the held messages, and reports each gap in its place. */
  #skipMissing(): void {
    this.#timer.clear();
    for (const [count, message] of [...this.#held].sort(([a], [b]) => a - b)) {
      if (count > this.#settled + 1) this.#deps.onGap();
      this.#settled = count;
      this.#deps.deliver(message);
    }
    this.#held.clear();
    if (this.#settled < this.#published) this.#deps.onGap();
    this.#settled = this.#published;
  }
}

export interface TailReporterDeps extends Pick<Env, 'clock' | 'log'> {
  readonly direct: Pick<Direct, 'request'>;
  readonly latest: () => Sequence;
}

/** The reports on one connection to a member. */
interface Recipient {
  acknowledged?: number;
  isInFlight: boolean;
}

/** Reports this process's latest number. It has no timer while all recipients are up to date. */
export class TailReporter {
  readonly #deps: TailReporterDeps;
  readonly #recipients = new Map<PeerId, Recipient>();
  readonly #timer: Timer;

  constructor(deps: TailReporterDeps) {
    this.#deps = deps;
    this.#timer = new Timer(deps.clock);
  }

  /** Reports to a member that has connected, even if this process has published nothing. */
  add(peer: PeerId): void {
    const recipient: Recipient = { isInFlight: false };
    this.#recipients.set(peer, recipient);
    void this.#report(peer, recipient);
  }

  delete(peer: PeerId): void {
    this.#recipients.delete(peer);
  }

  reportSoon(): void {
    if (this.#timer.isPending || this.#recipients.size === 0) return;
    this.#timer.set(REPORT_MS, () => {
      for (const [peer, recipient] of this.#recipients) void this.#report(peer, recipient);
    });
  }

  stop(): void {
    this.#recipients.clear();
    this.#timer.clear();
  }

  async #report(peer: PeerId, recipient: Recipient): Promise<void> {
    const { direct, latest, log } = this.#deps;
    const sequence = latest();
    if (recipient.isInFlight || recipient.acknowledged === sequence.count) return;
    recipient.isInFlight = true;
    try {
      await tailRpc.call(direct, peer, sequence);
      recipient.acknowledged = sequence.count;
    } catch (thrown) {
      log.debug({ peer, error: errorText(thrown) }, 'failed to report the last channel message');
    }
    recipient.isInFlight = false;
    if (recipient.acknowledged !== latest().count) this.reportSoon();
  }
}
