/**
 * Request coalescing for one host (base/batches.ts). A call is sent at the end of the current turn of
 * the event loop, in one batch with its lane's other new calls. It never waits for an earlier request.
 *
 * Each call gets the response that it would get alone, as soon as the host has finished it. The
 * dispatcher therefore applies its timeouts and its failover as to any other request.
 * @module
 */
import {
  BATCH_CONTENT_BYTES,
  BATCH_ID_HEADER,
  BATCH_LIMIT_HEADER,
  BATCH_PATH,
  BATCH_REQUESTS,
  BATCH_TYPE,
  BATCHED_HEADERS,
  isBatchRoute,
} from '../base/batches.ts';
import { BoundedMap } from '../base/bounded-map.ts';
import { BzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { BatchPart, Host, HostRequest, HostResponse } from './host.ts';
import type { Flow, Lane } from './lanes.ts';
import { readBytes } from './responses.ts';
import { onAbort } from './signals.ts';

/** The error of a call that was refused only because it was in a batch. The dispatcher queues it again. */
export const ALONE = new BzzzError('BUSY', 'the request must be sent alone');

/** Limits the paths and bodies of one batch, because each call waits for the upload of all. */
const MAX_REQUEST_BYTES = 65_536;
const MAX_PATH_LENGTH = 8_192;
const MAX_RESPONSE_BYTES = 4 * BATCH_REQUESTS * BATCH_CONTENT_BYTES;
/** After a call was refused in a batch, the calls of its flow are sent alone for this long. */
const PAUSE_MS = 10_000;
const MAX_PAUSED_FLOWS = 1_000;
const JSON_TYPE = 'application/json';

/** A call's place in its host's queue. */
export interface Seat {
  readonly flow: Flow;
  /** Reports whether the call is a *rider*, which uses a connection that another call accounts for. */
  ride(isRider: boolean): void;
}

interface Item extends Seat {
  readonly request: HostRequest & BatchPart;
  readonly resolve: (response: HostResponse | Promise<HostResponse>) => void;
  readonly reject: (error: unknown) => void;
  stopListening?: () => void;
}

interface Batch {
  /** The calls that still want a response. All but the first are riders. */
  readonly open: Set<Item>;
  bytes: number;
  /** Set once the batch has been sent. */
  onAbort?: (item: Item) => void;
}

const isBatchable = (request: HostRequest): request is HostRequest & BatchPart => {
  const { method, path, headers = {}, body } = request;
  return (
    request.isRepeatable &&
    isBatchRoute(`${method} ${path.split('?', 1)[0]}`) &&
    path.length <= MAX_PATH_LENGTH &&
    (body === undefined || ('length' in body && body.length <= BATCH_CONTENT_BYTES)) &&
    Object.keys(headers).every(
      (name) => name === 'content-type' || name === 'accept' || BATCHED_HEADERS.includes(name),
    )
  );
};

/** @param evidence the signed requests to which the parts refer. */
export function encodeBatch(parts: readonly BatchPart[], evidence?: readonly string[]): Uint8Array {
  const requests = parts.map(({ method, path, headers: all = {}, body, evidence }) => {
    const { 'content-type': type, accept: _, ...headers } = all;
    const content =
      type === JSON_TYPE
        ? { body: JSON.parse(new TextDecoder().decode(body)) }
        : { bytes: body?.toBase64() };
    return { method, path, headers, ...content, evidence };
  });
  return new TextEncoder().encode(JSON.stringify({ requests, evidence }));
}

export class Batcher {
  readonly #host: Host;
  readonly #clock: Clock;
  readonly #defer: (work: () => void) => void;
  /** The most calls in a batch. It is 0 until the host has announced that it accepts batches. */
  #limit = 0;
  /** The batches that have not been sent yet. */
  readonly #next = new Map<Lane, Batch>();
  readonly #pausedUntil = new BoundedMap<string, number>(MAX_PAUSED_FLOWS);

  /** @param defer runs its argument once the calls that are ready now have been made. */
  constructor(host: Host, clock: Clock, defer: (work: () => void) => void) {
    this.#host = host;
    this.#clock = clock;
    this.#defer = defer;
  }

  accepts({ lane, key }: Flow): boolean {
    return this.#limit > 1 && (this.#pausedUntil.get(`${lane} ${key}`) ?? 0) <= this.#clock.now();
  }

  /** Like `Host.send`. @throws ALONE. */
  send(request: HostRequest, seat: Seat): Promise<HostResponse> {
    if (!this.accepts(seat.flow) || !isBatchable(request)) return this.#exchange(request);
    return new Promise((resolve, reject) => this.#add({ ...seat, request, resolve, reject }));
  }

  async #exchange(request: HostRequest): Promise<HostResponse> {
    const response = await this.#host.send(request);
    const limit = Number(response.headers?.[BATCH_LIMIT_HEADER]);
    if (limit >= 0) this.#limit = Math.min(limit, BATCH_REQUESTS);
    return response;
  }

  #add(item: Item): void {
    const { lane } = item.flow;
    const { path, body, signal } = item.request;
    const batch = this.#next.get(lane) ?? { open: new Set(), bytes: 0 };
    const flush = (): void => {
      if (this.#next.get(lane) !== batch) return;
      this.#next.delete(lane);
      this.#flush(batch);
    };
    if (!this.#next.has(lane)) this.#defer(flush);
    this.#next.set(lane, batch);
    batch.bytes += path.length + (body?.length ?? 0);
    if (batch.open.add(item).size > 1) item.ride(true);
    item.stopListening = onAbort(() => {
      remove(batch, item);
      item.reject(signal.reason);
      batch.onAbort?.(item);
    }, signal);
    if (batch.open.size >= this.#limit || batch.bytes >= MAX_REQUEST_BYTES) flush();
  }

  #flush(batch: Batch): void {
    const [first, second] = batch.open;
    if (second !== undefined) void this.#sendBatch(batch);
    else if (first !== undefined) {
      remove(batch, first);
      first.resolve(this.#exchange(first.request));
    }
  }

  /** Settles each of the batch's calls, and never rejects. */
  async #sendBatch(batch: Batch): Promise<void> {
    const items = [...batch.open];
    const parts = items.map(({ request }) => request);
    const [sending, ended] = [new AbortController(), new AbortController()];
    const batchId = Promise.withResolvers<string>();
    const cancel = this.#canceler(batchId.promise, ended.signal);
    /** The host is still working on these, although their calls have ended. */
    const abandoned = new Set<number>();
    const closeIfUseless = (reason?: unknown): void => {
      if (batch.open.size > 0 || abandoned.size === 0) return;
      ended.abort();
      sending.abort(reason);
    };
    batch.onAbort = (item) => {
      const index = items.indexOf(item);
      abandoned.add(index);
      cancel(index);
      closeIfUseless(item.request.signal.reason);
    };
    const onResend = (): void => {
      for (const { request } of batch.open) request.onResend?.();
    };
    let error: unknown;
    try {
      const response = await this.#exchange({
        method: 'POST',
        path: BATCH_PATH,
        headers: { 'content-type': JSON_TYPE },
        body: encodeBatch(parts),
        parts,
        signal: sending.signal,
        isRepeatable: true,
        onResend,
      });
      if (response.status !== 200 || response.type !== BATCH_TYPE) {
        // Sent alone, each call gets its own error, or passes a proxy that refuses only batches.
        await readBytes(response, MAX_RESPONSE_BYTES);
        if (response.status === 200 || response.status >= 500) onResend();
        this.#limit = 0;
        for (const item of batch.open) this.#sendAgain(batch, item);
        return;
      }
      const { [BATCH_ID_HEADER]: id, ...shared } = response.headers ?? {};
      batchId.resolve(String(id));
      for await (const lines of linesOf(response.chunks)) {
        for (const line of lines) {
          const { index, status, headers, body } = JSON.parse(line);
          const item = items[index];
          abandoned.delete(index);
          if (item === undefined || !batch.open.has(item)) continue;
          const { alone, needsApproval } = body.error?.details ?? {};
          // A call that needs approvals changes lanes, and its key's other calls stay in batches.
          if (alone === true && needsApproval !== true) {
            this.#sendAgain(batch, item);
            continue;
          }
          const own = { ...shared, ...headers, 'content-type': JSON_TYPE };
          remove(batch, item);
          item.resolve({ status, type: JSON_TYPE, headers: own, chunks: chunksOf(body) });
        }
        closeIfUseless();
      }
    } catch (thrown) {
      error = thrown;
    } finally {
      // Without a reason, `abort` would create an exception, which is slow.
      ended.abort(ALONE);
    }
    for (const item of batch.open) {
      remove(batch, item);
      item.reject(error instanceof BzzzError ? error : incompleteError(this.#host.name, error));
    }
  }

  #sendAgain(batch: Batch, item: Item): void {
    const { lane, key } = item.flow;
    this.#pausedUntil.set(`${lane} ${key}`, this.#clock.now() + PAUSE_MS);
    remove(batch, item);
    item.reject(ALONE);
  }

  /** Returns a function that cancels one request of a batch on the host. It uses at most one connection. */
  #canceler(batchId: Promise<string>, signal: AbortSignal): (index: number) => void {
    const indexes: number[] = [];
    const queue = new SerialQueue();
    const send = async (): Promise<void> => {
      const path = `${BATCH_PATH}/${encodeURIComponent(await batchId)}?indexes=${indexes.splice(0)}`;
      if (signal.aborted) return;
      await this.#host
        .send({ method: 'DELETE', path, signal, isRepeatable: true })
        .then(readBytes)
        // The requests then end with the batch's connection.
        .catch(() => undefined);
    };
    return (index) => {
      // Calls often share a signal. If none is left afterwards, closing the connection cancels all.
      if (indexes.push(index) === 1) this.#defer(() => void queue.run(send));
    };
  }
}

/** The batch keeps its connection until its last call ends, so one of them must account for it. */
function remove({ open }: Batch, item: Item): void {
  item.stopListening?.();
  open.delete(item);
  const [first] = open;
  first?.ride(false);
}

/** Yields the complete lines of each chunk together. @throws if the response is too long. */
async function* linesOf(chunks: HostResponse['chunks']): AsyncGenerator<readonly string[]> {
  const decoder = new TextDecoder();
  let rest = '';
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    if (bytes > MAX_RESPONSE_BYTES) throw new RangeError('the response is too long');
    const lines = decoder.decode(chunk, { stream: true }).split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? '';
    yield lines;
  }
}

async function* chunksOf(body: unknown): AsyncGenerator<Uint8Array> {
  yield new TextEncoder().encode(JSON.stringify(body));
}

export const incompleteError = (name: string, cause?: unknown): BzzzError =>
  new BzzzError('DAEMON_UNREACHABLE', `incomplete response from ${name}`, {
    why: 'its response to a batch is malformed, or omits this request',
    details: { sent: true },
    cause,
  });
