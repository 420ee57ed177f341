/**
 * `GET /v1/events`: the node's events as server-sent events
 * (https://html.spec.whatwg.org/multipage/server-sent-events.html).
 *
 * An event's id is `<run>.<number>`. Numbers begin at 1 in each run of the daemon, so a client that
 * resumes after a restart needs the run to know which events are new. The history is bounded, and
 * so is the queue of a slow client: a `lagged` event reports how many events were lost.
 *
 * A client that asked for some events only resumes as others do. Heartbeats tell it the number of
 * the newest event, so that it resumes there and not at an old one that the history has lost.
 * @module
 */
import type { QueueItem } from '../../base/queue.ts';
import type { EventLog, NodeEvent } from '../../system/log/events.ts';
import { sseBody, sseFrame, sseHeartbeat } from './sse-body.ts';

/** The last event that a client received. */
export interface ResumePoint {
  readonly run: string;
  readonly id: number;
}

/** Parses an event id. @returns undefined for other text; the client then gets new events only. */
export function parseEventId(text: string | undefined): ResumePoint | undefined {
  const match = /^([0-9a-z]{1,16})\.(\d{1,15})$/.exec(text ?? '');
  return match === null ? undefined : { run: match[1] ?? '', id: Number(match[2]) };
}

/** Undefined for an event that the client did not ask for. */
export type Look = (event: NodeEvent) => NodeEvent | undefined;

/** Formats events, and adds a `lagged` event where numbers are missing. Pure. */
export class EventFramer {
  readonly #run: string;
  /** Number of the next event if none is lost; undefined until the first event. */
  #expected: number | undefined;

  constructor(run: string, resume: ResumePoint | undefined) {
    this.#run = run;
    // A client that resumes after a restart gets the new run from its first event.
    if (resume !== undefined) this.#expected = resume.run === run ? resume.id + 1 : 1;
  }

  /**
   * @param look what the client gets to see of an event, if anything. It is told of lost ones
   * in any case.
   * @returns no frame, one, or two.
   */
  next(item: QueueItem<NodeEvent>, look: Look = (event) => event): string {
    if (item.kind === 'lagged') {
      // If the expected number is known, the next event shows the gap, and is reported then.
      return this.#expected === undefined ? this.#lagged(item.missed) : '';
    }
    const { id } = item.value;
    const missed = this.#expected === undefined ? 0 : id - this.#expected;
    this.#expected = id + 1;
    const seen = look(item.value);
    const event = seen === undefined ? '' : sseFrame(`${this.#run}.${id}`, seen.kind, seen);
    return missed > 0 ? this.#lagged(missed) + event : event;
  }

  /** Shows the client that the connection works, and how far it has come. */
  heartbeat(): string {
    const last = this.#expected === undefined ? 0 : this.#expected - 1;
    return sseHeartbeat(last === 0 ? undefined : `${this.#run}.${last}`);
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
  readonly look?: Look;
}

/** The body of the response. A slow client fills nothing but its own bounded queue. */
export function eventStream(
  events: EventLog,
  options: EventStreamOptions,
): ReadableStream<Uint8Array> {
  const { run, resume, heartbeatMs, follow, signal, look } = options;
  const after = resume === undefined ? undefined : resume.run === run ? resume.id : 0;
  const queue = events.subscribe(after);
  const framer = new EventFramer(run, resume);
  const end = (): void => events.release(queue);
  signal.addEventListener('abort', end, { once: true });
  const source = {
    items: queue[Symbol.asyncIterator](),
    frame: (item: QueueItem<NodeEvent>) => framer.next(item, look),
    heartbeat: () => framer.heartbeat(),
    isOver: () => !follow && queue.size === 0,
    end,
  };
  return sseBody(source, heartbeatMs);
}
