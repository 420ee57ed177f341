/**
 * A reliable message channel to one member, on top of libp2p streams that may break. It sends
 * messages and requests, reopens lost streams with exponential back-off, and dispatches received
 * frames to handlers. `DirectSession` does the numbering and deduplication that give exactly-once
 * delivery. A link wraps one stream. A note is a best-effort message that is never retransmitted.
 *
 * Either side may open a stream, and both sides read from all streams. Both write to the newest
 * stream that the side with the smaller peer id opened, so they need not negotiate. Until such a
 * stream exists, they write to any stream. Once it exists, the side with the larger id closes the
 * stream that it opened itself.
 * @module
 */

import type { Stream } from '@libp2p/interface';
import { backoff } from '../../base/backoff.ts';
import type { PeerId } from '../../base/brands.ts';
import type { Topic } from '../../base/budgets.ts';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { NOTHING_LOST } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Cancel } from '../../base/ports.ts';
import { progressDeadline, slowestMs } from '../../base/progress-deadline.ts';
import { Timer } from '../../base/task.ts';
import { HandlerCalls, type HandlerCallsDeps, type Request } from './handler-calls.ts';
import { DirectInbox, type InboxOptions } from './inbox.ts';
import { DirectLink, type LinkOptions } from './link.ts';
import { DirectSession, type Run, type SessionOptions } from './session.ts';
import { type DataFrame, type Frame, type Hello, type Payload, sizeOf } from './wire.ts';

/** Frame and stream statistics, summed over all peers. */
export interface DirectCounters {
  dropped: number;
  expired: number;
  repeated: number;
  duplicates: number;
  /** Streams closed because of an invalid, oversized or slow frame. */
  faults: number;
  /** Streams closed because their messages came faster than they were handled. */
  overloads: number;
  /** Outgoing notes dropped because no stream was writable. */
  lostNotes: number;
  /** Received notes that had no handler, or whose handler failed. */
  idleNotes: number;
}

export interface ChannelOptions {
  readonly self: PeerId;
  readonly peer: PeerId;
  readonly run: Run;
  /** Sequence numbers and request IDs start above this number. */
  readonly lastUsed: number;
  readonly session: SessionOptions;
  readonly inbox: InboxOptions;
  readonly link: LinkOptions;
}

export interface ChannelDeps extends HandlerCallsDeps {
  readonly counters: DirectCounters;

  /** Opens a stream over an existing connection. */
  readonly open: () => Promise<Stream>;
  /** Called when frames of any kind arrive. */
  readonly onFrames: (count: number) => void;
  readonly onLiveChange: (live: boolean) => void;
  readonly anomaly: (kind: 'two-runs' | 'boot-not-higher') => void;
  /** Called when the peer violates the stream protocol. */
  readonly onFault: (reason: BzzzError) => void;
}

interface Call {
  accepted: boolean;
  /** Extends the timeout, for a topic in `BULK_TOPICS`. */
  readonly advance?: (bytes: number) => void;
  readonly finish: (result: Uint8Array | BzzzError) => void;
}

/** A stream that stayed open this long resets the back-off. */
const STABLE_MS = 2_000;
/** The side with the larger peer id waits this long for the other side to open the first stream. */
const YIELD_MS = 300;
/** The most streams open at once. */
const MAX_LINKS = 4;
/** Delayed ack: how long an acknowledgement waits for another frame to piggyback on. */
const ACK_MS = 40;
/** Back-off before a lost stream is reopened. */
const REOPEN_MS = { first: 25, longest: 2_000 };
/** Acknowledge at once after this many frames, so that the sender's queue does not fill up. */
const ACK_FRAMES = 32;
/** Frames are batched into writes of about this size. */
const WRITE_BYTES = 32_768;

/**
 * The topics with large pages. Their timeout is an idle timeout, which any incoming large frame
 * extends, because the response may be queued behind that frame. Other requests keep a total
 * timeout, so that a peer cannot delay an election or a quorum by sending data.
 */
