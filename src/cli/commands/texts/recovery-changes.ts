/**
 * Formats the difference between a host's recovery list and the file that is about to replace it.
 * Lines are compared by their keys, because the daemon never moves a listed key to another host.
 * @module
 */
import { isSameKey, type RecoveryLine, sharesKey } from '../../../mpc/protection/recovery-list.ts';
import type { RecoveryListView } from '../../../schemas/recovery-schemas.ts';
import { visible } from '../../terminal/text.ts';

const row = (sign: string, { host, recipient, passKey }: RecoveryLine): string =>
  `  ${sign} ${visible(`${host} ${recipient} ${passKey}`)}\n`;

/** Returns an empty string for the first list, and for an unchanged one. */
export function listChangesText(
  { hosts, waiting = [] }: Pick<RecoveryListView, 'hosts' | 'waiting'>,
  lines: readonly RecoveryLine[],
): string {
  const current = [
    ...hosts.map((one) => ({ ...one, host: one.peerId, name: one.name ?? one.peerId })),
    ...waiting.map((one) => ({ ...one, name: one.host })),
  ];
  if (current.length === 0) return '';
  const dropped = new Set(current.filter((old) => !lines.some((line) => isSameKey(old, line))));
  let text = '';
  for (const line of lines.filter((one) => !current.some((old) => isSameKey(old, one)))) {
    const old = [...dropped].find(
      (one) => sharesKey(one, line) || [one.host, one.name].includes(line.host),
    );
    if (old === undefined) text += `${visible(line.host)}: added\n`;
    else {
      dropped.delete(old);
      const what = old.recipient === line.recipient ? 'pass key' : 'recovery key';
      text += `${visible(old.name)}: ${what} changed\n${row('-', old)}`;
    }
    text += row('+', line);
  }
  for (const old of dropped) text += `${visible(old.name)}: dropped\n${row('-', old)}`;
  return text;
}
