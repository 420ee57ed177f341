/**
 * A response body of server-sent events
 * (https://html.spec.whatwg.org/multipage/server-sent-events.html), with heartbeats and
 * backpressure. An item is read from the source only when the connection can take it.
 * @module
 */

export interface SseSource<T> {
  readonly items: AsyncIterator<T>;
  /** Formats an item. Returns `''` to skip it. */
  readonly frame: (item: T) => string;
  /** Returns a keep-alive frame that carries the id from which to resume. */
  readonly heartbeat: () => string;
  /** Whether to end the stream now, although the source may have more items later. */
  readonly shouldEnd?: () => boolean;
  /** Called when the stream ends or the client stops reading. */
  readonly end: () => void;
}

/** The headers of an event stream. The last one keeps nginx from buffering it. */
export const SSE_HEADERS = {
  'content-type': 'text/event-stream',
  'cache-control': 'no-store',
  'x-accel-buffering': 'no',
} as const;

/** An SSE comment, which clients ignore. */
const ALIVE = ': alive\n\n';

/** Formats one event. JSON encoding keeps `data` on a single line. */
export const sseFrame = (id: string | undefined, event: string, data: unknown): string =>
  `${id === undefined ? '' : `id: ${id}\n`}event: ${event}\ndata: ${JSON.stringify(data)}\n\n`;

/** @param id the `Last-Event-ID` with which the client should resume. */
export const sseHeartbeat = (id: string | undefined): string =>
  id === undefined ? ALIVE : `id: ${id}\n${ALIVE}`;

/** @param heartbeatMs the idle time after which a heartbeat is sent. */
export function sseBody<T>(source: SseSource<T>, heartbeatMs: number): ReadableStream<Uint8Array> {
  const { items, frame, heartbeat, shouldEnd, end } = source;
  let waiting: Promise<IteratorResult<T>> | undefined;
  const bytes = new TextEncoder();
  return new ReadableStream<Uint8Array>(
    {
      // The first heartbeat gives a resume point to a client that is cut off before any event.
      start: (controller) => controller.enqueue(bytes.encode(`retry: 500\n\n${heartbeat()}`)),
      async pull(controller) {
        // Skipped items must not postpone the heartbeat.
        const due = performance.now() + heartbeatMs;
        for (;;) {
          if (shouldEnd?.() === true) {
            end();
            return controller.close();
          }
          waiting ??= items.next();
          const next = await orHeartbeat(waiting, Math.max(1, due - performance.now()));
          if (next === 'heartbeat') return controller.enqueue(bytes.encode(heartbeat()));
          waiting = undefined;
          if (next.done === true) return controller.close();
          const text = frame(next.value);
          if (text !== '') return controller.enqueue(bytes.encode(text));
        }
      },
      cancel: end,
    },
    { highWaterMark: 1 },
  );
}

async function orHeartbeat<T>(work: Promise<T>, ms: number): Promise<T | 'heartbeat'> {
  let timer: NodeJS.Timeout | undefined;
  const beat = new Promise<'heartbeat'>((done) => {
    timer = setTimeout(done, ms, 'heartbeat');
    timer.unref();
  });
  try {
    return await Promise.race([work, beat]);
  } finally {
    clearTimeout(timer);
  }
}
