/**
 * Describes a conflict: another host that holds a share of a key (a holder) has a different
 * configuration of that key than this host.
 * @module
 */
import { counted } from '../../../base/counted.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import { changeDetails } from '../../../mpc/review/change.ts';
import { row } from '../../../mpc/review/detail.ts';
import type { Context } from '../../terminal/context.ts';
import type { NameLookup } from '../../terminal/host-names.ts';
import { visible } from '../../terminal/text.ts';
import { detailsText } from './details-text.ts';

type Conflict = NonNullable<KeyView['conflicts']>[number];

/** Formats one holder's configuration as a diff against this host's. */
export function conflictText(
  context: Context,
  key: KeyView,
  conflict: Conflict,
  nameOf: NameLookup,
): string {
  const { peerId, configHash, configNumber, epoch, terms, localTerms } = conflict;
  const progress = (changes = 0, at = 0): string => `${counted(changes, 'change')}, epoch ${at}`;
  const details =
    terms === undefined
      ? [row('warning', "the host's key certificate does not prove this configuration")]
      : [
          row(
            'history',
            `${progress(configNumber, epoch)} (this host: ${progress(key.configNumber, key.epoch)})`,
          ),
          ...changeDetails({ before: localTerms, after: terms, suite: key.suite }, nameOf),
        ];
  return `${nameOf(peerId)} has a different configuration:\n${detailsText([row('config hash', configHash), ...details], context.columns)}`;
}

/** Formats all conflicts of a key with their remedies, or returns `''` if there are none. */
export function conflictsText(context: Context, key: KeyView, nameOf: NameLookup): string {
  if (key.conflicts === undefined) return '';
  const name = visible(key.name);
  return (
    `\n${key.conflicts.map((conflict) => conflictText(context, key, conflict, nameOf)).join('')}` +
    `If two changes were approved concurrently:  bzzz key resolve ${name} --with HOST\n` +
    `If the key was recovered without this host: bzzz key trust ${name} HASH\n` +
    `If this host has the wrong key history:     bzzz key trust ${name} HASH\n`
  );
}
