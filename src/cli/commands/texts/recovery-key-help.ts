/**
 * The help that all commands share which take a recovery key on a host.
 * @module
 */
export const PIPING_HELP =
  '\nKeep the recovery key off the host. Pipe it in from your own machine:\n' +
  '  ssh HOST sudo bzzz ... -i - < KEY\n' +
  'On a terminal, `-i -` asks you to paste the key instead.';
