/**
 * Operations that read managed certificate authorities (CAs), and the helpers of all CA operations.
 * @module
 */

import { z } from 'zod';
import { maySeeKey } from '../../auth/scope.ts';
import { countParam } from '../../base/api-input.ts';
import { text } from '../../base/api-schemas.ts';
import type { KeyId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import { CONSTRAINT_ENCODING } from '../../base/previous-release.ts';
import * as s from '../../ca/api-schemas.ts';
import { notManaged } from '../../ca/key/setup.ts';
import type { Authority } from '../../ca/service/authority.ts';
import type { CaState } from '../../ca/state/ca-state.ts';
import { isLasting } from '../../ca/state/revocations.ts';
import type { Entry } from '../../ca/types.ts';
import { pemChain } from '../../ca/x509/pem.ts';
import { caToJson } from '../../mpc/ca-json.ts';
import { ruleText } from '../../mpc/policy/formats/rule-text.ts';
import type { Node } from '../../node/node.ts';
import type { NodeContext } from '../core/context.ts';
import { type Call, operation, type RouteTable } from '../core/operation.ts';
import { NAMED_KEY } from '../core/user-access.ts';

const PAGE_ROWS = 2_000;

/** @throws NOT_FOUND unless the key exists and is a managed CA. */
export async function authorityOf(node: Node, nameOrId: string): Promise<Authority> {
  const { keyId, name } = node.party.findKey(nameOrId);
  return node.authorities.get(keyId as KeyId).catch((error: unknown) => {
    if (node.party.key(keyId).ca !== undefined) throw error;
    throw notManaged(name);
  });
}

/** The `target` of an operation on the CA in the route's path. */
export const caTarget = ({ node }: NodeContext, { params: { key = '' } }: Call) => ({
  key: node.party.findKey(key).keyId as KeyId,
  name: key,
});

/** Prefers the key ID that was authorized, because the name may refer to another key by now. */
export const calledAuthority = (node: Node, { target, params }: Call): Promise<Authority> =>
  authorityOf(node, target && 'key' in target ? target.key : (params.key ?? ''));

/** Admits readers, tokens that may sign with the key, and users with any permission for it. */
export const READS_CA = {
  scope: 'read',
  keyScope: 'sign',
  target: caTarget,
  users: NAMED_KEY,
} as const;

export function authorityView({ state }: Authority): s.AuthorityView {
  const { key, chain, lists, inventory, isWaiting } = state;
  const { newest } = lists.state;
  return {
    name: key.name,
    keyId: key.keyId,
    suite: key.suite,
    publicKey: toHex(key.groupKey),
    ca: caToJson(key.ca),
    allow: (key.allow ?? []).map((rule) => ruleText(rule)),
    isAdopted: key.isAdopted,
    isRetired: key.isRetired,
    isWaiting,
    chain: chain
      ? {
          pem: pemChain(chain.certificates),
          until: isoTime(chain.until),
        }
      : null,
    list: newest
      ? {
          number: String(newest.number),
          from: isoTime(newest.from),
          until: isoTime(newest.until),
          entries: newest.entries.size,
        }
      : null,
    usage: inventory.usage,
  };
}

function stateOf(
  { lists, key }: CaState,
  entry: Entry,
  wallMs: number,
): s.CertificateEntry['state'] {
  // A revocation from long before the certificate was issued would expire first, and must be repeated.
  const earliestIssue = entry.until - (key.longestLifetimeMs ?? 0);
  if (isLasting(lists.state.entries.get(entry.serial), key, earliestIssue)) return 'revoked';
  if (entry.until <= wallMs) return 'expired';
  return entry.isSigned ? 'valid' : 'possibly-issued';
}

function entryView(
  ca: CaState,
  entry: Entry & { readonly isDisputed: boolean },
  wallMs: number,
): s.CertificateEntry {
  const { id, serial, subject, names, role, source, via, by, isDisputed } = entry;
  const [from, until] = [isoTime(entry.from), isoTime(entry.until)];
  const state = stateOf(ca, entry, wallMs);
  return { id, serial, subject, names, role, from, until, state, isDisputed, source, via, by };
}

const listAuthorities = operation({
  summary: 'List the managed certificate authorities',
  scope: 'read',
  users: { with: 'key' },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'listing' },
  response: z.array(s.authority),
  run: ({ node }, { grant }) =>
    node.authorities
      .list()
      .filter(({ state }) => maySeeKey(grant, state.key.keyId))
      .map(authorityView),
});

const getAuthority = operation({
  summary: "Get a managed CA's configuration, certificate and status",
  ...READS_CA,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: 'confirmed',
  response: s.authority.extend({
    constraintEncoding: z
      .literal(CONSTRAINT_ENCODING.constraintEncoding)
      .optional()
      .meta({ deprecated: true }),
  }),
  async run({ node }, call) {
    const view = authorityView(await calledAuthority(node, call));
    const isConstrained = view.ca.kind === 'x509' && view.ca.nameConstraints !== undefined;
    return { ...view, ...(isConstrained && CONSTRAINT_ENCODING) };
  },
});

const unixMs = countParam(Number.MAX_SAFE_INTEGER).optional().meta({ description: 'Unix ms' });

const listCertificates = operation({
  summary: "Search a managed CA's inventory on all holders",
  description:
    'Returns one page. Pass `next` as `after` until it is null, and check `isComplete` on ' +
    'every page. `expiresAfter` and `expiresBefore` are Unix times in milliseconds.',
  ...READS_CA,
  budget: API_BUDGETS.scan,
  retry: 'always',
  trust: { oneHost: 'listing' },
  query: z.strictObject({
    name: text(256).optional(),
    user: text(64).optional(),
    serial: text(64).optional(),
    expiresAfter: unixMs,
    expiresBefore: unixMs,
    after: z
      .string()
      .regex(/^(?:[0-9a-f]{64})?$/, 'the `next` field of the previous page')
      .default(''),
    limit: countParam(PAGE_ROWS)
      .refine((rows) => rows > 0, { message: 'at least 1' })
      .optional(),
  }),
  response: s.certificatePage,
  async run({ node, clock }, call) {
    const { after, limit = PAGE_ROWS, ...filter } = call.query;
    const authority = await calledAuthority(node, call);
    const { state } = authority;
    if (filter.serial !== undefined && !state.format.isSerial(filter.serial)) {
      throw new BzzzError('BAD_REQUEST', `invalid serial number ${JSON.stringify(filter.serial)}`, {
        hint: 'use lowercase hex without leading zero bytes for X.509, and decimal for SSH',
      });
    }
    const { entries, next = null, ...coverage } = await authority.search({ filter, after, limit });
    const now = clock.wallMs();
    return { entries: entries.map((entry) => entryView(state, entry, now)), next, ...coverage };
  },
});

export const authorityRoutes = {
  'GET /v1/ca': { operation: listAuthorities },
  'GET /v1/ca/:key': { operation: getAuthority },
  'GET /v1/ca/:key/certificates': { operation: listCertificates },
} satisfies RouteTable;
