/**
 * Hints for operators that are shared by several errors and log messages.
 * @module
 */

export const CHECK_DISK = 'if it comes again, check the disk of the data directory';
export const REPORT_IT = 'if it comes again, report this line';
export const CHECK_VERSIONS =
  'nothing to do once; if it comes again, run the same version on all hosts ' +
  '(`bzzz peers --json` shows them), then look at the host that sent it';
/**
 * For a roster fork, in which hosts have diverging membership logs. A fork arises only if an
 * operator replaced the voters by force (`bzzz roster recover`) while the old voters were still
 * running.
 */
export const SETTLE_FORK =
  'compare `bzzz roster` on all hosts; on the one that differs from most, move the data ' +
  'directory away, but keep it (it has shares); `bzzz join STRING` there, then ' +
  '`bzzz key reshare` on a holder';
/**
 * For a damaged data directory. A host that starts with an empty directory has a new identity, so
 * the other hosts cannot repair the key shares of its old identity.
 */
export const RESTORE_OR_JOIN =
  'keep the folder (it has shares): `bzzz restore FILE --passphrase-file F --force`; without a ' +
  'backup move it away, `bzzz join STRING`, then `bzzz key reshare` on another holder';
/** For late, duplicate or failed work from which the daemon recovers on its own. */
export const NOTHING_LOST = 'nothing to do';
