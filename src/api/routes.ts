/**
 * All HTTP routes that respond with JSON. The HTTP server, /openapi.json and the types of the
 * command line and the client library are derived from this table.
 * @module
 */

import type { HttpBinding } from './core/operation.ts';
import { accessRoutes } from './operations/access.ts';
import { approvalRoutes } from './operations/approvals.ts';
import { auditRoutes } from './operations/audit.ts';
import { authorityRoutes } from './operations/authorities.ts';
import { authoritySetupRoutes } from './operations/authority-setup.ts';
import { backendRoutes } from './operations/backends.ts';
import { channelRoutes } from './operations/channels.ts';
import { decryptionRoutes } from './operations/decryption.ts';
import { dhtRoutes } from './operations/dht.ts';
import { issuanceRoutes } from './operations/issuance.ts';
import { keyChangeRoutes } from './operations/key-changes.ts';
import { keyRoutes } from './operations/keys.ts';
import { leaderRoutes } from './operations/leader.ts';
import { lockRoutes } from './operations/locks.ts';
import { loginRoutes } from './operations/login.ts';
import { nodeRoutes } from './operations/node.ts';
import { notificationRoutes } from './operations/notifications.ts';
import { recordLinkRoutes } from './operations/record-links.ts';
import { recordRoutes } from './operations/records.ts';
import { recoveryRoutes } from './operations/recovery.ts';
import { replacementRoutes } from './operations/replacements.ts';
import { resultRoutes } from './operations/results.ts';
import { resumeRoutes } from './operations/resume.ts';
import { revocationRoutes } from './operations/revocations.ts';
import { rosterRoutes } from './operations/roster.ts';
import { sessionRoutes } from './operations/sessions.ts';
import { setupRoutes } from './operations/setup.ts';
import { snapshotRoutes } from './operations/snapshots.ts';
import { tokenRoutes } from './operations/tokens.ts';

const TABLE = {
  ...nodeRoutes,
  ...setupRoutes,
  ...snapshotRoutes,
  ...rosterRoutes,
  ...replacementRoutes,
  ...leaderRoutes,
  ...keyRoutes,
  ...resultRoutes,
  ...keyChangeRoutes,
  ...authorityRoutes,
  ...issuanceRoutes,
  ...authoritySetupRoutes,
  ...recoveryRoutes,
  ...revocationRoutes,
  ...decryptionRoutes,
  ...sessionRoutes,
  ...approvalRoutes,
  ...recordRoutes,
  ...recordLinkRoutes,
  ...lockRoutes,
  ...dhtRoutes,
  ...channelRoutes,
  ...backendRoutes,
  ...auditRoutes,
  ...loginRoutes,
  ...accessRoutes,
  ...tokenRoutes,
  ...resumeRoutes,
  ...notificationRoutes,
};

/** The operation behind each route, with its input and result types. */
export type Operations = { [Name in keyof typeof TABLE]: (typeof TABLE)[Name]['operation'] };

export interface Route extends Omit<HttpBinding, 'status'> {
  /** Method and path, such as `GET /v1/keys/:name`. */
  readonly name: string;
  readonly method: string;
  readonly path: string;
  readonly status: 200 | 201 | 202;
}

export const ROUTES: readonly Route[] = Object.entries<HttpBinding>(TABLE).map(
  ([name, binding]) => {
    const [method = '', path = ''] = name.split(' ');
    return { name, method, path, status: 200, ...binding };
  },
);
