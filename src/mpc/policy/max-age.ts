/**
 * Enforces `sessions.key_max_age`: a host refuses to sign with a key whose shares are older than
 * this limit. Only signing is blocked, so a refresh or reshare can make the key usable again.
 *
 * Each host measures the age on its own clock, from when it stored the result of the latest key
 * generation, refresh or reshare.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError } from '../../base/errors.ts';
import { run, type Warning, warning } from '../../base/warning.ts';
import { newSharesHint } from '../keys/delegates.ts';
import { type KeyAge, oldestAgeMs, validityOf } from '../keys/key-age.ts';
import type { KeyEntry, Keyring } from '../keys/keyring.ts';
import { refusalHint, reshareCommand } from '../request-errors.ts';

/** This many keys get their own warning. The rest are summarized by a count. */
const NAMED_KEYS = 3;

/** @param maxAgeMs undefined if the setting is off. */
const isOverdue = (ageMs: number, maxAgeMs: number | undefined): boolean =>
  maxAgeMs !== undefined && ageMs >= maxAgeMs;

/**
 * @throws REFUSED_BY_POLICY with the rule `age` if the key is overdue, or if the clock was set back
 * by more than the limit.
 */
export function checkAge(
  entry: KeyEntry,
  keyring: Keyring,
  maxAgeMs: number | undefined,
  wallMs: number,
): void {
  const ageMs = wallMs - entry.sinceMs;
  if (!isOverdue(Math.abs(ageMs), maxAgeMs)) return;
  const name = keyring.referenceOf(entry);
  if (ageMs < 0) {
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `sessions.key_max_age cannot be checked for key ${name}: its shares are dated ${durationText(-ageMs)} in the future`,
      {
        hint: `correct this host's clock, or ${newSharesHint({ ...entry.key, name })}`,
        details: { rule: 'age' },
      },
    );
  }
  // Other hosts receive the message without the hint, so the message itself names the setting.
  throw new BzzzError(
    'REFUSED_BY_POLICY',
    `key ${name} is overdue for a refresh: its shares are ${durationText(ageMs)} old, which exceeds sessions.key_max_age`,
    { ...refusalHint('age', name), details: { rule: 'age' } },
  );
}

/**
 * Returns warnings for keys that are overdue or soon will be, oldest first.
 * @param refreshMs the automatic refresh interval. A refreshable key gets no warning before that
 * age.
 */
export function maxAgeWarnings(
  keys: readonly KeyAge[],
  maxAgeMs: number | undefined,
  refreshMs = 0,
): readonly Warning[] {
  if (maxAgeMs === undefined || validityOf(oldestAgeMs(keys), maxAgeMs) === 'active') return [];
  const canRefresh = ({ isRefreshable, removedHolders }: KeyAge): boolean =>
    isRefreshable && removedHolders.length === 0;
  const affected = keys
    .filter((key) => validityOf(key.ageMs, maxAgeMs) !== 'active')
    .filter((key) => key.ageMs >= refreshMs || !canRefresh(key))
    .sort((a, b) => b.ageMs - a.ageMs);
  const idOf = ({ ageMs }: KeyAge) => (isOverdue(ageMs, maxAgeMs) ? 'key-overdue' : 'key-expiring');
  const warnings = affected.slice(0, NAMED_KEYS).map((key) => {
    const state = isOverdue(key.ageMs, maxAgeMs)
      ? 'is overdue for a refresh and cannot sign on this host'
      : `will stop signing on this host in ${durationText(maxAgeMs - key.ageMs)}`;
    const command = canRefresh(key) ? `bzzz key refresh ${key.name}` : reshareCommand(key);
    const text = `key ${key.name} ${state} (sessions.key_max_age)`;
    return { ...warning(idOf(key), text, run(command)), keyIds: [key.keyId] };
  });
  const next = affected[NAMED_KEYS];
  if (next === undefined) return warnings;
  const more = counted(affected.length - NAMED_KEYS, 'more key is', 'more keys are');
  const rest = warning(idOf(next), `${more} near or past sessions.key_max_age`, run('bzzz key ls'));
  const keyIds = affected
    .slice(NAMED_KEYS)
    .flatMap((key) => (idOf(key) === rest.id ? key.keyId : []));
  return [...warnings, { ...rest, keyIds }];
}
