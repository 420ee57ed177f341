/**
 * The interfaces through which components reach the outside: clock, randomness, disk, network, log.
 * `src/node` implements them, tests and the simulators replace them. Pure state machines use none
 * of them except `Signer`.
 * @module
 */
import type { Millis, PeerId } from './brands.ts';
import type { Topic } from './budgets.ts';

/** Stops a timer; harmless when it has fired. */
export type Cancel = () => void;

/** Time. No safety property may depend on it. */
export interface Clock {
  /** Wall clock in ms since 1970; for display and records only. */
  wallMs(): number;
  /** Monotonic time in ms; for all durations and deadlines. */
  now(): Millis;
  /** Calls `fn` once after `ms`. The timer does not keep the process alive. */
  after(ms: number, fn: () => void): Cancel;
}

/** Cryptographically secure randomness (a seeded generator in the simulator). */
export interface Random {
  bytes(length: number): Uint8Array;
}

/** With `sync`, a write resolves only after the bytes are on the disk. */
export interface WriteOptions {
  readonly sync?: boolean;
}

export type KeyValueOp =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: string };

/**
 * A namespace of the embedded store. Keys are text without `!`. Writes take effect in the order of
 * the calls.
 */
export interface KeyValue {
  get(key: string): Promise<Uint8Array | undefined>;
  put(key: string, value: Uint8Array, options?: WriteOptions): Promise<void>;
  del(key: string, options?: WriteOptions): Promise<void>;
  /** Atomic: after a crash either all operations took effect or none. */
  batch(ops: readonly KeyValueOp[], options?: WriteOptions): Promise<void>;
  /**
   * Pairs in key order, of all keys that begin with `prefix`.
   * @param from leaves out those that sort before it.
   */
  entries(prefix?: string, from?: string): AsyncIterable<readonly [string, Uint8Array]>;
  /** A namespace below this one. */
  sub(name: string): KeyValue;
}

/**
 * Signs and opens envelopes with the node's identity key. Synchronous, so that a pure machine may
 * hold one as an injected function.
 */
export interface Signer {
  readonly peerId: PeerId;
  /** @returns a libp2p signed envelope (RFC 0002) around `payload`, bound to `domain`. */
  seal(domain: string, payload: Uint8Array): Uint8Array;
}

/** Handles a direct message. If it was a `request`, the returned bytes are the answer. */
export type DirectHandler = (from: PeerId, body: Uint8Array) => Promise<Uint8Array | undefined>;

/**
 * Handles a note. Runs synchronously, before any frame that arrived later. It must be quick, and
 * may throw nothing but BAD_MESSAGE, which resets the stream.
 */
export type NoteHandler = (from: PeerId, body: Uint8Array) => void;

/**
 * Messages between two members over one long-lived stream. They are acknowledged, sent again after
 * a reconnect, delivered once, and queued up to a limit. Notes use the same stream without any of
 * these guarantees.
 */
export interface Direct {
  /**
   * Resolves when the peer has acknowledged receipt.
   * @throws PEER_UNREACHABLE after `ttlMs` (default `LIMITS.directTtlMs`).
   */
  send(to: PeerId, topic: string, body: Uint8Array, ttlMs?: number): Promise<void>;
  /** @throws PEER_UNREACHABLE, TIMEOUT, or the error that the peer's handler threw. */
  request(to: PeerId, topic: Topic, body: Uint8Array, timeoutMs?: number): Promise<Uint8Array>;
  /** Sets the only handler of a topic. It gets only messages within the topic's budget. */
  handle(topic: Topic, handler: DirectHandler): void;
  /**
   * Sends a message that is useless when late, such as a heartbeat or a vote. It is written to the
   * open stream or dropped; never queued and never sent again. At most `LIMITS.noteBytes`. May
   * arrive before a message that was sent earlier.
   * @returns false if it was dropped.
   */
  note(to: PeerId, topic: string, body: Uint8Array): boolean;
  /** Sets the only handler of a topic. Notes of topics without a handler are ignored. */
  onNote(topic: Topic, handler: NoteHandler): void;
  /** Members with an open stream. */
  connected(): readonly PeerId[];
  /**
   * Calls back when the first stream to a member opens and, without delay, when the last one is
   * lost. The kernel of a killed process closes its sockets at once, so its peers learn of it here.
   */
  onPeer(listener: (peer: PeerId, live: boolean) => void): Cancel;
}

/** Messages to all members. They may be lost, reordered or repeated: use them only as hints. */
export interface Gossip {
  publish(topic: string, body: Uint8Array): Promise<void>;
  /** `accept` decides whether this node forwards the message to others; it must be fast. */
  subscribe(
    topic: Topic,
    accept: (from: PeerId, body: Uint8Array) => boolean,
    handler: (from: PeerId, body: Uint8Array) => void,
  ): void;
}

/** Log levels: error = an operator has to act; warn = degraded; info = life cycle; debug = rest. */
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

/** A part of the daemon that is started and stopped in a fixed order. */
export interface Service {
  readonly name: string;
  start(): Promise<void>;
  stop(): Promise<void>;
}
