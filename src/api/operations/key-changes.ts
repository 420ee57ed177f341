/**
 * Operations that refresh, reshare, repair, stop or retire a key, or change its signing rules. They
 * also resolve conflicts, in which the hosts that hold a key's shares disagree about its
 * configuration.
 * @module
 */

import { allows, checkOwner } from '../../auth/scope.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { quoteIfOdd } from '../../base/escape.ts';
import * as s from '../../mpc/api/requests.ts';
import { forgotten, key, recoveryReview, resolution } from '../../mpc/api/responses.ts';
import { withSuppliedShares } from '../../mpc/keys/supplied-share.ts';
import { shortNameOf } from '../../roster/reference.ts';
import { firstNames } from '../../roster/rollback.ts';
import { keyUsage } from '../../schemas/key-usage-schemas.ts';
import { usageReport } from '../../status/key-usage-report.ts';
import { memberParty, resolvePeer } from '../core/context.ts';
import { operation, type RouteTable } from '../core/operation.ts';

const refreshKey = operation({
  summary: 'Rotate the key shares without changing the holders or the public key',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: 'confirmed',
  audit: 'key.refresh',
  body: s.refreshRequest,
  response: key,
  run: ({ node }, { params, body, signal }) =>
    memberParty(node).changeKey({ key: params.name ?? '', ...body }, signal),
});

const reshareKey = operation({
  summary: 'Change the holders and threshold of a key without changing the public key',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.reshare',
  body: s.reshareRequest,
  response: key,
  run: ({ node }, { params, body, signal }) => {
    const participants = body.participants.map((peer) => resolvePeer(node, peer));
    const request = { key: params.name ?? '', ...body, participants };
    return memberParty(node).changeKey(request, signal);
  },
});

const changeKeyRules = operation({
  summary: 'Propose new requesters, approval policy or limits for a key',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.rules',
  body: s.rulesRequest,
  response: key,
  run: ({ node }, { params, body, signal }) => {
    const { requesters } = body;
    const peers = requesters?.map((peer) => resolvePeer(node, peer));
    const request = { key: params.name ?? '', ...body, requesters: peers ?? requesters };
    return memberParty(node).changeRules(request, signal);
  },
});

const stopKey = operation({
  summary: 'Stop using a key on this host until it is started again',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'same-host',
  trust: { oneHost: 'action' },
  audit: 'key.stop',
  whileStalled: true,
  response: key,
  run: ({ node }, { params }) => node.party.stopKey(params.name ?? ''),
});

const startKey = operation({
  summary:
    'Resume using a stopped key on this host (owner only, unless it was stopped with `key stop`)',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'same-host',
  trust: { oneHost: 'action' },
  audit: 'key.start',
  response: key,
  run: ({ node }, { params: { name = '' }, grant }) =>
    node.party.startKey(name, (why) => checkOwner(grant, `starting key ${name}`, why)),
});

const repairKey = operation({
  summary: 'Rebuild the lost key share of a holder',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: 'confirmed',
  audit: 'key.repair',
  body: s.repairRequest,
  response: key,
  run: ({ node }, { params, body, signal }) => {
    const request = { key: params.name ?? '', ...body, peer: resolvePeer(node, body.peer) };
    return memberParty(node).repairKey(request, signal);
  },
});

const getKeyUsage = operation({
  summary: 'Report what still depends on a key (the audit logs are read only with `operate`)',
  scope: 'read',
  budget: API_BUDGETS.scan,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: keyUsage,
  run: async ({ node, clock }, { params, grant }) => {
    const view = node.party.key(params.name ?? '');
    const mayReadLogs = typeof grant === 'string' || allows(grant, 'operate');
    const { names } = node.network;
    const hosts = [...names.list(), ...names.removed()];
    const list = node.accessLists.current?.list;
    return usageReport({
      key: view,
      reports: mayReadLogs ? await node.keyUsage.collect(view) : undefined,
      mayListTokens: grant === 'owner',
      access: list && { list, mayList: typeof grant === 'string' || allows(grant, 'operate') },
      sessions: node.party.sessions.list(),
      nowMs: clock.wallMs(),
      nameOf: (peerId) => quoteIfOdd(shortNameOf(hosts, peerId)),
    });
  },
});

