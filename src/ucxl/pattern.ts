/**
 * Glob matching for UCXL addresses, `ucxl://agent:role@project:task/path`. As the agent, role,
 * project or task, `any` matches every value. In the path, `*` matches exactly one segment, and
 * `**` matches zero or more. A pattern without a path matches only addresses without a path.
 * @module
 */
import { matchesPath } from '../base/glob.ts';
import { type Address, ANY, NAME_PARTS } from './address.ts';

/** A pattern without wildcards matches only itself. */
export const matchesPattern = (pattern: Address, address: Address): boolean =>
  NAME_PARTS.every((part) => pattern[part] === ANY || pattern[part] === address[part]) &&
  matchesPath(pattern.path, address.path);
