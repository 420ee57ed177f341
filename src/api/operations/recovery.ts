/**
 * Operations on this host's recovery list, pass and seals. The recovery key stays with the command
 * line, which signs the pass and opens the seals.
 * @module
 */

import { API_BUDGETS } from '../../base/budgets.ts';
import { withSuppliedShares } from '../../mpc/keys/supplied-share.ts';
import { expiryOf } from '../../mpc/protection/pass.ts';
import type { RecoveryLine } from '../../mpc/protection/recovery-list.ts';
import { sealSetCodec } from '../../mpc/redundancy/seal-set.ts';
import * as s from '../../schemas/recovery-schemas.ts';
import { Secret } from '../../threshold/secret.ts';
import { type AuditDescription, operation, type RouteTable } from '../core/operation.ts';

/** How long `unlock` waits for receipts, which reveal a share that was damaged unnoticed. */
const CHECK_MS = 20_000;

const showList = operation({
  summary: "This host's recovery list",
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: s.recoveryListResponse,
  run: ({ node }) => node.initialSetup.recoveryList(),
});

const describeLines = (
  call: { readonly body: { readonly hosts: readonly RecoveryLine[] } } | undefined,
): AuditDescription => ({
  details: { hosts: call?.body.hosts.map((line) => `${line.host} ${line.recipient}`) ?? [] },
});

const addLines = operation({
  summary: "Add lines to this host's recovery list, without changing or dropping any",
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: { action: 'recovery.add', describe: describeLines },
  body: s.recoveryLinesRequest,
  response: s.recoveryListResponse,
  run: ({ node }, { body }) => node.initialSetup.addRecoveryLines(body.hosts),
});

const setList = operation({
  summary: "Replace this host's recovery list; an empty list ends the protection of its keys",
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: { action: 'recovery.set', describe: describeLines },
  body: s.recoveryListRequest,
  response: s.recoveryListResponse,
  run: ({ node }, { body }) => node.initialSetup.setRecoveryList(body.hosts),
});

const unlock = operation({
  summary: 'Give this host a pass, with which it can receive shares of protected keys for an hour',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'recovery.unlock',
  body: s.unlockRequest,
  response: s.unlockResponse,
  run: async ({ node: { party } }, { body }) => {
    const pass = new Uint8Array(Buffer.from(body.pass, 'base64'));
    await party.protection.unlock(pass, new Secret(Buffer.from(body.oneTimeSecret, 'hex')));
    await party.checkHolders(CHECK_MS);
    const keys = party.keysToUnlock().map(({ keyId, name }) => ({ keyId, name }));
    return { unlockedUntil: new Date(expiryOf(pass)).toISOString(), keys };
  },
});

const listSeals = operation({
  summary: "Collect a key's seal sets from this host and the connected hosts",
  scope: 'owner',
  budget: API_BUDGETS.session,
  retry: 'always',
  trust: { oneHost: 'owner' },
  response: s.sealsResponse,
  run: async ({ node: { party } }, { params, signal }) => {
    const sets = await party.collectSeals(params.name ?? '', signal);
    return { sets: sets.map((set) => sealSetCodec.encode(set).toBase64()) };
  },
});

const installShares = operation({
  summary: 'Give this host its shares of one key, from seals that its recovery key has opened',
  scope: 'owner',
  budget: API_BUDGETS.session,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'recovery.share',
  body: s.openedSealsRequest,
  response: s.openedSealsResponse,
  run: async ({ node }, { body }) => ({
    state: await withSuppliedShares(body.shares, (shares) => node.party.installShare(shares)),
  }),
});

export const recoveryRoutes = {
  'GET /v1/recovery': { operation: showList },
  'POST /v1/recovery': { operation: setList },
  'POST /v1/recovery/add': { operation: addLines },
  'POST /v1/recovery/unlock': { operation: unlock },
  'GET /v1/keys/:name/seals': { operation: listSeals },
  'POST /v1/keys/:name/seals': { operation: installShares },
} satisfies RouteTable;
