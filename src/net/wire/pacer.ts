/**
 * Delay-based congestion control for the bulk data that a host sends on one connection.
 *
 * All streams share one TCP connection, so a heartbeat waits behind every byte that was written
 * before it. On a slow link, the socket's buffer holds many seconds of data. The pacer therefore
 * releases data in *rounds*. Each round starts with a ping, which travels behind the data of the
 * previous round and so acknowledges it. The pong lets the next round start.
 *
 * At most two rounds are in flight. A round is sized to take a little longer than the round-trip
 * time of the idle connection, which keeps the link busy and its queue short.
 * @module
 */
import type { Clock } from '../../base/ports.ts';

/** The sizes of a round. */
const MIN_BYTES = 2_048;
const INITIAL_BYTES = 8_192;
const MAX_BYTES = 2 * 1_048_576;

/** The intended duration of a round. */
const roundMs = (idleRttMs: number): number => 1.25 * idleRttMs + 50;
/** Rounds shrink once all pongs have been late for this long. A busy host delays single pongs. */
const PATIENCE_MS = 500;
/** After a pause of this many rounds, the link may have changed, so the pacer starts over. */
const IDLE_ROUNDS = 10;
/**
 * The interval at which the idle round-trip time is measured again, like ProbeRTT in BBR. Otherwise
 * a busy peer or other traffic would starve the transfer. All connections of a host pause at the
 * same time, so that none mistakes another's queue in the shared uplink for latency.
 */
const EPOCH_MS = 5_000;

interface Waiter {
  readonly wanted: number;
  readonly grant: (bytes: number) => void;
}

export class Pacer {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #ping: () => Promise<unknown>;
  readonly #waiters = new Set<Waiter>();
  /** The size of the next round. */
  #window = INITIAL_BYTES;
  /** The bytes that the current round has released, and those that it still may release. */
  #sent = 0;
  #left = 0;
  #isPinging = false;
  #pongAt = Number.NEGATIVE_INFINITY;
  /** When a ping last took no longer than a round should. */
  #quickPongAt = 0;
  #roundMs = roundMs(0);
  /** The epoch in which `#roundMs` was set. */
  #epoch = 0;

  /** @param ping must queue behind the data. It rejects only if the connection is closing. */
  constructor(clock: Pick<Clock, 'now'>, ping: () => Promise<unknown>) {
    this.#clock = clock;
    this.#ping = ping;
  }

  /**
   * Waits for permission to send, in FIFO order.
   * @returns the number of bytes to send now, from 1 to `wanted`.
   * @throws the reason of `signal`.
   */
  take(wanted: number, signal: AbortSignal): Promise<number> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const abort = (): void => {
        this.#waiters.delete(waiter);
        reject(signal.reason);
      };
      const grant = (bytes: number): void => {
        signal.removeEventListener('abort', abort);
        resolve(bytes);
      };
      const waiter = { wanted, grant };
      signal.addEventListener('abort', abort, { once: true });
      this.#waiters.add(waiter);
      this.#release();
    });
  }

  #release(): void {
    if (!this.#isPinging && this.#clock.now() - this.#pongAt > IDLE_ROUNDS * this.#roundMs) {
      this.#window = INITIAL_BYTES;
      this.#sent = 0;
      this.#left = 0;
    }
    for (const waiter of this.#waiters) {
      if (this.#left === 0 && !this.#isPinging) this.#startRound();
      if (this.#left === 0) return;
      const bytes = Math.min(waiter.wanted, this.#left);
      this.#left -= bytes;
      this.#sent += bytes;
      this.#waiters.delete(waiter);
      waiter.grant(bytes);
    }
  }

  #startRound(): void {
    const startedAt = this.#clock.now();
    const epoch = Math.floor(startedAt / EPOCH_MS);
    const ahead = this.#sent;
    if (ahead === 0) this.#epoch = epoch;
    // After an empty round, the next ping finds the connection idle.
    this.#left = epoch === this.#epoch ? this.#window : 0;
    this.#sent = 0;
    this.#isPinging = true;
    // On a closing connection, the writes that this releases report the error.
    const onPong = (): void => this.#onPong(ahead, this.#clock.now() - startedAt);
    this.#ping().then(onPong, onPong);
  }

  /** @param delivered the bytes that were ahead of the ping. */
  #onPong(delivered: number, rttMs: number): void {
    const now = this.#clock.now();
    if (delivered === 0) this.#roundMs = roundMs(rttMs);
    else {
      const fitting = Math.round(delivered * Math.min(2, this.#roundMs / (now - this.#pongAt)));
      // A quick pong after a long round means that the sender, not the link, was slow.
      const isCongested = rttMs > this.#roundMs && now - this.#quickPongAt > PATIENCE_MS;
      this.#window = Math.min(MAX_BYTES, Math.max(isCongested ? MIN_BYTES : this.#window, fitting));
    }
    if (rttMs <= this.#roundMs) this.#quickPongAt = now;
    this.#pongAt = now;
    this.#isPinging = false;
    this.#release();
  }
}
