/**
 * Operations that read, verify and archive the audit log, and that compute the security score.
 * @module
 */
import { z } from 'zod';
import {
  auditArchived,
  auditArchivedRequest,
  auditPage,
  auditPart,
  auditPartRequest,
  auditQuery,
  auditVerified,
} from '../../audit/schemas.ts';
import { scoreOf, scoreResponse } from '../../audit/score.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { matchesMember, resolveMember } from '../../roster/reference.ts';
import { postureOf } from '../../status/posture.ts';
import { operation, type RouteTable } from '../core/operation.ts';

/** Any other actor that is not a host is the name of a user, a token or a Unix user. */
const EXACT_ACTOR = /^(?:owner|group|mcp|self|token .*|login .*|12D3Koo\w{45})$/;

const listAuditEvents = operation({
  summary:
    'List audit log entries, oldest first (the most recent page, or those after a given entry)',
  scope: 'operate',
  users: { with: 'audit' },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  query: auditQuery,
  response: auditPage,
  run: ({ node }, { query }) => {
    const { names } = node.network;
    // The log also names former members. A current member with the same name takes precedence.
    const resolve = (name = ''): string | undefined => {
      if (name === '') return undefined;
      const hosts = [names.list(), names.removed()].find((some) => matchesMember(some, name));
      return hosts === undefined ? name : resolveMember(hosts, name);
    };
    const actor = resolve(query.actor);
    const isClient = actor !== undefined && actor === query.actor && !EXACT_ACTOR.test(actor);
    return node.audit.reader.page({
      ...query,
      peer: resolve(query.peer),
      orUser: actor === query.actor ? undefined : query.actor,
      ...(isClient ? { actor: undefined, client: actor } : { actor }),
    });
  },
});

const verifyAuditLog = operation({
  summary: 'Verify the audit log against the checkpoints stored on this host and on other hosts',
  scope: 'operate',
  users: { with: 'audit' },
  budget: API_BUDGETS.scan,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  query: z.strictObject({ since: z.iso.datetime().optional() }),
  response: auditVerified,
  run: ({ node }, { query: { since } }) =>
    node.audit.reader.verify(since === undefined ? undefined : Date.parse(since)),
});

const getSecurityScore = operation({
  summary: 'Get the security score (0 to 100) and recommendations for improving it',
  scope: 'operate',
  users: { with: 'audit' },
  budget: API_BUDGETS.scan,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: scoreResponse,
  run: async ({ node, settings }) => scoreOf(await postureOf(node, settings.effective.config)),
});

const exportAuditPart = operation({
  summary:
    'Export audit log entries older than a given time as a signed archive, without deleting them',
  scope: 'owner',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'owner' },
  query: auditPartRequest,
  response: auditPart,
  run: ({ node }, { query }) => node.audit.reader.part(Date.parse(query.before)),
});

const deleteArchivedEvents = operation({
  summary: 'Delete archived audit log entries up to a given entry',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: 'audit.archive',
  body: auditArchivedRequest,
  response: auditArchived,
  run: async ({ node }, { body: { keptTo, ...end } }) => ({
    rows: await node.audit.log.moveFloor(end, keptTo),
  }),
});

export const auditRoutes = {
  'GET /v1/audit': { operation: listAuditEvents },
  'GET /v1/audit/verify': { operation: verifyAuditLog },
  'GET /v1/audit/score': { operation: getSecurityScore },
  'GET /v1/audit/part': { operation: exportAuditPart },
  'POST /v1/audit/archived': { operation: deleteArchivedEvents },
} satisfies RouteTable;
