/**
 * A link is one libp2p stream of the message channel to a member. Both sides send a hello frame,
 * then exchange length-prefixed frames. Timeouts stop a peer from tying up memory by sending
 * partial frames or by not reading.
 * @module
 */

import type { Stream } from '@libp2p/interface';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import {
  type ProgressDeadline,
  progressDeadline,
  slowestMs,
} from '../../base/progress-deadline.ts';
import { Timer } from '../../base/task.ts';
import type { NetEnv } from '../common/env.ts';
import { encodeFrames, FrameDecoder } from '../wire/frames.ts';
import { useSmallFrames } from '../wire/muxer.ts';
import { decodeDirectFrame, encodeDirectFrame, type Frame, type Hello, type Note } from './wire.ts';

export interface LinkOptions {
  /** Timeout for the peer's hello. */
  readonly helloMs: number;
  /** Idle timeout for the rest of a partial frame, and for a full send buffer to drain. */
  readonly frameMs: number;
}

interface LinkEvents {
  onHello(link: DirectLink, hello: Hello): void;
  /** Called with all the frames that a received chunk completes. */
  frames(link: DirectLink, frames: readonly Frame[]): void;
  /** Called for each chunk of a frame that arrives in several chunks. */
  progress(bytes: number): void;
  drained(link: DirectLink): void;
  /**
   * Called once.
   * @param fault the peer's protocol violation, if that is why the link closed.
   */
  closed(link: DirectLink, fault: BzzzError | undefined): void;
}

export interface LinkDeps extends NetEnv {
  readonly events: LinkEvents;
  readonly hello: Hello;
}

/**
 * How many notes (best-effort messages) may be written while the send buffer is full. Without this
 * allowance, large messages could keep the buffer full and starve heartbeats.
 */
const MAX_NOTES_WHEN_FULL = 16;

/** States: greeting (hello sent, none received), then live, then closed. */
export class DirectLink {
  readonly opener: 'self' | 'peer';
  readonly #stream: Stream;
  readonly #options: LinkOptions;
  readonly #deps: LinkDeps;
  readonly #decoder = new FrameDecoder(LIMITS.directFrameBytes);
  #state: 'greeting' | 'live' | 'closed' = 'greeting';
  #instance: Uint8Array | undefined;
  #full = false;
  #notesWhenFull = 0;
  readonly #helloTimeout: Timer;
  #frameDeadline: ProgressDeadline | undefined;
  readonly #writeTimeout: Timer;

  constructor(stream: Stream, opener: 'self' | 'peer', options: LinkOptions, deps: LinkDeps) {
    this.#stream = stream;
    this.opener = opener;
    this.#options = options;
    this.#deps = deps;
    this.#writeTimeout = new Timer(deps.clock);
    this.#helloTimeout = new Timer(deps.clock);
  }

