/** Loaded into a daemon to lower its per-member quota for blocks. */
import { LIMITS } from '../../src/base/limits.ts';

Object.assign(LIMITS, { blockShareBytes: 100_000 });
