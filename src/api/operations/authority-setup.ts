/**
 * Operations that create a managed certificate authority (CA), or convert a key into one. They are
 * idempotent, so repeating an interrupted request finishes it.
 * @module
 */
import { z } from 'zod';
import { decodeField } from '../../base/api-input.ts';
import { text, type ViewOf } from '../../base/api-schemas.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { differingField } from '../../base/canonical-json.ts';
import { BzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import * as s from '../../ca/api-schemas.ts';
import { planCa } from '../../ca/key/setup.ts';
import type { Authority } from '../../ca/service/authority.ts';
import { PAGE } from '../../ca/service/messages.ts';
import { sshWarnings } from '../../ca/ssh/compatibility.ts';
import { CA_LIMITS, DAY_MS } from '../../ca/types.ts';
import { dnsNameWarnings, serverLifetimeWarnings } from '../../ca/x509/compatibility.ts';
import { validityFrom } from '../../ca/x509/fields.ts';
import { hasLegacyRoot, legacyRootWarning } from '../../ca/x509/legacy.ts';
import { reservedNameProblem } from '../../ca/x509/profile.ts';
import { isX509Key, rootMessage } from '../../ca/x509/templates.ts';
import { isHostName } from '../../formats/host-name.ts';
import { isPermitted, subtreeOf } from '../../formats/x509-subtrees.ts';
import { type CreateKeyRequest, createKeyRequest } from '../../mpc/api/requests.ts';
import { ca, type KeyView } from '../../mpc/api/responses.ts';
import { caUrlOf } from '../../mpc/policy/ca-config.ts';
import { lifetimeOf, valuesOf } from '../../mpc/policy/formats/limit.ts';
import { NAME_TAKEN_HINT } from '../../mpc/request-errors.ts';
import type { FormatRule } from '../../mpc/types.ts';
import type { Node } from '../../node/node.ts';
import { createCaRequest } from '../../schemas/ca-requests.ts';
import { memberParty, type NodeContext } from '../core/context.ts';
import { operation, type RouteTable } from '../core/operation.ts';
import { authorityOf, authorityView, calledAuthority } from './authorities.ts';
import { newKeyRequest } from './keys.ts';

const ROOT_LIFETIME_MS = 3_650 * DAY_MS;
const SIGN_TIMEOUT_MS = 30_000;
const DEFAULT_HOLDERS = 5;
const LIST_RETRY = { attempts: 5, ms: 500 } as const;

type KeyRequest = Omit<CreateKeyRequest, 'threshold'> & { readonly threshold?: number | undefined };

const setupResponse = s.authority.extend({ warnings: z.array(z.string()) });

/** By default, a majority of up to five persistent members must sign. */
function withHolders({ roster }: Node, request: KeyRequest): CreateKeyRequest {
  const { participants, composition, requesters, threshold } = request;
  const { members } = roster.view;
  const role = members.get(roster.self)?.role ?? '';
  const isHolder =
    participants?.includes(roster.self) ??
    (composition ? composition[role] : role === 'persistent');
  if (!isHolder && !requesters?.includes(roster.self)) {
    throw new BzzzError('REFUSED_BY_POLICY', 'a CA must be created on a holder or requester', {
      why: 'no other host can request its root certificate and first revocation list',
      hint: 'run the command on one of the holders',
      details: { rule: 'requester' },
    });
  }
  const persistent = [...members.values()].filter((member) => member.role === 'persistent');
  const parties =
    request.parties ??
    participants?.length ??
    (composition && Object.values(composition).reduce((a, b) => a + b, 0)) ??
    Math.max(threshold ?? 2, Math.min(persistent.length, DEFAULT_HOLDERS));
  return { ...request, parties, threshold: threshold ?? Math.floor(parties / 2) + 1 };
}

/** Any member can create a key under any name, so only this host's own key counts as a repeat. */
function checkRepeat({ roster }: Node, key: KeyView, request: KeyRequest): void {
  const { composition: _, ephemeral: _e, meta: _m, timeoutMs: _t, ...wanted } = request;
  const participants = key.parties.map(({ peerId }) => peerId).sort();
  const field = differingField(
    { ...key, participants, parties: participants.length, retired: key.status === 'retired' },
    {
      ...wanted,
      participants: wanted.participants?.toSorted(),
      requesters: wanted.requesters?.toSorted(),
      guard: wanted.guard ?? null,
      creator: roster.self,
      retired: false,
    },
  );
  if (field === undefined) return;
  throw new BzzzError('CONFLICT', `a key named ${key.name} already exists`, {
    why:
      field === 'creator'
        ? `${key.creator} created it`
        : `it differs from the request in: ${field}`,
    hint: key.ca
      ? NAME_TAKEN_HINT
      : `choose a different name, or run \`bzzz cert adopt ${key.name}\``,
  });
}

async function signFirstMessages(
  { clock }: NodeContext,
  authority: Authority,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<void> {
  const { key, chain, lists } = authority.state;
  if (isX509Key(key) && chain === undefined) {
    const validity = validityFrom(clock.wallMs(), ROOT_LIFETIME_MS);
    await authority.issue(rootMessage(key, validity), { timeoutMs }, signal);
  }
  // The other holders propose a list too, and an attempt that loses to theirs ends without one.
  for (let attempt = 0; lists.state.newest === undefined; attempt++) {
    if (attempt === LIST_RETRY.attempts) {
      throw new BzzzError('TIMEOUT', `CA ${key.name} has no revocation list yet`, {
        hint: "check the holders' clocks with `bzzz doctor`, and run the command again",
      });
    }
    if (attempt > 0) await pause(clock, LIST_RETRY.ms, signal);
    await authority.renewList(signal);
  }
}

async function listenerWarnings(node: Node, { state }: Authority): Promise<readonly string[]> {
  const url = caUrlOf(state.key.ca);
  if (url === undefined) return [];
  await node.userListener.update();
  const endpoints = node.accessLists.ownAddress?.endpoints ?? [];
  const ports = new Set(endpoints.map((endpoint) => endpoint.replace(/.*:/, '')));
  if (ports.size === 0) return [`this host has no listener for ${url}; check BZZZ_HTTP_LISTEN`];
  const port = new URL(url).port || '443';
  await node.listenerCertificates.ensure(state.key.keyId);
  const problem = node.listenerCertificates.problemOf(state.key.keyId);
  const warnings = problem ? [`this host cannot serve ${url}: ${problem}`] : [];
  if (ports.has(port)) return warnings;
  return [
    ...warnings,
    `${url} has port ${port}, but this host listens on port ${[...ports].join(', ')}; forward the port, or change the URL with \`bzzz cert adopt ${state.key.name} --url URL\``,
  ];
}

function wildcardWarnings({ state: { key } }: Authority): readonly string[] {
  const patterns = (key.allow ?? [])
    .filter((rule) => valuesOf(rule, 'wildcard').includes('yes'))
    .flatMap((rule) => valuesOf(rule, 'dns').filter((name) => name.startsWith('*.')));
  const problem = isX509Key(key) && reservedNameProblem(key, patterns);
  return [
    ...(problem ? [`a wildcard certificate will be refused: ${problem}`] : []),
    ...new Set(patterns.flatMap(dnsNameWarnings)),
  ];
}

/** An ACME client shows no warnings, so those about its certificates must come with the CA. */
function verifierWarnings({ state: { key } }: Authority): readonly string[] {
  const ofRule = (rule: FormatRule): readonly string[] => {
    if (rule.form === 'x509') {
      const purposes = valuesOf(rule, 'purpose');
      if (purposes.length > 0 && !purposes.includes('server')) return [];
      const hosts = valuesOf(rule, 'dns').filter((name) => isHostName(name) && name[0] !== '*');
      return [...hosts.flatMap(dnsNameWarnings), ...serverLifetimeWarnings(lifetimeOf(rule))];
    }
    return sshWarnings({
      isHost: valuesOf(rule, 'kind').join() === 'host',
      principals: valuesOf(rule, 'principal'),
      commands: valuesOf(rule, 'command'),
      sources: valuesOf(rule, 'source'),
      extensions: valuesOf(rule, 'extension'),
    });
  };
  return [
    ...new Set((key.allow ?? []).flatMap(ofRule)),
    ...(isX509Key(key) && key.suite === 'ed25519'
      ? ['browsers reject the certificates of an Ed25519 CA; for them, use the suite ecdsa-p256']
      : []),
  ];
}

function constraintWarnings({ state: { key } }: Authority): readonly string[] {
  const permitted = isX509Key(key) && key.ca.nameConstraints;
  if (!permitted) return [];
  return [...new Set((key.allow ?? []).flatMap((rule) => valuesOf(rule, 'dns')))]
    .filter((name) => {
      const subtree = subtreeOf(name);
      return subtree !== undefined && !isPermitted(permitted, subtree);
    })
    .map((name) => `the rules allow ${name}, but the root's name constraints do not`);
}

async function setupResult(
  node: Node,
  authority: Authority,
): Promise<ViewOf<typeof setupResponse>> {
  const { key, chain } = authority.state;
  const { ruleWarnings = [], guardWarnings = [] } = node.party.key(key.keyId);
  const warnings = [
    ...ruleWarnings,
    ...guardWarnings,
    ...wildcardWarnings(authority),
    ...verifierWarnings(authority),
    ...constraintWarnings(authority),
    ...(hasLegacyRoot(key, chain) ? [legacyRootWarning(key.name)] : []),
    ...(await listenerWarnings(node, authority)),
  ];
  return { ...authorityView(authority), warnings };
}

const describeSetup = (_: unknown, result: s.AuthorityView | undefined) =>
  result ? { details: { keyId: result.keyId, allow: result.allow } } : {};

const init = operation({
  summary: 'Create a managed CA, with its key, root certificate and first revocation list',
  description:
    'Takes the options of `bzzz cert init`, returns the root in `chain.pem`, and can be ' +
    'repeated on the same host.',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: 'confirmed',
  audit: { action: 'ca.init', describe: describeSetup },
  body: createCaRequest,
  response: setupResponse,
  isExpensive: true,
  async run(context, { body, signal }) {
    const { node } = context;
    const party = memberParty(node);
    const { names, principals, max, acme, challenges, wildcards, subject, url, ...rest } = body;
    const { nameConstraints, constraintEncoding, ...fields } = rest;
    const request = newKeyRequest(node, { ...fields, ...planCa(body) });
    const existing = party.keys().find(({ name, shadowed }) => name === body.name && !shadowed);
    if (existing !== undefined) checkRepeat(node, existing, request);
    const { keyId } = existing ?? (await party.createKey(withHolders(node, request), signal));
    const authority = await authorityOf(node, keyId);
    await signFirstMessages(context, authority, body.timeoutMs ?? SIGN_TIMEOUT_MS, signal);
    return setupResult(node, authority);
  },
});

const adopt = operation({
  summary: "Propose to make a key a managed CA, which is permanent, or to change a CA's URL",
  description:
    'It only proposes the key change. `bzzz cert adopt` also checks the files, and uploads ' +
    'them to `/lists`, `/chain` and `/import`.',
  scope: 'owner',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'owner' },
  audit: { action: 'ca.adopt', describe: describeSetup },
  body: createKeyRequest.pick({ allow: true, timeoutMs: true }).extend({ ca }),
  response: setupResponse,
  async run({ node }, { params, body, signal }) {
    const key = node.party.key(params.key ?? '');
    if (differingField(key, { ca: body.ca, allow: body.allow }) !== undefined)
      await memberParty(node).changeRules({ key: key.keyId, ...body }, signal);
    return setupResult(node, await authorityOf(node, key.keyId));
  },
});

const certificatesBody = (max: number, description: string) =>
  z.strictObject({
    certificates: z
      .array(text(2 * CA_LIMITS.certificateBytes))
      .min(1)
      .max(max)
      .meta({ description }),
  });

const decodeAll = (certificates: readonly string[]): readonly Uint8Array[] =>
  certificates.map((one) => decodeField('certificates', one, 'base64'));

const addChain = operation({
  summary: "Store a managed CA's own certificate, unless the stored one lasts longer",
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  isReplicated: true,
  audit: 'ca.chain',
  body: certificatesBody(CA_LIMITS.chainLength, 'From the CA up to its root, as DER in base64'),
  response: s.authority,
  async run({ node }, call) {
    const authority = await calledAuthority(node, call);
    await authority.importChain(decodeAll(call.body.certificates));
    return authorityView(authority);
  },
});

const addCertificates = operation({
  summary: "Add certificates from before a CA's adoption to its inventory",
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  isReplicated: true,
  audit: 'ca.import',
  body: certificatesBody(PAGE.items, 'DER or SSH certificates in base64'),
  response: s.authority,
  async run({ node }, call) {
    const authority = await calledAuthority(node, call);
    await authority.importCertificate(...decodeAll(call.body.certificates));
    return authorityView(authority);
  },
});

export const authoritySetupRoutes = {
  'POST /v1/ca': { operation: init, status: 201 },
  'POST /v1/ca/:key/adopt': { operation: adopt },
  'POST /v1/ca/:key/chain': { operation: addChain },
  'POST /v1/ca/:key/import': { operation: addCertificates },
} satisfies RouteTable;