const retireKey = operation({
  summary:
    "Stop a key on this host and propose to retire it (`wipe` also destroys this host's share)",
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.retire',
  body: s.retireRequest,
  response: key,
  run: ({ node }, { params, body }) =>
    memberParty(node).retireKey({ key: params.name ?? '', ...body }),
});

const resolveKey = operation({
  summary: "Resolve a key conflict by consenting to one host's key configuration",
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.resolve',
  body: s.resolveRequest,
  response: resolution,
  run: ({ node }, { params, body }) =>
    memberParty(node).resolveKey({
      ...body,
      key: params.name ?? '',
      with: resolvePeer(node, body.with),
      from: body.from && resolvePeer(node, body.from),
    }),
});

const reviewRecovery = operation({
  summary: 'Show which shares and rules a recovery of a key would use',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.recover-review',
  body: s.recoveryReviewRequest,
  response: recoveryReview,
  run: async ({ node }, { params, body, signal }) => {
    const participants = body.participants.map((peer) => resolvePeer(node, peer));
    const review = await withSuppliedShares(body.backups ?? [], (backups) =>
      memberParty(node).reviewRecovery({ key: params.name ?? '', participants, backups }, signal),
    );
    const names = [...firstNames(node.roster.chain)].flatMap(([peer, name]) =>
      participants.includes(peer) && name !== undefined ? [[peer, name] as const] : [],
    );
    return names.length === 0 ? review : { ...review, firstNames: Object.fromEntries(names) };
  },
});

const recoverKey = operation({
  summary: 'Consent to a reviewed recovery of a key, which runs once all participants consent',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.recover',
  body: s.recoverRequest,
  response: resolution,
  run: ({ node }, { params, body, signal }) => {
    const participants = body.participants.map((peer) => resolvePeer(node, peer));
    return memberParty(node).recoverKey({ ...body, key: params.name ?? '', participants }, signal);
  },
});

const trustKey = operation({
  summary:
    "Replace this host's key state with the state from another host that matches a given hash",
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.trust',
  body: s.trustRequest,
  response: key,
  run: ({ node }, { params, body }) =>
    memberParty(node).trustKey({ ...body, key: params.name ?? '' }),
});

const forgetKeys = operation({
  summary: 'Delete and block a key, or all keys from one creator, except keys that this host holds',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'key.forget',
  body: s.forgetRequest,
  response: forgotten,
  run: ({ node }, { body }) => {
    const creator = body.creator === undefined ? {} : { creator: resolvePeer(node, body.creator) };
    return node.party.forgetKeys({ ...body, ...creator });
  },
});

export const keyChangeRoutes = {
  'POST /v1/keys/:name/refresh': { operation: refreshKey },
  'POST /v1/keys/:name/reshare': { operation: reshareKey },
  'POST /v1/keys/:name/rules': { operation: changeKeyRules },
  'POST /v1/keys/:name/stop': { operation: stopKey },
  'POST /v1/keys/:name/start': { operation: startKey },
  'POST /v1/keys/:name/repair': { operation: repairKey },
  'GET /v1/keys/:name/usage': { operation: getKeyUsage },
  'POST /v1/keys/:name/retire': { operation: retireKey },
  'POST /v1/keys/:name/resolve': { operation: resolveKey },
  'POST /v1/keys/:name/recover/review': { operation: reviewRecovery },
  'POST /v1/keys/:name/recover': { operation: recoverKey },
  'POST /v1/keys/:name/trust': { operation: trustKey },
  'POST /v1/keys/forget': { operation: forgetKeys },
} satisfies RouteTable;
