/** Load generators. They return one sample for each call. */
import { setTimeout as sleep } from 'node:timers/promises';
import { now } from '../history.ts';

export interface Sample {
  /** The position of the call in its load. */
  readonly index: number;
  readonly begin: number;
  readonly end: number;
  readonly failure?: { readonly code: string; readonly error: string };
}

/**
 * A closed loop keeps a number of calls in flight. An open loop starts calls at a fixed rate, whether
 * or not the earlier ones have ended, so a stall cannot hide its effect by delaying further calls.
 */
export type Pace =
  | { readonly count: number; readonly inFlight: number }
  | { readonly count: number; readonly perSecond: number };

export async function generate(
  pace: Pace,
  call: (index: number) => Promise<unknown>,
): Promise<Sample[]> {
  const samples: Sample[] = [];
  let started = 0;
  async function next(): Promise<void> {
    const [index, begin] = [started++, now()];
    try {
      await call(index);
      samples.push({ index, begin, end: now() });
    } catch (thrown) {
      const { name, code = name, message, why } = thrown as Error & Record<string, string>;
      const error = why ? `${message}; ${why}` : message;
      samples.push({ index, begin, end: now(), failure: { code: String(code), error } });
    }
  }

  const running: Promise<void>[] = [];
  if ('inFlight' in pace) {
    const work = async (): Promise<void> => {
      while (started < pace.count) await next();
    };
    running.push(...Array.from({ length: pace.inFlight }, work));
  } else {
    for (const begin = now(); started < pace.count; running.push(next())) {
      const earlyMs = begin + (1_000 * started) / pace.perSecond - now();
      if (earlyMs > 0) await sleep(earlyMs);
    }
  }
  await Promise.all(running);
  return samples;
}

/** Counts the failed calls by their error code. */
export function failuresOf(samples: readonly Sample[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { failure } of samples) {
    if (failure) counts[failure.code] = (counts[failure.code] ?? 0) + 1;
  }
  return counts;
}
