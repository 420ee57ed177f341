/**
 * Glob matching for UCXL addresses. `any` matches every name, `*` matches exactly one path segment,
 * and `**` matches zero or more segments. A pattern without a path matches only addresses without a
 * path.
 * @module
 */
import { matchesPath } from '../base/glob.ts';
import { type Address, ANY, NAME_PARTS } from './address.ts';

/** A pattern without wildcards matches only itself. */
export const matchesPattern = (pattern: Address, address: Address): boolean =>
  NAME_PARTS.every((part) => pattern[part] === ANY || pattern[part] === address[part]) &&
  matchesPath(pattern.path, address.path);
