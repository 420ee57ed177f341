/**
 * The names in a key's assessment. They are apart from assessment.ts because clients load them.
 * @module
 */

/** Why a holder cannot take part. The first reason that applies is reported. */
export const HOLDER_PROBLEMS = ['removed', 'offline', 'conflict', 'no share', 'stopped'] as const;

/** `degraded` means that the key can be used, but not by all of its holders. */
export const KEY_STATES = ['healthy', 'degraded', 'unusable'] as const;

/**
 * - `unprotected`: this host's recovery list lacks a holder.
 * - `unconfirmed`: not every holder has sealed its share to its listed recipient yet.
 * - `needs-refresh`: the shares are older than the list, so a stolen identity may have obtained one.
 */
export const PROTECTION_STATES = [
  'protected',
  'needs-refresh',
  'unconfirmed',
  'unprotected',
] as const;

export const REMEDY_ACTIONS = [
  'start-host',
  'start-key',
  'repair',
  'reshare',
  'trust',
  'resolve',
  'replace',
  'restore',
  'recover-key',
  'recover-roster',
  'wait',
  'none',
] as const;
