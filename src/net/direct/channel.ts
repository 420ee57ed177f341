/**
 * The channel to one member: sends messages and requests, and passes received ones to their
 * handlers. `direct.ts` creates one for each member. A message must reach its handler once, however
 * often its stream breaks (session.ts).
 *
 * Both sides may open a stream. Each side reads from all of them and writes to one: the latest that
 * the smaller peer id opened, or else any. So no agreement is needed. The larger id closes its own
 * stream as soon as it has the other's.
 * @module
 */
import type { Stream } from '@libp2p/interface';
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { NOTHING_LOST } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Cancel, Clock, NoteHandler } from '../../base/ports.ts';
import { HandlerCalls, type HandlerCallsDeps, type Request } from './handler-calls.ts';
import { DirectInbox, type InboxOptions } from './inbox.ts';
import { DirectLink, type LinkOptions } from './link.ts';
import { DirectNotes } from './notes.ts';
import { DirectSession, type Run, type SessionOptions } from './session.ts';
import { type DataFrame, type Frame, type Hello, type Payload, sizeOf } from './wire.ts';

/** Counts of lost, repeated and refused frames over all peers. */
export interface DirectCounters {
  dropped: number;
  expired: number;
  repeated: number;
  duplicates: number;
  /** Streams closed because of an invalid, oversized or slow frame. */
  faults: number;
  /** Streams closed because their messages came faster than they were handled. */
  overloads: number;
  /** Notes dropped because no stream could take them. */
  lostNotes: number;
  /** Received notes without a handler, or whose handler failed. */
  idleNotes: number;
}

export interface ChannelOptions {
  readonly self: PeerId;
  readonly peer: PeerId;
  readonly run: Run;
  readonly session: SessionOptions;
  readonly inbox: InboxOptions;
  readonly link: LinkOptions;
  /** Shortest and longest pause before a lost stream is opened again. */
  readonly reopenMs: readonly [number, number];
}

export interface ChannelDeps extends HandlerCallsDeps {
  readonly clock: Clock;
  readonly counters: DirectCounters;
  readonly noteHandlers: ReadonlyMap<string, NoteHandler>;
  /** Opens a stream over an existing connection. */
  readonly open: () => Promise<Stream>;
  readonly up: (live: boolean) => void;
  readonly anomaly: (kind: 'two-runs' | 'boot-not-higher') => void;
  /** Called when the peer broke the protocol of a stream. */
  readonly broke: (reason: BzzzError) => void;
}

interface Call {
  accepted: boolean;
  readonly finish: (result: Uint8Array | BzzzError) => void;
}

/** A stream that was open this long resets the back-off. */
const STEADY_MS = 2_000;
/** Time that the larger id leaves the smaller one to open the first stream. */
const YIELD_MS = 300;
/** Streams that may be open at once. */
const LINKS = 4;
/** Longest delay of an acknowledgement, which travels with another frame if there is one. */
const ACK_MS = 40;
/** Received frames after which it is sent at once, so that the sender's queue does not fill up. */
const ACK_FRAMES = 32;
/** Frames of up to this total size are written together. */
const WRITE_BYTES = 32_768;

const tooMany = (what: string): BzzzError =>
  new BzzzError('TOO_LARGE', `there are too many ${what} at once`, {
    why: 'a host takes a limited number at a time',
    hint: 'nothing to do: what did not arrive is sent again',
  });

/** It exists as long as the peer is a member. */
export class DirectChannel {
  readonly #options: ChannelOptions;
  readonly #deps: ChannelDeps;
  readonly #session: DirectSession;
  readonly #inbox: DirectInbox;
  readonly #handlers: HandlerCalls;
  readonly #notes: DirectNotes;
  readonly #links = new Set<DirectLink>();
  readonly #born = new Map<DirectLink, number>();
  /** Number of unacknowledged received frames of each link. */
  readonly #owed = new Map<DirectLink, number>();
  #ackTimer: Cancel | undefined;
  #pumping = false;
  /** Sent frames that are not acknowledged, by sequence number. */
  readonly #waiting = new Map<number, { cancel: Cancel; settle: (error?: BzzzError) => void }>();
  readonly #calls = new Map<number, Call>();
  #current: DirectLink | undefined;
  #nextCall = 1;
  #present = false;
  #opening = false;
  #failures = 0;
  #retry: Cancel | undefined;
  #closed: BzzzError | undefined;

