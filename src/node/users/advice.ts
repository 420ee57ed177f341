/**
 * The remedy that restores, `bzzz resume` and `bzzz doctor` share.
 * @module
 */

/** For a host that cannot reach the current access list by signed steps. */
export const INSTALL_LIST =
  'have an administrator run `bzzz access export --history > FILE`, and run `bzzz access init --from FILE` on the host';
