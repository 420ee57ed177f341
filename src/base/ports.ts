/**
 * The interfaces through which components reach the outside world: clock, randomness, disk, network
 * and log (the ports of a hexagonal architecture). `src/system`, `src/storage` and `src/net`
 * implement them, and tests and simulators substitute their own. Pure state machines use only
 * `Signer`.
 * @module
 */
import type { Millis, PeerId } from './brands.ts';
import type { Topic } from './budgets.ts';

/** Cancels a timer or removes a listener. It is safe to call after the timer has fired. */
export type Cancel = () => void;

/** The source of time. No safety property may depend on it. */
export interface Clock {
  /** Wall-clock time in ms since 1970. Use it only for display and timestamps. */
  wallMs(): number;
  /** Monotonic time in ms. Use it for all durations and deadlines. */
  now(): Millis;
  /** Calls `fn` once after `ms`. The timer does not keep the process alive. */
  after(ms: number, fn: () => void): Cancel;
}

/** Cryptographically secure randomness (a seeded generator in the simulator). */
export interface Random {
  bytes(length: number): Uint8Array;
}

/** With `sync`, a write resolves only after the data has been flushed to disk (fsync). */
export interface WriteOptions {
  readonly sync?: boolean;
  /**
   * Start the write at once unless a commit is in progress, instead of waiting for later writes to
   * join it. The write then overlaps with the work that follows the call.
   */
  readonly immediate?: boolean;
  /**
   * For a change that is already in effect in memory. If the write fails, it still rejects, but the
   * store repeats it with the next write that succeeds. Reads do not see it until then. It is lost if
   * the process ends first, or if several megabytes of such writes are waiting.
   */
  readonly retry?: boolean;
}

export type KeyValueRow = readonly [key: string, value: Uint8Array];

export type KeyValueOp =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: string };

/**
 * A namespace of the embedded key-value store. Keys must not contain `!`. Writes take effect in
 * call order.
 */
export interface KeyValue {
  get(key: string): Promise<Uint8Array | undefined>;
  put(key: string, value: Uint8Array, options?: WriteOptions): Promise<void>;
  del(key: string, options?: WriteOptions): Promise<void>;
  /**
   * Applies the operations atomically: after a crash, either all of them took effect or none did.
   */
  batch(ops: readonly KeyValueOp[], options?: WriteOptions): Promise<void>;
  /**
   * Yields the entries whose key starts with `prefix`, in key order.
   * @param from skips keys that sort before it.
   */
  entries(prefix?: string, from?: string): AsyncIterable<KeyValueRow>;
  /** Returns a nested namespace. */
  sub(name: string): KeyValue;
}

/**
 * Signs with the node's identity key. Signing is synchronous, so that pure state machines can use
 * it.
 */
export interface Signer {
  readonly peerId: PeerId;
  /** @returns a libp2p signed envelope (RFC 0002) around `payload`, bound to `domain`. */
  seal(domain: string, payload: Uint8Array): Uint8Array;
}

/** Handles a direct message. For a `request`, the returned bytes are the response. */
export type DirectHandler = (from: PeerId, body: Uint8Array) => Promise<Uint8Array | undefined>;

/**
 * Handles a note, which is a best-effort message (see {@link Direct.note}). The handler runs
 * synchronously, before any later frame is processed, so it must be fast. It may throw only
 * BAD_MESSAGE, which resets the stream.
 */
export type NoteHandler = (from: PeerId, body: Uint8Array) => void;

/**
 * Point-to-point messaging between members, over one long-lived stream per peer. Messages are
 * acknowledged, retransmitted after a reconnect, deduplicated, and queued up to a limit. Notes are
 * best-effort messages on the same stream, with none of these guarantees.
 */
export interface Direct {
  /**
   * Resolves when the peer has acknowledged receipt.
   * @throws PEER_UNREACHABLE after `ttlMs` (default `LIMITS.directTtlMs`).
   */
  send(to: PeerId, topic: string, body: Uint8Array, ttlMs?: number): Promise<void>;
  /** @throws PEER_UNREACHABLE, TIMEOUT, or the error that the peer's handler threw. */
  request(to: PeerId, topic: Topic, body: Uint8Array, timeoutMs?: number): Promise<Uint8Array>;
  /**
   * Registers the only handler of a topic. It receives only messages within the topic's size and
   * rate limits.
   */
  handle(topic: Topic, handler: DirectHandler): void;
  /**
   * Sends a best-effort message that is useless if late, such as a heartbeat or a vote. It is
   * written to the open stream or dropped, and never queued or retransmitted. It may overtake
   * earlier messages, and is limited to `LIMITS.noteBytes`.
   * @returns false if it was dropped.
   */
  note(to: PeerId, topic: string, body: Uint8Array): boolean;
  /** Registers the only note handler of a topic. Notes for topics without a handler are ignored. */
  onNote(topic: Topic, handler: NoteHandler): void;
  /** Returns the members to which a stream is open. */
  connected(): readonly PeerId[];
  /**
   * Calls `listener` when the first stream to a member opens, and immediately when the last one
   * closes. The kernel closes the sockets of a killed process, so this detects a crash without a
   * timeout. A restart is always reported as a close and an open.
   */
  onPeer(listener: (peer: PeerId, live: boolean) => void): Cancel;
}

/**
 * Broadcast to all members. Messages may be lost, reordered or duplicated, so use them only as
 * hints.
 */
export interface Gossip {
  publish(topic: string, body: Uint8Array): Promise<void>;
  /** `accept` decides whether this node forwards the message to others; it must be fast. */
  subscribe(
    topic: Topic,
    accept: (from: PeerId, body: Uint8Array) => boolean,
    handler: (from: PeerId, body: Uint8Array) => void,
  ): void;
}

/**
 * Structured logging. `error` means that an operator must act, `warn` that service is degraded, and
 * `info` marks lifecycle events. Everything else is `debug`.
 */
export interface Logger {
  error(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  info(fields: object, message: string): void;
  debug(fields: object, message: string): void;
  child(fields: object): Logger;
}

/** The dependencies that most components share. Extend it, or `Pick` from it. */
export interface Env {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/** A component that the daemon starts and stops in a fixed order. */
export interface Service {
  readonly name: string;
  start(): Promise<void>;
  stop(): Promise<void>;
}
