/**
 * Checks a host replacement against the owners' recovery list in `roster replace --recovery`.
 * @module
 */
import { joinNames } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { ADD_LINES_COMMAND } from '../../base/hints.ts';
import type { Addition, ReplacementView } from '../../mpc/api/replacements.ts';
import type { RecoveryPublicKey } from '../../mpc/protection/recovery-key.ts';
import { isSameKey, type RecoveryLine } from '../../mpc/protection/recovery-list.ts';
import type { RecoveryListView } from '../../schemas/recovery-schemas.ts';

/** @throws CONFLICT unless the key that a new host presents is the one that the owners gave it. */
export function checkPresentedLine(
  { peerId, name }: Pick<Addition, 'peerId' | 'name'>,
  key: RecoveryPublicKey,
  lines: readonly RecoveryLine[],
): void {
  const own =
    lines.find(({ host }) => host === peerId) ?? lines.findLast(({ host }) => host === name);
  if ((own ? [own] : lines).some((line) => isSameKey(line, key))) return;
  const host = name === undefined ? peerId : `${name} (${peerId})`;
  throw new BzzzError('CONFLICT', `the recovery key of ${host} is not in your list`, {
    why: `that host presents "${key.recipient} ${key.passKey}" as its line, so nothing was approved`,
    hint: 'copy your current list to this host; if you gave the same list to `bzzz join`, treat the new host as compromised',
  });
}

/** Warns if the list, which the new host has too, lacks a holder's line as this host has it. */
export function ownListWarnings(
  lines: readonly RecoveryLine[],
  { keys }: Pick<ReplacementView, 'keys'>,
  { hosts }: Pick<RecoveryListView, 'hosts'>,
): readonly string[] {
  const holders = new Set<string>(
    keys.flatMap((key) => (key.changes.length > 0 ? key.holders : [])),
  );
  const missing = hosts
    .filter((one) => holders.has(one.peerId) && !lines.some((line) => isSameKey(line, one)))
    .map(({ name, peerId }) => name ?? peerId);
  if (missing.length === 0) return [];
  return [
    `the recovery list in --recovery omits this host's lines for ${joinNames(missing)}; if the new host joined with it, protected keys cannot move until you copy your complete list there, and run \`${ADD_LINES_COMMAND}\``,
  ];
}
