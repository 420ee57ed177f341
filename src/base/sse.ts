/**
 * Reads a stream of server-sent events with eventsource-parser, and tracks the last event id, which
 * a client sends to resume the stream after a reconnect.
 * @module
 */
import { createParser } from 'eventsource-parser';

export interface SseEvent {
  /** The last id in the stream so far, which may have come with an earlier event. */
  readonly id: string | undefined;
  readonly event: string;
  readonly data: string;
}

/** The longest event, in characters. The daemon's events are far smaller. */
const MAX_BUFFER = 4_194_304;

/** Parses one stream. */
export class SseParser {
  /** The last id received. The daemon also sends ids without an event. */
  id: string | undefined;
  readonly #events: SseEvent[] = [];
  readonly #parser = createParser({
    maxBufferSize: MAX_BUFFER,
    onId: (id) => {
      this.id = id;
    },
    onEvent: ({ event = 'message', data }) => this.#events.push({ id: this.id, event, data }),
    // The other errors are unknown fields, which the standard says to ignore.
    onError: ({ type }) => {
      if (type === 'max-buffer-size-exceeded') throw new RangeError('event too large');
    },
  });

  /** Returns the events that `chunk` completes. @throws RangeError if an event is too long. */
  push(chunk: string): SseEvent[] {
    this.#parser.feed(chunk);
    return this.#events.splice(0);
  }
}
