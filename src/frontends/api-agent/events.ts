/**
 * Relays server-sent events. The library's `EventStream` reconnects and resumes, while the program
 * keeps one connection. It receives the hosts' frames unchanged, including their heartbeats.
 * @module
 */
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { isDeepStrictEqual } from 'node:util';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import type { Dispatcher } from '../../client/dispatcher.ts';
import { isErrorStatus } from '../../client/responses.ts';
import { EventStream, type StreamHosts } from '../../client/streams.ts';
import { SSE_HEADERS, sseFrame } from '../http/sse-body.ts';
import { type AgentRequest, targetOf } from './request.ts';

const RECONNECT_MS = 30_000;
const MAX_FRAME_BYTES = 4_194_304;

/** Yields only complete frames, so that another host can continue a stream that breaks. */
async function* wholeFrames(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let rest = Buffer.alloc(0);
  for await (const chunk of chunks) {
    rest = Buffer.concat([rest, chunk]);
    const end = rest.lastIndexOf('\n\n');
    if (end >= 0) {
      yield rest.subarray(0, end + 2);
      rest = rest.subarray(end + 2);
    }
    if (rest.length > MAX_FRAME_BYTES) throw new RangeError('event too large');
  }
}

export async function relayEvents(
  { dispatcher, clock }: { readonly dispatcher: Dispatcher; readonly clock: Clock },
  request: AgentRequest,
  outgoing: ServerResponse,
): Promise<void> {
  const { route, headers, signal } = request;
  const isNodeEvents = route === 'GET /v1/events';
  const { after, ...query } = request.query;
  const options = {
    path: targetOf(isNodeEvents ? { ...request, query } : request),
    after: headers['last-event-id'] ?? (isNodeEvents ? after : undefined),
    isPortable: route === 'GET /v1/records/watch',
    isEndless: !isNodeEvents || query.follow !== '0',
    reconnectMs: RECONNECT_MS,
    signal,
  };
  async function drained(): Promise<void> {
    if (outgoing.writableNeedDrain) await once(outgoing, 'drain', { signal });
  }
  async function* copied(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const frames of wholeFrames(chunks)) {
      // A host could send nothing but comments, which never reach the loop over the events.
      await drained();
      outgoing.write(frames);
      yield frames;
    }
  }
  let refusal: unknown;
  const hosts: StreamHosts = {
    hosts: dispatcher.hosts,
    closed: dispatcher.closed,
    runOn: (index, call) => dispatcher.runOn(index, call),
    async run(call) {
      const read: typeof call.read = (response, ...rest) => {
        if (isErrorStatus(response.status)) return call.read(response, ...rest);
        if (!outgoing.headersSent) outgoing.writeHead(200, SSE_HEADERS);
        if (outgoing.req.method === 'HEAD') outgoing.end();
        return call.read({ ...response, chunks: copied(response.chunks) }, ...rest);
      };
      return dispatcher.run({ ...call, read }).catch((thrown: unknown) => {
        if (outgoing.headersSent) throw thrown;
        // The program is waiting for a status, so end the stream instead of reconnecting.
        refusal = thrown;
        throw new BzzzError('INTERRUPTED', 'interrupted');
      });
    },
  };
  try {
    for await (const { event, data } of new EventStream(options, hosts, clock).events()) {
      // Only the event that reports a failover does not come from a host.
      if (event === 'lagged' && isDeepStrictEqual(data, {}))
        outgoing.write(sseFrame(undefined, event, data));
      // The idle timer is stopped here, so a slow program is not mistaken for a silent host.
      await drained();
    }
  } catch (thrown) {
    throw refusal ?? thrown;
  }
  outgoing.end();
}
