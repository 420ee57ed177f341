/**
 * Parses the value of an option that is a duration, such as the global `--timeout`.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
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
