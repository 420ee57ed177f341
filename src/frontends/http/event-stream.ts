/**
 * Formats the node's events as a resumable stream of server-sent events, for `GET /v1/events`.
 *
 * An event's id is `<run>.<number>`. Numbers restart at 1 when the daemon restarts, so the run id
 * shows whether a resuming client's last event came from an earlier run. The daemon keeps a bounded
 * history of recent events, and a bounded queue for each client. If a client misses events, a
 * `lagged` event reports how many.
 *
 * Heartbeats carry the id of the latest event, even if the client's filter hid that event. A client
 * with a filter therefore resumes from there. Otherwise it would resume from its last matching
 * event, which may have left the history.
 * @module
 */
import type { QueueItem } from '../../base/queue.ts';
import type { EventLog, NodeEvent } from '../../system/log/events.ts';
import { type SseSource, sseBody, sseFrame, sseHeartbeat } from './sse-body.ts';

/** The last event that a client received. */
export interface ResumePoint {
  readonly run: string;
  readonly id: number;
}

/**
 * Parses an event id.
 * @returns undefined if it is malformed. The client then gets only new events.
 */
export function parseEventId(text: string | undefined): ResumePoint | undefined {
  const match = /^([0-9a-z]{1,16})\.(\d{1,15})$/.exec(text ?? '');
  return match === null ? undefined : { run: match[1] ?? '', id: Number(match[2]) };
}

/** Returns the event as the client may see it, or undefined if the client's filter excludes it. */
export type EventSelector = (event: NodeEvent) => NodeEvent | undefined;

/** Formats events, and inserts a `lagged` event where the numbering has a gap. Pure. */
export class EventFramer {
  readonly #run: string;
  /** The number that the next event will have unless events are lost. */
  #expected: number;

  /** @param after the position of the client. */
  constructor(run: string, after: ResumePoint) {
    this.#run = run;
    // A client that resumes after a restart of the daemon gets all events of the new run.
    this.#expected = after.run === run ? after.id + 1 : 1;
  }

  /**
   * @param select filters and redacts events. Lost events are reported regardless of the filter.
   * @returns zero, one or two frames.
   */
  next(item: QueueItem<NodeEvent>, select: EventSelector = (event) => event): string {
    // The gap is reported with the next event.
    if (item.kind === 'lagged') return '';
    const { id } = item.value;
    const missed = id - this.#expected;
    this.#expected = id + 1;
    const seen = select(item.value);
    const event = seen === undefined ? '' : sseFrame(`${this.#run}.${id}`, seen.kind, seen);
    return missed > 0 ? this.#lagged(missed) + event : event;
  }

  /** A keep-alive frame that carries the id from which to resume. */
  heartbeat(): string {
    return sseHeartbeat(`${this.#run}.${this.#expected - 1}`);
  }

  #lagged(missed: number): string {
    return sseFrame(undefined, 'lagged', { missed });
  }
}

export interface EventStreamOptions {
  readonly run: string;
  readonly resume: ResumePoint | undefined;
  readonly heartbeatMs: number;
  /** Whether the stream waits for further events at the end of the history. */
  readonly follow: boolean;
  readonly signal: AbortSignal;
  /** @default all events */
  readonly select?: EventSelector;
}

/** Creates the response body. A slow client fills only its own bounded queue. */
export function eventStream(
  events: EventLog,
  options: EventStreamOptions,
): ReadableStream<Uint8Array> {
  const { run, resume, heartbeatMs, follow, signal, select } = options;
  const after = resume === undefined ? undefined : resume.run === run ? resume.id : 0;
  const queue = events.subscribe(after);
  const framer = new EventFramer(run, resume ?? { run, id: events.lastId });
  const end = (): void => events.release(queue);
  signal.addEventListener('abort', end, { once: true });
  const source: SseSource<QueueItem<NodeEvent>> = {
    items: queue[Symbol.asyncIterator](),
    frame: (item) => framer.next(item, select),
    heartbeat: () => framer.heartbeat(),
    shouldEnd: () => !follow && queue.size === 0,
    end,
  };
  return sseBody(source, heartbeatMs);
}
