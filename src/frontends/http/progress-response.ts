/**
 * Reports the progress of a slow request, in the format of base/progress-lines.ts. The lines also
 * serve as a heartbeat, so that clients and proxies need only an idle timeout. A request that ends
 * before the first line is due gets an ordinary response.
 * @module
 */
import type { ServerResponse } from 'node:http';
import type { Cancel, Clock } from '../../base/ports.ts';
import { PROGRESS_TYPE, progressLine } from '../../base/progress-lines.ts';
import { every } from '../../base/task.ts';

const INTERVAL_MS = 500;
/** The second header turns off nginx's response buffer. */
const HEADERS = { 'content-type': PROGRESS_TYPE, 'x-accel-buffering': 'no' };

export class ProgressResponse {
  readonly #outgoing: ServerResponse;
  readonly #clock: Clock;
  #bytes = 0;
  #cancel: Cancel | undefined;
  #isStopped = false;

  constructor(outgoing: ServerResponse, clock: Clock) {
    this.#outgoing = outgoing;
    this.#clock = clock;
  }

  /** The first call starts the heartbeat. */
  readonly report = (bytes: number): void => {
    this.#bytes = bytes;
    if (!this.#isStopped) this.#cancel ??= every(this.#clock, INTERVAL_MS, () => this.#write());
  };

  /** Replication can outlast the request, so later reports are ignored. */
  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }

  #write(): void {
    const outgoing = this.#outgoing;
    if (outgoing.destroyed || outgoing.writableNeedDrain) return;
    if (!outgoing.headersSent) outgoing.writeHead(202, HEADERS);
    outgoing.write(progressLine(this.#bytes));
  }
}
