import { channel } from 'node:diagnostics_channel';

/**
 * Carries an `Error` for each daemon that exits unexpectedly. It is a process-wide channel, because
 * Vitest loads its runner and the test files with separate copies of this module.
 */
export const daemonDeaths = channel('bzzz.test.daemon-death');