  /**
   * Attaches to the stream. This is separate from the constructor because events may fire at once.
   */
  start(): void {
    const stream = this.#stream;
    useSmallFrames(stream);
    const { helloMs } = this.#options;
    this.#helloTimeout.set(helloMs, () => {
      const message = `timed out after ${helloMs} ms waiting for the hello frame`;
      this.abort(new BzzzError('TIMEOUT', message), true);
    });
    stream.addEventListener('close', () => this.#end(undefined));
    stream.addEventListener('remoteCloseWrite', () => this.close());
    stream.addEventListener('drain', () => {
      this.#full = false;
      this.#notesWhenFull = 0;
      this.#writeTimeout.clear();
      if (this.#state === 'live') this.#deps.events.drained(this);
    });
    stream.addEventListener('message', (event) => this.#onData(event.data.subarray()));
    this.#send(this.#deps.hello);
    if (stream.status !== 'open') this.#end(undefined);
  }

  get live(): boolean {
    return this.#state === 'live';
  }

  /** Whether the link is live and its send buffer has space. */
  get writable(): boolean {
    return this.#state === 'live' && !this.#full;
  }

  /** The id of the peer's process; undefined until its hello arrives. */
  get instance(): Uint8Array | undefined {
    return this.#instance;
  }

  /** Sends the frames in a single write, because a write costs more than a small frame's bytes. */
  write(...frames: readonly Frame[]): void {
    if (this.#state === 'live' && frames.length > 0) this.#send(...frames);
  }

  /**
   * Sends a best-effort message.
   * @returns false if it was dropped.
   */
  note(note: Note): boolean {
    if (this.#state !== 'live') return false;
    if (this.#full && this.#notesWhenFull++ >= MAX_NOTES_WHEN_FULL) return false;
    this.#send(note);
    return this.live;
  }

  /**
   * Closes the stream gracefully. The channel retransmits unacknowledged frames on its next stream.
   */
  close(): void {
    if (this.#state === 'closed') return;
    this.#end(undefined);
    this.#stream
      .close({ signal: AbortSignal.timeout(1_000) })
      .catch((error: unknown) => this.#stream.abort(toBzzzError(error)));
  }

  /** Resets the stream. */
  abort(reason: BzzzError, fault = false): void {
    if (this.#state === 'closed') return;
    this.#end(fault ? reason : undefined);
    this.#stream.abort(reason);
  }

  #send(...frames: readonly Frame[]): void {
    try {
      const bytes = encodeFrames(frames.map(encodeDirectFrame));
      const { length } = bytes;
      this.#full = !this.#stream.send(bytes);
      if (this.#full) this.#setWriteTimeout(this.#options.frameMs + slowestMs(length));
    } catch {
      // The stream is closed. Its close event is still to come, or fired before `start`.
      this.#end(undefined);
    }
  }

  #onData(chunk: Uint8Array): void {
    if (this.#state === 'closed') return;
    try {
      const wasPartial = this.#decoder.partial;
      const frames = this.#decoder.push(chunk).map(decodeDirectFrame);
      if (this.live && (wasPartial || this.#decoder.partial))
        this.#deps.events.progress(chunk.length);
      if (frames.length > 0) this.#endFrame();
      const rest = this.#state === 'greeting' ? this.#onHello(frames) : frames;
      if (rest.length > 0) this.#deps.events.frames(this, rest);
      if (this.live && this.#decoder.partial) this.#onPartialFrame(chunk.length);
    } catch (thrown) {
      this.abort(toBzzzError(thrown, 'BAD_MESSAGE'), true);
    }
  }

  #onHello(frames: readonly Frame[]): readonly Frame[] {
    const [hello, ...rest] = frames;
    if (hello === undefined) return [];
    if (hello.kind !== 'hello') {
      throw new BzzzError('BAD_MESSAGE', 'the stream did not start with a hello frame');
    }
    this.#helloTimeout.clear();
    this.#state = 'live';
    this.#instance = hello.instance;
    this.#deps.events.onHello(this, hello);
    return rest;
  }

  #onPartialFrame(bytes: number): void {
    if (this.#frameDeadline === undefined) {
      this.#frameDeadline = progressDeadline(this.#deps.clock, { idleMs: this.#options.frameMs });
      const { signal } = this.#frameDeadline;
      signal.addEventListener('abort', () => this.abort(signal.reason, true));
    }
    this.#frameDeadline.advance(bytes);
  }

  #endFrame(): void {
    this.#frameDeadline?.end();
    this.#frameDeadline = undefined;
  }

  /**
   * Resets the stream if the peer stops reading. Otherwise the send buffer would never be freed.
   */
  #setWriteTimeout(ms: number): void {
    if (this.#writeTimeout.isPending) return;
    this.#writeTimeout.set(ms, () => {
      this.abort(
        new BzzzError('TIMEOUT', `timed out after ${ms} ms writing to the other host`),
        true,
      );
    });
  }

  #end(fault: BzzzError | undefined): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#helloTimeout.clear();
    this.#endFrame();
    this.#writeTimeout.clear();
    this.#deps.events.closed(this, fault);
  }
}
