/**
 * `GET /v1/records/watch`: new versions as server-sent events. An event's id is the cursor from
 * which its client resumes.
 * @module
 */
import { z } from 'zod';
import { address } from '../../node/schemas/schemas.ts';
import type { WatchServices } from '../../node/schemas/services.ts';
import type { WatchedVersion } from '../../ucxl/versions/watch.ts';
import { sseBody, sseFrame, sseHeartbeat } from './sse-body.ts';

export const watchQuery = z.strictObject({ address, from: z.string().max(64).optional() });

/** The body of the response. `watch` ends by its own signal. */
export const watchStream = (
  watch: WatchServices,
  heartbeatMs: number,
): ReadableStream<Uint8Array> =>
  sseBody<WatchedVersion>(
    {
      items: watch[Symbol.asyncIterator](),
      frame: (one) => sseFrame(one.cursor, one.kind, one),
      heartbeat: () => sseHeartbeat(watch.cursor),
      end: () => undefined,
    },
    heartbeatMs,
  );
