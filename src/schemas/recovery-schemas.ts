/**
 * Request and response schemas for a host's recovery list, pass and seals.
 * @module
 */
import { z } from 'zod';
import type { ViewOf } from '../base/api-schemas.ts';
import { LIMITS } from '../base/limits.ts';

const short = z.string().min(1).max(256);
const publicKey = { recipient: short, passKey: short };
const line = z.strictObject({ host: short, ...publicKey });

export const recoveryListRequest = z.strictObject({
  /** An empty list ends the protection of all keys on this host. */
  hosts: z.array(line).max(LIMITS.rosterMembers),
});

export const recoveryLinesRequest = z.strictObject({
  hosts: z.array(line).min(1).max(LIMITS.rosterMembers),
});

export const recoveryListResponse = z.strictObject({
  clusterId: z.string(),
  self: z.string(),
  hosts: z.array(z.strictObject({ peerId: z.string(), name: z.string().nullable(), ...publicKey })),
  /** The lines that are not in use yet, such as those of hosts that have not joined. */
  waiting: z.array(line).exactOptional(),
  /** When this host's pass expires. */
  unlockedUntil: z.string().nullable(),
  warnings: z.array(z.string()),
});
export type RecoveryListView = ViewOf<typeof recoveryListResponse>;

export const unlockRequest = z.strictObject({
  pass: z.base64().max(256),
  oneTimeSecret: z.hex().length(64),
});

export const unlockResponse = z.strictObject({
  unlockedUntil: z.string(),
  /** The keys for which this host may need the share in its seal. */
  keys: z.array(z.strictObject({ keyId: z.string(), name: z.string() })),
});

/** Encoded seal sets, in base64. */
export const sealsResponse = z.strictObject({ sets: z.array(z.string()) });

export const openedSealsRequest = z.strictObject({ shares: z.array(z.string()).min(1).max(16) });
export const openedSealsResponse = z.strictObject({
  state: z.enum(['intact', 'repaired', 'supplied']),
});
