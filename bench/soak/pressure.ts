/** Measures CPU contention with Linux pressure stall information. */
import { readFileSync } from 'node:fs';

/** Returns the total µs in which some process waited for a CPU, or undefined if unsupported. */
function waitedUs(): number | undefined {
  try {
    const total = /^some .*total=(\d+)/.exec(readFileSync('/proc/pressure/cpu', 'utf8'))?.[1];
    return total === undefined ? undefined : Number(total);
  } catch {
    // The kernel has no pressure stall information.
    return undefined;
  }
}

/**
 * Returns a function that gives the percentage of time, since its last call, in which some process
 * waited for a CPU.
 */
export function pressureMeter(): () => number | undefined {
  let last = { us: waitedUs(), at: performance.now() };
  return () => {
    const next = { us: waitedUs(), at: performance.now() };
    const { us, at } = last;
    last = next;
    if (us === undefined || next.us === undefined) return undefined;
    return Math.round((next.us - us) / 10 / (next.at - at));
  };
}
