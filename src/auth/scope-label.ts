/**
 * Shows a token's scope to people, on the command line and in the web UI. Pure.
 * @module
 */
import { globOfPattern, hasLiteralStar } from '../ucxl/file-paths.ts';

/**
 * Replaces the address in a scope with its plain path, if `--may` would read that as the same
 * scope. The JSON field `may` keeps the address.
 */
export function scopeLabel(text: string): string {
  const [, scope, pattern = ''] = /^(read|write|unseal):(.*)$/s.exec(text) ?? [];
  const glob = globOfPattern(pattern);
  return glob === undefined || glob.includes(',') || hasLiteralStar(glob)
    ? text
    : `${scope}:${glob}`;
}