const BULK_TOPICS: ReadonlySet<string> = new Set<Topic>([
  'access/sync',
  'ca/sync',
  'jobs/chunk',
  'jobs/store',
  'mpc/certs',
  'mpc/change',
  'mpc/fetch',
  'mpc/host-seal',
  'mpc/receipts',
  'mpc/seal-sets',
  'versions/follow',
  'versions/get',
  'versions/ids',
]);
/** Limits the extension, because unrelated frames could otherwise renew it forever. */
const BULK_MS = slowestMs(2 * LIMITS.directFrameBytes);

const tooMany = (what: string): BzzzError =>
  new BzzzError('TOO_LARGE', `too many concurrent ${what}`, {
    why: 'each host limits the number that it handles at the same time',
    hint: 'no action is needed: undelivered messages are sent again',
  });

/** A channel lives for as long as its peer is a member, across reconnections. */
export class DirectChannel {
  /** When part of an incomplete frame last arrived, on the monotonic clock. */
  lastProgressAt = Number.NEGATIVE_INFINITY;
  readonly #options: ChannelOptions;
  readonly #deps: ChannelDeps;
  readonly #session: DirectSession;
  readonly #inbox: DirectInbox;
  readonly #handlers: HandlerCalls;

  readonly #links = new Set<DirectLink>();
  readonly #openedAt = new Map<DirectLink, number>();
  /** Per link, the number of received frames not yet acknowledged. */
  readonly #unacked = new Map<DirectLink, number>();
  readonly #ackTimer: Timer;
  #isFlushScheduled = false;
  /** Sent frames awaiting acknowledgement, by sequence number. */
  readonly #waiting = new Map<number, { cancel: Cancel; settle: (error?: BzzzError) => void }>();
  readonly #calls = new Map<number, Call>();
  #current: DirectLink | undefined;
  #nextCall: number;
  #isConnected = false;
  #opening = false;
  #failures = 0;
  readonly #retry: Timer;
  #closed: BzzzError | undefined;