  constructor(options: ChannelOptions, deps: ChannelDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#session = new DirectSession(options.run, options.session);
    this.#handlers = new HandlerCalls(options.peer, deps);
    const idle = (topic: string): void => this.#handlers.idle(topic);
    this.#notes = new DirectNotes(options.peer, { ...deps, idle });
    this.#inbox = new DirectInbox(options.inbox, {
      clock: deps.clock,
      slow: (topic) =>
        deps.log.warn(
          { peer: options.peer, topic, hint: 'see whether its processor or disk is busy' },
          'this host takes long over the messages of another one',
        ),
    });
  }

  get live(): boolean {
    return this.#current !== undefined;
  }

  /** Notes that a connection to the member exists, or that the last one closed. */
  connection(present: boolean): void {
    this.#present = present;
    this.#failures = 0;
    if (present) this.#schedule(this.#first() ? 0 : YIELD_MS);
    else this.#cancelRetry();
  }

  /** Uses a stream that either side opened. */
  adopt(stream: Stream, opener: 'self' | 'peer'): void {
    if (this.#closed !== undefined || this.#links.size >= LINKS) {
      stream.abort(this.#closed ?? tooMany(`streams to ${this.#options.peer}`));
      return;
    }
    const link = new DirectLink(stream, opener, this.#options.link, {
      clock: this.#deps.clock,
      greeting: this.#session.greeting(),
      events: {
        greeted: (_from, hello) => this.#greeted(hello),
        frames: (from, frames) => this.#frames(from, frames),
        drained: (from) => this.#drained(from),
        closed: (from, fault) => this.#lost(from, fault),
      },
    });
    this.#links.add(link);
    this.#born.set(link, this.#deps.clock.now());
    link.begin();
  }

  /** Resets all streams. They are opened again automatically. */
  reset(reason: BzzzError): void {
    for (const link of [...this.#links]) link.abort(reason);
  }

  /** @returns false when the note was dropped. */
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
    return new Promise((resolve, reject) => {
      const cancel = this.#deps.clock.after(timeoutMs, () => {
        const { peer } = this.#options;
        const error = new BzzzError('TIMEOUT', `${peer} took ${topic} and did not answer`);
        this.#calls.get(id)?.finish(error);
      });
      const finish = (result: Uint8Array | BzzzError): void => {
        cancel();
        if (!this.#calls.delete(id)) return;
        if (result instanceof BzzzError) reject(result);
        else resolve(result);
      };
      const call: Call = { accepted: false, finish };
      this.#calls.set(id, call);
      // One millisecond less, to distinguish "never arrived" from "never answered".
      this.#enqueue(payload, timeoutMs - 1, (error) => {
        if (error === undefined) call.accepted = true;
        else finish(error);
      });
    });
  }

  /** Closes all streams. All waiting calls fail with `reason`. */
  close(reason: BzzzError): void {
    this.#closed = reason;
    this.#cancelRetry();
    this.#ackTimer?.();
    this.#owed.clear();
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

  #enqueue(payload: Payload, ttlMs: number, settle: (error?: BzzzError) => void): void {
    const { peer } = this.#options;
    if (this.#closed !== undefined) {
      settle(this.#closed);
      return;
    }
    const seq = this.#session.enqueue(payload);
    if (seq === undefined) {
      this.#deps.counters.dropped++;
      settle(new BzzzError('PEER_UNREACHABLE', `too many messages wait for ${peer}`));
      return;
    }
    const cancel = this.#deps.clock.after(ttlMs, () => {
      this.#waiting.delete(seq);
      this.#session.drop(seq);
      this.#deps.counters.expired++;
      settle(new BzzzError('PEER_UNREACHABLE', `${peer} did not take a message in ${ttlMs} ms`));
    });
    this.#waiting.set(seq, { cancel, settle });
    this.#pumpSoon();
    if (this.#current === undefined && this.#failures === 0) this.#schedule(0);
  }

  /**
   * Writes at the end of this turn of the event loop, together with all other frames that it sends.
   * Promises settle first, so a write to the disk that belongs to a message is under way before the
   * message costs time.
   */
  #pumpSoon(): void {
    if (this.#pumping) return;
    this.#pumping = true;
    queueMicrotask(() => {
      process.nextTick(() => {
        this.#pumping = false;
        this.#pump();
      });
    });
  }

  #pump(): void {
    while (this.#current?.writable === true) {
      const frames = this.#nextFrames();
      if (frames.length === 0) return;
      this.#current.write(...this.#takeAck(this.#current), ...frames);
    }
  }

  #nextFrames(): readonly Frame[] {
    const frames: Frame[] = [];
    for (let size = 0; size < WRITE_BYTES; ) {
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

  #frames(link: DirectLink, frames: readonly Frame[]): void {
    const { instance } = link;
    if (instance === undefined) return;
    let taken = 0;
    for (const frame of frames) {
      if (frame.kind === 'hello')
        throw new BzzzError('BAD_MESSAGE', 'a stream began twice (hello)');
      if (frame.kind === 'note') {
        if (this.#notes.take(frame)) continue;
        this.#overloaded(link, 'notes');
        return;
      }
      if (frame.kind === 'ack') {
        this.#settle(this.#session.acknowledge(frame.seq));
      } else if (!this.#session.isNew(instance, frame.seq)) {
        this.#deps.counters.duplicates++;
        taken++;
      } else if (this.#take(frame)) {
        this.#session.delivered(instance, frame.seq);
        taken++;
      } else {
        this.#overloaded(link, 'messages');
        return;
      }
    }
    if (taken > 0) this.#owe(link, taken);
  }

  #overloaded(link: DirectLink, what: string): void {
    this.#deps.counters.overloads++;
    const { peer } = this.#options;
    link.abort(tooMany(`${what} of ${peer}`));
  }

  /** Acknowledges received frames with the next frame to the peer, or alone a little later. */
  #owe(link: DirectLink, frames: number): void {
    // A handler may have closed the link.
    if (!this.#links.has(link)) return;
    const owed = (this.#owed.get(link) ?? 0) + frames;
    this.#owed.set(link, owed);
    if (owed >= ACK_FRAMES) this.#acknowledge(link);
    else this.#ackTimer ??= this.#deps.clock.after(ACK_MS, () => this.#acknowledgeAll());
  }

  #acknowledgeAll(): void {
    this.#ackTimer = undefined;
    for (const link of [...this.#owed.keys()]) this.#acknowledge(link);
  }

  /** A full link acknowledges when it has drained. */
  #acknowledge(link: DirectLink): void {
    if (link.writable) link.write(...this.#takeAck(link));
  }

  /** @returns the acknowledgement that is due on a link, if there is one. */
  #takeAck(link: DirectLink): readonly Frame[] {
    const seq = link.instance === undefined ? 0 : this.#session.received(link.instance);
    return this.#owed.delete(link) && seq > 0 ? [{ kind: 'ack', seq }] : [];
  }

  /** Passes a frame on. @returns false when too many of the peer's messages are waiting. */
  #take(frame: DataFrame): boolean {
    const size = sizeOf(frame);
    if (frame.kind === 'msg') {
      return this.#inbox.ordered(frame.topic, size, () => this.#handlers.handle(frame));
    }
    if (frame.kind === 'request') {
      return this.#inbox.concurrent(size, () => this.#answer(frame));
    }
    const call = this.#calls.get(frame.id);
    call?.finish(frame.kind === 'response' ? frame.body : BzzzError.fromShape(frame.error));
    return true;
  }

  /** If the answer cannot be sent, the asker's request times out; #enqueue counts it. */
  async #answer(request: Request): Promise<void> {
    const payload = await this.#handlers.answer(request);
    this.#enqueue(payload, LIMITS.directTtlMs, () => undefined);
  }

  // -- streams

  #greeted(hello: Hello): void {
    const { acked, restarted, anomaly } = this.#session.greeted(hello);
    this.#settle(acked);
    if (anomaly !== undefined) this.#deps.anomaly(anomaly);
    if (restarted) this.#restarted(hello.instance);
    this.#choose();
    for (const other of [...this.#links]) {
      const redundant = other.opener === 'self' && other !== this.#current && other.live;
      if (redundant) other.close();
    }
  }

  /**
   * The peer restarted: closes streams to its former run, and fails calls that this run accepted.
   */
  #restarted(instance: Uint8Array): void {
    for (const other of [...this.#links]) {
      if (other.instance !== undefined && !equalBytes(other.instance, instance)) {
        other.abort(
          new BzzzError('PEER_UNREACHABLE', 'the other host has restarted', { hint: NOTHING_LOST }),
        );
      }
    }
    const error = new BzzzError(
      'PEER_UNREACHABLE',
      `${this.#options.peer} restarted before it answered`,
      { hint: 'try again' },
    );
    for (const call of [...this.#calls.values()]) if (call.accepted) call.finish(error);
  }

  #choose(): void {
    const preferred = this.#first() ? 'self' : 'peer';
    const live = [...this.#links].filter((link) => link.live);
    const best = live.findLast((link) => link.opener === preferred) ?? live.at(-1);
    if (best === this.#current) return;
    const wasLive = this.#current !== undefined;
    this.#current = best;
    this.#deps.counters.repeated += this.#session.rewind();
    this.#pump();
    if (wasLive !== (this.#current !== undefined)) this.#deps.up(!wasLive);
  }

  #drained(link: DirectLink): void {
    this.#acknowledge(link);
    if (link === this.#current) this.#pump();
  }

  #lost(link: DirectLink, fault: BzzzError | undefined): void {
    this.#links.delete(link);
    this.#owed.delete(link);
    const age = this.#deps.clock.now() - (this.#born.get(link) ?? 0);
    this.#born.delete(link);
    if (fault !== undefined) this.#fault(fault);
    this.#failures = age >= STEADY_MS ? 0 : this.#failures + 1;
    this.#choose();
    if (this.#current === undefined) this.#schedule(this.#pause());
  }

  #fault(fault: BzzzError): void {
    const { peer } = this.#options;
    this.#deps.counters.faults++;
    const { code, message } = fault;
    this.#deps.log.warn(
      { peer, code, message },
      'messages of a host were given up after an error; the connection begins anew',
    );
    this.#deps.broke(fault);
  }

  #schedule(ms: number): void {
    if (!this.#present || this.#closed !== undefined || this.#opening) return;
    this.#cancelRetry();
    this.#retry = this.#deps.clock.after(ms, () => void this.#open());
  }

  async #open(): Promise<void> {
    const own = [...this.#links].some((link) => link.opener === 'self');
    if (this.#opening || own || this.#current !== undefined || !this.#present) return;
    this.#opening = true;
    try {
      const stream = await this.#deps.open();
      this.#opening = false;
      this.adopt(stream, 'self');
    } catch (thrown) {
      this.#opening = false;
      this.#failures++;
      const { peer } = this.#options;
      this.#deps.log.debug({ peer, error: errorText(thrown) }, 'could not open a direct stream');
      this.#schedule(this.#pause());
    }
  }

  #pause(): number {
    const [shortest, longest] = this.#options.reopenMs;
    return Math.min(longest, shortest * 2 ** Math.min(this.#failures, 10));
  }

  #first(): boolean {
    return this.#options.self < this.#options.peer;
  }

  #cancelRetry(): void {
    this.#retry?.();
    this.#retry = undefined;
  }
}
