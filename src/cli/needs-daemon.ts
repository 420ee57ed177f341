/**
 * The client package loads this module in place of any code that needs the daemon or its database.
 * See scripts/package/client.ts.
 * @module
 */

import { BzzzError } from '../base/errors.ts';
import { OFF_CLUSTER } from '../base/hints.ts';

throw new BzzzError('BAD_USAGE', 'this command is not available in bzzz-client', {
  why: "it needs the daemon's code or data directory, and this package includes only the client",
  hint: `install the full bzzz package: ${OFF_CLUSTER} to check or use snapshots and backups, or on the host that you want to manage or restore`,
});
