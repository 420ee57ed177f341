/**
 * The body of an answer that is a stream of server-sent events
 * (https://html.spec.whatwg.org/multipage/server-sent-events.html). Items are taken and formatted
 * only when the connection can take them, so a slow client fills nothing but its own source.
 * @module
 */

export interface SseSource<T> {
  readonly items: AsyncIterator<T>;
  /** Formats an item; `''` if the client did not ask for it. */
  readonly frame: (item: T) => string;
  /** Shows the client that the connection works, and how far it has come. */
  readonly heartbeat: () => string;
  /** Whether the stream ends here, though there may be more items later. */
  readonly isOver?: () => boolean;
  /** Called when nobody reads any more. */
  readonly end: () => void;
}

/** The headers of an event stream. The last one keeps nginx from buffering it. */
export const SSE_HEADERS = {
  'content-type': 'text/event-stream',
  'cache-control': 'no-store',
  'x-accel-buffering': 'no',
} as const;

/** A comment, which clients ignore. */
const ALIVE = ': alive\n\n';

/** One event. `data` becomes a single line, whatever text is in it. */
export const sseFrame = (id: string | undefined, event: string, data: unknown): string =>
  `${id === undefined ? '' : `id: ${id}\n`}event: ${event}\ndata: ${JSON.stringify(data)}\n\n`;

/** @param id what the client sends to resume. */
export const sseHeartbeat = (id: string | undefined): string =>
  id === undefined ? ALIVE : `id: ${id}\n${ALIVE}`;

/** @param heartbeatMs a heartbeat comes when there was no event for so long. */
export function sseBody<T>(source: SseSource<T>, heartbeatMs: number): ReadableStream<Uint8Array> {
  const { items, frame, heartbeat, isOver, end } = source;
  let waiting: Promise<IteratorResult<T>> | undefined;
  const bytes = new TextEncoder();
  return new ReadableStream<Uint8Array>(
    {
      // Who is cut off before the first event resumes from here.
      start: (controller) => controller.enqueue(bytes.encode(`retry: 500\n\n${heartbeat()}`)),
      async pull(controller) {
        // Events that the client did not ask for must not hold the heartbeat up.
        const due = performance.now() + heartbeatMs;
        for (;;) {
          if (isOver?.() === true) {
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
