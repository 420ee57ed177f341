/**
 * Follows the leader by polling. An event stream would show only one host's view, and stay silent
 * while that host is cut off from the others.
 * @module
 */
import { type ErrorCode, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import { isTransient } from './retry-policy.ts';
import { interrupted, onAbort } from './signals.ts';
import type { Leader } from './types.ts';

const POLL_MS = 1_000;
/** During an election, the hosts know no leader, or different ones. */
const ELECTING: readonly ErrorCode[] = ['NO_LEADER', 'CONFLICT'];

interface Options {
  readonly signal: AbortSignal | undefined;
  readonly patienceMs: number;
}

interface Deps {
  readonly read: () => Promise<Leader>;
  readonly clock: Clock;
  readonly closed: AbortSignal;
}

/** Yields leaders with increasing terms, until the client is closed. */
export async function* followLeaders(
  { signal, patienceMs }: Options,
  { read, clock, closed }: Deps,
): AsyncGenerator<Leader, void, undefined> {
  let term = -1;
  let lostAt: number | undefined;
  const poll = async (): Promise<Leader | undefined> => {
    const since = lostAt ?? clock.now();
    lostAt = undefined;
    try {
      return await read();
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (closed.aborted || ELECTING.includes(error.code)) return undefined;
      const isOutage = isTransient(error) || error.code === 'NO_QUORUM';
      if (!isOutage || clock.now() - since >= patienceMs) throw error;
      lostAt = since;
      return undefined;
    }
  };
  while (!closed.aborted) {
    if (signal?.aborted) throw interrupted();
    const leader = await poll();
    if (leader !== undefined && leader.term > term) {
      term = leader.term;
      yield leader;
    }
    const ended = new AbortController();
    const stopListening = onAbort(() => ended.abort(), signal, closed);
    await pause(clock, POLL_MS, ended.signal).finally(stopListening);
  }
}
