/** Loaded into a daemon to lower the rate limit on versions written by its own clients. */
import { LIMITS } from '../../src/base/limits.ts';

Object.assign(LIMITS, { versionBurst: 200, versionEveryMs: 50 });
