/**
 * Transport helpers for the background job service. They deliver requests that this node sends to
 * itself, cancel requests on an abort signal, and check that a request comes from the current
 * leader.
 * @module
 */

import type { PeerId, Term } from '../../base/brands.ts';
import { BzzzError, type ErrorCode } from '../../base/errors.ts';
import type { Direct, DirectHandler } from '../../base/ports.ts';
import type { JobDeps } from './ports.ts';

export type Requester = Pick<Direct, 'request'>;

/** Wraps `direct` so that requests to `self` go straight to the handlers registered through it. */
export function withLoopback(self: PeerId, direct: JobDeps['direct']): JobDeps['direct'] {
  const handlers = new Map<string, DirectHandler>();
  return {
    connected: () => direct.connected(),
    handle(topic, handler) {
      handlers.set(topic, handler);
      direct.handle(topic, handler);
    },
    async request(to, topic, body) {
      if (to !== self) return direct.request(to, topic, body);
      const response = await handlers.get(topic)?.(to, body);
      if (response === undefined) throw new BzzzError('INTERNAL', `no handler for ${topic}`);
      return response;
    },
  };
}

/** Wraps `direct` so that pending requests reject with `reason` as soon as `signal` aborts. */
export const abortable = (
  direct: Requester,
  signal: AbortSignal,
  reason: ErrorCode,
): Requester => ({
  request: (to, topic, body) =>
    new Promise((resolve, reject) => {
      const end = (): void => reject(new BzzzError(reason, `${topic} request was canceled`));
      signal.addEventListener('abort', end, { once: true });
      if (signal.aborted) end();
      direct
        .request(to, topic, body)
        .then(resolve, reject)
        .finally(() => signal.removeEventListener('abort', end));
    }),
});

/** Wraps `direct` for requests to the leader, which end as soon as that leader is replaced. */
export const toLeader = (direct: Requester, deps: Pick<JobDeps, 'unlessReplaced'>): Requester => ({
  request: (to, topic, body) => deps.unlessReplaced(direct.request(to, topic, body)),
});

/**
 * Checks that a request comes from the current leader. From then on, this node rejects requests
 * with a lower term.
 * @throws NOT_A_VOTER if the sender is not a voter; NOT_LEADER if another node leads in that term;
 * STALE_TERM.
 */
export async function admitLeader(
  deps: Pick<JobDeps, 'voters' | 'leader' | 'fence'>,
  from: PeerId,
  term: Term,
): Promise<void> {
  if (!deps.voters().includes(from)) throw new BzzzError('NOT_A_VOTER', `${from} is not a voter`);
  const known = deps.leader();
  if (known?.term === term && known.peerId !== from) {
    throw new BzzzError('NOT_LEADER', `the leader of term ${term} is ${known.peerId}, not ${from}`);
  }
  await deps.fence(from, term);
}
