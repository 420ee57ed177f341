/**
 * The remedies that restores, `bzzz resume`, `bzzz user` and `bzzz doctor` share.
 * @module
 */

/** For a host that cannot reach the current access list by signed steps. */
export const INSTALL_LIST =
  'have an administrator save the output of `bzzz access export --history`, and run `bzzz access init --from FILE` on the host';

/** Precedes other advice about differing lists. A list that owners installed looks like a forgery. */
export const FINISH_REPLACEMENT =
  'if the owners are replacing the list, have them run `bzzz access init --from FILE` with their file on every host, because the old list would restore any lost or stolen key';
