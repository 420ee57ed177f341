/**
 * Puts the remedy for a key (assessment.ts) into words, with a command that an operator can paste.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { discardKeyHint, OFF_CLUSTER, UNLOCK_COMMAND, withSudo } from '../../base/hints.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { recoverCommand } from '../../roster/recover-command.ts';
import { reshareCommand } from '../request-errors.ts';
import type { Remedy } from './assessment.ts';

export interface Naming {
  readonly self: string;
  /** Returns a host's name in a form that commands accept. */
  readonly nameOf: (peer: PeerId) => string;
}

interface RemedyText {
  /** An instruction that includes the command. */
  readonly text: string;
  /** Words in capitals, such as `FILE`, stand for values that only the operator knows. */
  readonly command?: string;
}

/** The commands that only a host's owner may run. */
const OWNER_COMMAND = /^bzzz (?:roster|restore|key (?:recover|reshare|trust)) /;

/** @param key the key's name, or its id if the name is ambiguous. */
export function remedyText(remedy: Remedy, key: string, naming: Naming): RemedyText {
  const { action, hosts, on, configHash, fromEpoch, returning, unlock, otherwise } = remedy;
  const { self, nameOf } = naming;
  const names = (peers: readonly PeerId[]): string => peers.map(nameOf).sort().join(', ');
  const list = (peers: readonly PeerId[]): string => shellQuote(peers.map(nameOf).sort().join());
  const isHere = on.every((peer) => peer === self);
  const where = isHere ? '' : ` on ${on.length > 1 ? 'each of ' : ''}${names(on)}`;
  const run = (command: string, before = '', after = ''): RemedyText => ({
    text: `${before}run \`${OWNER_COMMAND.test(command) ? withSudo(command) : command}\`${where}${after}`,
    command,
  });
  const recover = `bzzz key recover ${key} --participants ${list(on)}`;
  const fromBackups = `\`sudo bzzz key recover ${key} --participants HOST,... --from FILE\``;
  const unlocking = unlock
    ? `run \`${UNLOCK_COMMAND}\` on ${names(unlock) || 'each new host'}, then `
    : '';
  const listing = unlock
    ? `list its recovery key with \`sudo bzzz recovery set FILE\` on every host, ${unlocking}`
    : '';
  const trusting = returning ? `if you trust ${names(returning)} to hold the key again, ` : '';
  const caution = trusting + unlocking;
  const fallback = fallbackText(otherwise, key, naming);
  // A remaining host must not get the recovery key or the backup of a lost one.
  const machines = hosts.length > 1 ? 'separate new machines' : 'a new machine';
  const retiring =
    otherwise === undefined && hosts.length > 0 && !hosts.some((peer) => peer === self)
      ? `${discardKeyHint(key)}; otherwise `
      : '';
  switch (action) {
    case 'start-host':
      return { text: `bring ${names(hosts)} back online${fallback}` };
    case 'start-key':
      return run(`bzzz key start ${key}`, '', ' after checking the rules of the key');
    case 'repair':
      return run(
        `bzzz key repair ${key} ${list(hosts)}`,
        unlocking,
        unlock ? ' if the share is still missing' : '',
      );
    case 'reshare':
      return run(reshareCommand({ name: key }), unlocking, ' with persistent hosts');
    case 'trust':
      return run(
        `bzzz key trust ${key} ${configHash ?? 'HASH'}`,
        `if the key's holders and rules on ${names(hosts)} are correct, `,
        configHash ? '' : `, copying HASH from \`bzzz key show ${key}\` on a holder that you trust`,
      );
    case 'resolve':
      return run(
        `bzzz key show ${key}`,
        '',
        ` and resolve the conflict between the holders${fallback}`,
      );
    case 'replace':
      return run(
        `bzzz roster replace ${list(hosts)} ${hosts.map(() => 'NEW').join()}`,
        `choose or invite a new host, ${listing || 'then '}`,
        unlock ? `; \`bzzz status --lost ${list(hosts)}\` lists a shorter way` : '',
      );
    case 'restore':
      if (unlock)
        return run(
          'sudo bzzz snapshot restore FILE --recovery-list hosts.txt -i - < KEY',
          '',
          ` on ${machines} to rebuild ${names(hosts)} from a snapshot, which any remaining host can still save${fallback}`,
        );
      return run(
        'bzzz restore FILE --passphrase-file FILE',
        'if you have host backups, ',
        ` on ${machines} to rebuild ${names(hosts)}, or run ${fromBackups} on the other holders${fallback}`,
      );
    case 'recover-key':
      if (unlock === undefined) return run(recover, caution);
      return {
        text:
          `${trusting}run \`${UNLOCK_COMMAND}\`${where}; if the key is still unusable, search for shares there ` +
          `with \`${withSudo(recover)} --dry-run\`, and then run it on each without --dry-run${fallback}`,
        command: recover,
      };
    case 'recover-roster':
      return run(
        recoverCommand({
          voters: ['HOST,...'],
          fromEpoch: fromEpoch ?? 'EPOCH',
          without: ['HOST,...'],
        }),
        retiring +
          'invite the removed holders that you trust again and rejoin them with their data directories; if no trusted voter can, check `bzzz roster history` and ',
        ` on every trusted host${fallback}`,
      );
    case 'wait':
      return run('bzzz doctor', '', ` to check the shares on ${names(hosts)}`);
    case 'none':
      // A host that was restored from before the list does not know that the others store seals.
      return run(
        'bzzz backup verify FILE... --passphrase-file FILE',
        "run `sudo bzzz recovery set FILE` if this host lacks the cluster's recovery list; otherwise compare with the other holders and, if you have host backups, ",
        ` ${OFF_CLUSTER} to find a set for ${fromBackups}, because the hosts report too few shares`,
      );
  }
}

/** Continues the advice to bring hosts back with the step to take if they are lost. */
export const fallbackText = (remedy: Remedy | undefined, key: string, naming: Naming): string =>
  remedy === undefined ? '' : `; if that is not possible, ${remedyText(remedy, key, naming).text}`;