  constructor(options: ChannelOptions, deps: ChannelDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#retry = new Timer(deps.clock);
    this.#ackTimer = new Timer(deps.clock);
    this.#session = new DirectSession(options.run, options.session, options.lastUsed);
    this.#nextCall = options.lastUsed + 1;
    this.#handlers = new HandlerCalls(options.peer, deps);

    this.#inbox = new DirectInbox(options.inbox, {
      ...deps,
      onSlow: (topic) =>
        deps.log.warn(
          { peer: options.peer, topic, hint: 'check the CPU and disk load on this host' },
          'this host is slow to process messages from another host',
        ),
    });
  }

  get live(): boolean {
    return this.#current !== undefined;
  }

  /** The highest sequence number or request ID so far. */
  get lastUsed(): number {
    return Math.max(this.#session.lastUsed, this.#nextCall - 1);
  }

  get peerBoot(): number | undefined {
    return this.live ? this.#session.peerBoot : undefined;
  }

  /** Call when the first connection to the member opens or the last one closes. */
  setConnected(isConnected: boolean): void {
    this.#isConnected = isConnected;
    this.#failures = 0;
    if (isConnected) this.#schedule(this.#hasSmallerId() ? 0 : YIELD_MS);
    else this.#retry.clear();
  }

  /** Takes over a stream that either side opened. */
  adopt(stream: Stream, opener: 'self' | 'peer'): void {
    if (this.#closed !== undefined || this.#links.size >= MAX_LINKS) {
      stream.abort(this.#closed ?? tooMany(`streams to ${this.#options.peer}`));
      return;
    }
    const link = new DirectLink(stream, opener, this.#options.link, {
      ...this.#deps,
      hello: this.#session.hello(),
      events: {
        onHello: (_from, hello) => this.#onHello(hello),
        frames: (from, frames) => this.#onFrames(from, frames),
        progress: (bytes) => this.#onProgress(bytes),
        drained: (from) => this.#onDrained(from),
        closed: (from, fault) => this.#onClosed(from, fault),
      },
    });
    this.#links.add(link);
    this.#openedAt.set(link, this.#deps.clock.now());
    link.start();
  }

  /** Resets all streams. They reopen automatically. */
  reset(reason: BzzzError): void {
    for (const link of [...this.#links]) link.abort(reason);
  }

  /**
   * Sends a best-effort message.
   * @returns false if it was dropped.
   */
  note(topic: string, body: Uint8Array): boolean {
    const written = this.#current?.note({ kind: 'note', topic, body }) ?? false;
    if (!written) this.#deps.counters.lostNotes++;
    return written;
  }

  send(topic: string, body: Uint8Array, ttlMs: number): Promise<void> {
    const payload = { kind: 'msg', topic, body: new Uint8Array(body) } as const;
    return new Promise((resolve, reject) => {
      this.#enqueue(payload, ttlMs, (error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  request(topic: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const id = this.#nextCall++;
    const payload = { kind: 'request', id, topic, body: new Uint8Array(body) } as const;
    const { clock } = this.#deps;
    const { peer } = this.#options;
    // The progress of the request itself is not visible, so it gets time at the minimum rate.
    const idle =
      BULK_TOPICS.has(topic) && this.live
        ? progressDeadline(clock, { idleMs: timeoutMs + slowestMs(body.length) })
        : undefined;
    const totalMs = timeoutMs + (idle ? BULK_MS : 0);
    return new Promise((resolve, reject) => {
      const cancel = clock.after(totalMs, () => {
        const error = new BzzzError('TIMEOUT', `${topic} request to ${peer} timed out`);
        this.#calls.get(id)?.finish(error);
      });
      const finish = (result: Uint8Array | BzzzError): void => {
        cancel();
        idle?.end();
        if (!this.#calls.delete(id)) return;
        if (result instanceof BzzzError) reject(result);
        else resolve(result);
      };
      const call: Call = { accepted: false, finish, ...(idle && { advance: idle.advance }) };
      this.#calls.set(id, call);
      // The queued frame expires 1 ms before the request times out, so that the caller gets
      // different errors for "not delivered" and "no response".
      const expire = this.#enqueue(payload, totalMs - 1, (error) => {
        if (error === undefined) call.accepted = true;
        else finish(error);
      });
      idle?.signal.addEventListener('abort', () => {
        if (call.accepted) finish(idle.signal.reason);
        else expire?.(timeoutMs);
      });
    });
  }

  /** Closes all streams and fails all pending calls with `reason`. */
  close(reason: BzzzError): void {
    this.#closed = reason;
    this.#retry.clear();
    this.#ackTimer.clear();
    this.#unacked.clear();
    for (const [seq, { cancel, settle }] of [...this.#waiting]) {
      cancel();
      this.#waiting.delete(seq);
      this.#session.drop(seq);
      settle(reason);
    }
    for (const call of [...this.#calls.values()]) call.finish(reason);
    for (const link of [...this.#links]) link.close();
  }

  // -- sending

  /** @returns a function that expires the frame early, if it was queued. */
  #enqueue(
    payload: Payload,
    ttlMs: number,
    settle: (error?: BzzzError) => void,
  ): ((afterMs: number) => void) | undefined {
    const { peer } = this.#options;
    if (this.#closed !== undefined) {
      settle(this.#closed);
      return undefined;
    }
    const seq = this.#session.enqueue(payload);
    if (seq === undefined) {
      this.#deps.counters.dropped++;
      settle(new BzzzError('PEER_UNREACHABLE', `the send queue for ${peer} is full`));
      return undefined;
    }
    const expire = (afterMs: number): void => {
      cancel();
      this.#waiting.delete(seq);
      this.#session.drop(seq);
      this.#deps.counters.expired++;
      settle(
        new BzzzError(
          'PEER_UNREACHABLE',
          `${peer} did not acknowledge a message within ${afterMs} ms`,
        ),
      );
    };
    const cancel = this.#deps.clock.after(ttlMs, () => expire(ttlMs));
    this.#waiting.set(seq, { cancel, settle });
    this.#flushSoon();
    if (this.#current === undefined && this.#failures === 0) this.#schedule(0);
    return expire;
  }

  /**
   * Defers sending to the end of this event-loop turn, to batch frames. Pending promise callbacks
   * run first, so any disk write by the caller starts first and overlaps with the sending.
   */
  #flushSoon(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    queueMicrotask(() => {
      process.nextTick(() => {
        this.#isFlushScheduled = false;
        this.#flush();
      });
    });
  }

  #flush(): void {
    while (this.#current?.writable === true) {
      const frames = this.#nextFrames();
      if (frames.length === 0) return;
      this.#current.write(...this.#takeAck(this.#current), ...frames);
    }
  }

  #nextFrames(): readonly Frame[] {
    const frames: Frame[] = [];
    for (let size = 0; size < WRITE_BYTES;) {
      const frame = this.#session.next();
      if (frame === undefined) break;
      frames.push(frame);
      size += sizeOf(frame);
    }
    return frames;
  }

  #settle(acked: readonly number[]): void {
    for (const seq of acked) {
      const waiting = this.#waiting.get(seq);
      this.#waiting.delete(seq);
      waiting?.cancel();
      waiting?.settle();
    }
  }

  // -- receiving

  #onProgress(bytes: number): void {
    this.lastProgressAt = this.#deps.clock.now();
    for (const call of this.#calls.values()) call.advance?.(bytes);
  }

  #onFrames(link: DirectLink, frames: readonly Frame[]): void {
    const { instance } = link;
    if (instance === undefined) return;
    this.#deps.onFrames(frames.length);
    let toAcknowledge = 0;
    for (const frame of frames) {
      if (frame.kind === 'hello')
        throw new BzzzError('BAD_MESSAGE', 'received a duplicate hello frame');
      if (frame.kind === 'note') {
        if (this.#handlers.handleNote(frame)) continue;
        this.#overloaded(link, 'best-effort messages');
        return;
      }
      if (frame.kind === 'ack') {
        this.#settle(this.#session.acknowledge(frame.seq));
      } else if (!this.#session.isNew(instance, frame.seq)) {
        this.#deps.counters.duplicates++;
        toAcknowledge++;
      } else if (this.#deliver(frame)) {
        this.#session.delivered(instance, frame.seq);
        toAcknowledge++;
      } else {
        this.#overloaded(link, 'messages');
        return;
      }
    }
    if (toAcknowledge > 0) this.#scheduleAck(link, toAcknowledge);
  }

  #overloaded(link: DirectLink, what: string): void {
    this.#deps.counters.overloads++;
    const { peer } = this.#options;
    link.abort(tooMany(`${what} from ${peer}`));
  }

  /** Schedules an acknowledgement: with the next outgoing frame, or alone after `ACK_MS`. */
  #scheduleAck(link: DirectLink, frames: number): void {
    // A handler may have closed the link.
    if (!this.#links.has(link)) return;
    const unacked = (this.#unacked.get(link) ?? 0) + frames;
    this.#unacked.set(link, unacked);
    if (unacked >= ACK_FRAMES) this.#acknowledge(link);
    else if (!this.#ackTimer.isPending) this.#ackTimer.set(ACK_MS, () => this.#acknowledgeAll());
  }

  #acknowledgeAll(): void {
    for (const link of [...this.#unacked.keys()]) this.#acknowledge(link);
  }

  /** If the link's buffer is full, the acknowledgement is sent when it drains. */
  #acknowledge(link: DirectLink): void {
    if (link.writable) link.write(...this.#takeAck(link));
  }

  /** Returns the link's pending acknowledgement, if any, and marks it as sent. */
  #takeAck(link: DirectLink): readonly Frame[] {
    const seq = link.instance === undefined ? 0 : this.#session.received(link.instance);
    return this.#unacked.delete(link) && seq > 0 ? [{ kind: 'ack', seq }] : [];
  }

  /**
   * Delivers a frame.
   * @returns false if the peer's inbox is full.
   */
  #deliver(frame: DataFrame): boolean {
    const size = sizeOf(frame);
    if (frame.kind === 'msg') {
      return this.#inbox.ordered(frame.topic, size, () => this.#handlers.handle(frame));
    }
    if (frame.kind === 'request') {
      return this.#inbox.concurrent(size, () => this.#respond(frame));
    }
    const call = this.#calls.get(frame.id);
    call?.finish(frame.kind === 'response' ? frame.body : BzzzError.fromShape(frame.error));
    return true;
  }

  /** If the response cannot be queued, it is counted as dropped and the request times out. */
  async #respond(request: Request): Promise<void> {
    const payload = await this.#handlers.respond(request);
    const ttlMs = BULK_TOPICS.has(request.topic) ? BULK_MS : LIMITS.directTtlMs;
    this.#enqueue(payload, ttlMs, () => undefined);
  }

  // -- streams

  #onHello(hello: Hello): void {
    const { acked, restarted, anomaly } = this.#session.onHello(hello);
    this.#settle(acked);
    if (anomaly !== undefined) this.#deps.anomaly(anomaly);
    if (restarted) this.#onRestart(hello.instance);
    this.#chooseLink();
    for (const other of [...this.#links]) {
      const redundant = other.opener === 'self' && other !== this.#current && other.live;
      if (redundant) other.close();
    }
  }

  /**
   * Handles a peer restart: aborts the streams to the old process, and fails the requests that it
   * had received but not answered.
   */
  #onRestart(instance: Uint8Array): void {
    // A host that lost power has not closed its stream. Listeners must still learn that it was down.
    if (this.#current !== undefined) {
      this.#current = undefined;
      this.#deps.onLiveChange(false);
    }
    for (const other of [...this.#links]) {
      if (other.instance !== undefined && !equalBytes(other.instance, instance)) {
        other.abort(
          new BzzzError('PEER_UNREACHABLE', 'the other host has restarted', { hint: NOTHING_LOST }),
        );
      }
    }
    const error = new BzzzError(
      'PEER_UNREACHABLE',
      `${this.#options.peer} restarted before responding`,
      { hint: 'try again' },
    );
    for (const call of [...this.#calls.values()]) if (call.accepted) call.finish(error);
  }

  #chooseLink(): void {
    const preferred = this.#hasSmallerId() ? 'self' : 'peer';
    const live = [...this.#links].filter((link) => link.live);
    const best = live.findLast((link) => link.opener === preferred) ?? live.at(-1);
    if (best === this.#current) return;
    const wasLive = this.#current !== undefined;
    this.#current = best;
    this.#deps.counters.repeated += this.#session.rewind();
    this.#flush();
    if (wasLive !== (this.#current !== undefined)) this.#deps.onLiveChange(!wasLive);
  }

  #onDrained(link: DirectLink): void {
    this.#acknowledge(link);
    if (link === this.#current) this.#flush();
  }

  #onClosed(link: DirectLink, fault: BzzzError | undefined): void {
    this.#links.delete(link);
    this.#unacked.delete(link);
    const age = this.#deps.clock.now() - (this.#openedAt.get(link) ?? 0);
    this.#openedAt.delete(link);
    if (fault !== undefined) this.#onFault(fault);
    this.#failures = age >= STABLE_MS ? 0 : this.#failures + 1;
    this.#chooseLink();
    if (this.#current === undefined) this.#schedule(this.#reopenDelay());
  }

  #onFault(fault: BzzzError): void {
    const { peer } = this.#options;
    this.#deps.counters.faults++;
    const { code, message } = fault;
    this.#deps.log.warn(
      { peer, code, message },
      'closed the message stream to host after an error; reconnecting',
    );
    this.#deps.onFault(fault);
  }

  #schedule(ms: number): void {
    if (!this.#isConnected || this.#closed !== undefined || this.#opening) return;
    this.#retry.set(ms, () => void this.#open());
  }

  async #open(): Promise<void> {
    const own = [...this.#links].some((link) => link.opener === 'self');
    if (this.#opening || own || this.#current !== undefined || !this.#isConnected) return;
    this.#opening = true;
    try {
      const stream = await this.#deps.open();
      this.#opening = false;
      this.adopt(stream, 'self');
    } catch (thrown) {
      this.#opening = false;
      this.#failures++;
      const { peer } = this.#options;
      this.#deps.log.debug({ peer, error: errorText(thrown) }, 'failed to open a direct stream');
      this.#schedule(this.#reopenDelay());
    }
  }

  #reopenDelay(): number {
    return backoff(this.#failures, REOPEN_MS.first, REOPEN_MS.longest);
  }

  #hasSmallerId(): boolean {
    return this.#options.self < this.#options.peer;
  }
}
