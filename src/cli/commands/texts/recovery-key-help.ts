/**
 * The shared help of the commands that take recovery keys or backups.
 * @module
 */
import { OFF_CLUSTER } from '../../../base/hints.ts';

/** For a command that takes a host's own recovery key on that host. */
export const PIPING_HELP =
  '\nKeep the recovery key off the host. On a terminal, `-i -` asks you to paste it.\n' +
  'If `sudo` needs no password, you can also pipe it in from your own machine:\n' +
  '  ssh HOST sudo bzzz ... -i - < KEY';

/** Follows {@link PIPING_HELP} in a command that also accepts the host's older recovery keys. */
export const SEVERAL_KEYS_HELP =
  'To add an older recovery key, pipe in the output of `cat NEW.key OLD.key`.';

/** For a command that can combine the shares of several hosts. */
export const OFF_CLUSTER_HELP =
  `\nUse recovery keys, or backups of several hosts, only ${OFF_CLUSTER}.\n` +
  'A host that reads enough of them has the private keys.';
