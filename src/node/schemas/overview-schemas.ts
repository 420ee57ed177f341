/**
 * The API schema of the cluster overview, which the web UI and `bzzz top` display. In its JSON,
 * `questions` are the requests that await an operator's approval, and `asker` is the requester.
 * @module
 */
import { z } from 'zod';
import { count, hex, peerId, text, time, type ViewOf } from '../../base/api-schemas.ts';
import { backendMetrics } from '../../base/backend-metrics.ts';
import { healthStatus } from '../../dht/health.ts';
import { details } from '../../mpc/api/responses.ts';
import { MESSAGE_FORMATS } from '../../mpc/formats/types.ts';

export const overviewQuery = z.strictObject({ find: text(128).optional() });

const host = z.strictObject({
  peerId,
  name: z.string(),
  self: z.boolean(),
  role: z.string(),
  voter: z.boolean(),
  state: z.enum(['ready', 'not ready', 'away']),
  address: z.string().nullable().meta({ description: 'IP address or DNS name, if known' }),
  version: z.string().nullable(),
  rttMs: z.number().nullable(),
  lastSeen: time.nullable().meta({ description: 'null: not since this daemon started' }),
  neededFor: z
    .strictObject({ count, names: z.array(z.string()) })
    .meta({ description: 'keys that cannot sign without it' }),
});

const keyRow = z.strictObject({
  name: z.string(),
  keyId: hex,
  threshold: count,
  spare: z.int().meta({ description: 'holders that may still go; below 0, so many are missing' }),
  holders: z.array(
    z.strictObject({ peerId, state: z.enum(['signs', 'not ready', 'away', 'no share']) }),
  ),
  own: z.enum(['lost', 'stale', 'pending', 'stopped']).nullable(),
  overdue: z.boolean().optional().meta({ description: 'too old to sign on this host' }),
});

const pendingApproval = z.strictObject({
  sessionId: hex,
  key: z.string(),
  asker: peerId,
  purpose: z.string(),
  since: time,
  until: time,
  /** The message to be signed. Null if the request is to change a key, such as its holders. */
  message: z
    .strictObject({
      hash: hex,
      size: count,
      text: z.string().optional(),
      form: z.enum(MESSAGE_FORMATS).optional(),
    })
    .nullable(),
  meta: z.string().optional().meta({ description: "the requester's note, which is unverified" }),
  /**
   * For a key change, the command that approves it. Only the user that owns the daemon may run it,
   * and only on the host itself.
   */
  command: z.string().nullable(),
  details: details.optional().meta({ description: 'of a key change: every difference' }),
  needs: count.nullable().meta({ description: 'how many operators must still say yes' }),
});

const signatureRow = z.strictObject({
  time,
  key: z.string(),
  asker: z.string(),
  purpose: z.string(),
  what: z.string().nullable().meta({ description: 'what was to be signed, in words' }),
  outcome: z.enum(['ok', 'refused', 'failed']),
  reason: z.string().nullable(),
});

const change = z.strictObject({ time, component: z.string(), from: z.string(), to: z.string() });

export const overview = z.strictObject({
  at: time,
  cluster: z.string(),
  self: peerId,
  version: z.string(),
  ready: z.boolean(),
  startedAt: time,
  keys: z.strictObject({ total: count, cannot: count, found: count, rows: z.array(keyRow) }),
  questions: z.array(pendingApproval),
  hosts: z.array(host),
  leader: z.strictObject({ peerId, term: count, since: time }).nullable(),
  warnings: z.array(z.strictObject({ text: z.string(), command: z.string().nullable() })),
  signatures: z.array(signatureRow),
  components: z.array(z.strictObject({ health: healthStatus, metrics: backendMetrics.nullable() })),
  changes: z.array(change),
});
export type OverviewResponse = ViewOf<typeof overview>;
