/**
 * Happy Eyeballs across daemons: a call goes to whichever of several hosts connects first, so an
 * unresponsive host does not use up the call's timeout. Only connections are raced, never requests.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { HostRace } from '../dispatcher.ts';
import { hostClock } from '../host-clock.ts';
import { onAbort } from '../signals.ts';
import { SET_ENDPOINTS } from './dial.ts';
import { type Attempt, attemptDelayMs, raceAttempts } from './happy-eyeballs.ts';

export interface Connectable {
  /** How long a connection attempt has been pending. */
  readonly pendingMs: number;
  /** @param lost aborts if another host has won. */
  connect(lost: AbortSignal): Promise<void>;
}

/** The head start of the race's `current` host. */
const STICKY_MS = 2_000;

/**
 * @returns the index of the winner.
 * @throws AggregateError, TIMEOUT, INTERRUPTED. In each case nothing was sent.
 */
export async function firstConnected(
  hosts: readonly Connectable[],
  { candidates, pickBest, current, limitMs, signals, track }: HostRace,
): Promise<number> {
  const left = new Set(candidates);
  const delayMs = attemptDelayMs(left.size);
  const attempts: Attempt<number>[] = [];
  for (let best = pickBest(left); best !== undefined; best = pickBest(left)) {
    const [index, host] = [best, hosts[best]];
    left.delete(index);
    if (host === undefined) continue;
    attempts.push({
      start: (lost) => track(index, host.connect(lost)).then(() => index),
      headStartMs: index === current ? STICKY_MS : Math.max(0, delayMs - host.pendingMs),
    });
  }
  const abort = new AbortController();
  const cancelTimer = hostClock.after(limitMs, () => abort.abort(timeoutError(limitMs)));
  const interrupt = (): void => abort.abort(new BzzzError('INTERRUPTED', 'interrupted'));
  const stopListening = onAbort(interrupt, ...signals);
  try {
    return await raceAttempts(attempts, { clock: hostClock, signal: abort.signal });
  } finally {
    cancelTimer();
    stopListening();
  }
}

const timeoutError = (ms: number): BzzzError =>
  new BzzzError('TIMEOUT', `no daemon accepted a connection within ${Math.round(ms)} ms`, {
    hint: `increase the \`timeoutMs\` option or RUSTLE_TIMEOUT_MS; to use different addresses, ${SET_ENDPOINTS}`,
    details: { silent: true, sent: false },
  });
