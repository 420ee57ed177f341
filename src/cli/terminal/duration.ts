/**
 * Parses the value of an option that is a duration, such as the global `--timeout`.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { parseDuration } from '../../base/setting-values.ts';

/**
 * Parses a duration to ms.
 * @throws BAD_USAGE, which names the option.
 */
export function durationMs(option: string, text: string): number {
  const ms = parseDuration(text);
  if (ms !== undefined && ms >= 1) return ms;
  throw new BzzzError('BAD_USAGE', `invalid duration "${text}" for ${option}`, {
    hint: 'specify a duration such as 1h, 5m, 30s or 250ms',
  });
}

/**
 * Parses `--ttl` for a value or a lock.
 * @throws BAD_USAGE.
 */
export function ttlOption(text: string): number {
  const ms = durationMs('--ttl', text);
  if (ms >= LIMITS.minTtlMs && ms <= LIMITS.maxTtlMs) return ms;
  throw new BzzzError('BAD_USAGE', `--ttl ${text} is out of range`, {
    hint: 'specify a duration between 1s and 30d',
  });
}
