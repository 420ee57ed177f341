/**
 * Operations that build and sign the X.509 certificates of a managed certificate authority (CA).
 * They are authorized and audited as signatures.
 * @module
 */

import { z } from 'zod';
import { text } from '../../base/api-schemas.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import { CA_LIMITS, caRefusal, DAY_MS } from '../../ca/types.ts';
import { readCsr, requestedContent } from '../../ca/x509/csr.ts';
import { LEAF_PURPOSES, leafExtensions } from '../../ca/x509/fields.ts';
import {
  draftLeaf,
  fullChain,
  type LeafRequest,
  leafSummary,
  noCaCertificate,
  notX509,
} from '../../ca/x509/issuance.ts';
import { verifiedPath } from '../../ca/x509/profile.ts';
import { checkRenewable, decodeLeaf, renewalRequest } from '../../ca/x509/renewal.ts';
import { ignoredParts } from '../../ca/x509/request-contents.ts';
import { newSerial } from '../../ca/x509/serial.ts';
import { isX509Key } from '../../ca/x509/templates.ts';
import { MAX_NAMES } from '../../formats/x509-names.ts';
import type { ParsedRequest } from '../../formats/x509-request.ts';
import { meta, signRequest } from '../../mpc/api/requests.ts';
import { systemRandom } from '../../system/system.ts';
import { memberParty, type NodeContext } from '../core/context.ts';
import { type Call, operation, type RouteTable } from '../core/operation.ts';
import { calledAuthority, caTarget } from './authorities.ts';

const pem = text(2 * CA_LIMITS.certificateBytes).meta({ description: 'PEM, or DER in base64' });

const signing = z.strictObject({
  days: z.int().min(1).max(36_500).optional(),
  meta,
  timeoutMs: signRequest.shape.timeoutMs,
});

const issued = z.strictObject({
  text: z.string().meta({ description: 'The certificate and its intermediates, in PEM' }),
  subject: z.string(),
  names: z.array(z.string()).readonly(),
  serial: z.string(),
  expires: z.string(),
  messageHash: z.string().meta({ description: 'Identifies the signature in audit logs' }),
  warnings: z.array(z.string()).readonly(),
});

const SIGNS = {
  scope: 'sign',
  target: caTarget,
  budget: API_BUDGETS.session,
  isExpensive: true,
  response: issued,
  audit: {
    action: 'key.sign',
    describe: (_: unknown, result?: { readonly messageHash: string; readonly serial: string }) =>
      result ? { details: { messageHash: result.messageHash, serial: result.serial } } : {},
  },
} as const;

async function openIssuer(
  { node, clock }: NodeContext,
  call: Call<unknown, z.output<typeof signing>>,
  command: string,
) {
  const party = memberParty(node);
  const authority = await calledAuthority(node, call);
  const { key, chain, format } = authority.state;
  if (!isX509Key(key)) throw notX509(key.name);
  if (key.guard !== undefined) {
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `CA ${key.name} is guarded, so a host cannot build its certificates`,
      {
        why: "the holders need a user's signature on the exact certificate",
        hint: `log in, and use ${command}`,
        details: { rule: 'guard' },
      },
    );
  }
  if (chain === undefined) throw noCaCertificate(key);
  const sign = async (request: LeafRequest, csr?: ParsedRequest) => {
    const {
      body: { meta, timeoutMs },
      caller: requestedBy,
      operationId,
      signal,
    } = call;
    const now = clock.wallMs();
    const path = verifiedPath(key, chain.certificates, now);
    const draft = draftLeaf(key, path, request, newSerial(systemRandom), now);
    const { message, certificate } = draft;
    const { signature, messageHash } = await party.sign(
      { key: key.keyId, message, fresh: true, meta, timeoutMs, requestedBy, operationId },
      signal,
    );
    return {
      text: fullChain(format.encodeCertificate(message, Buffer.from(signature, 'hex')), draft),
      ...leafSummary(certificate),
      messageHash,
      warnings: [
        ...(csr ? ignoredParts(csr, { ...certificate, subject: request.subject }) : []),
        ...draft.warnings,
      ],
    };
  };
  return { authority, sign };
}

const issue = operation({
  summary: 'Issue an X.509 certificate from a certificate signing request',
  description:
    'It takes PEM or base64, returns the chain in PEM as `text`, and is audited as ' +
    '`key.sign`. A guarded key refuses it, because the user must sign the exact certificate.',
  retry: 'if-unsent',
  trust: { oneHost: 'signature' },
  ...SIGNS,
  body: signing.extend({
    csr: pem,
    san: z.array(text(2_048)).min(1).max(MAX_NAMES).optional(),
    subject: text(1_024).optional(),
    purpose: z.array(z.enum(LEAF_PURPOSES)).min(1).max(LEAF_PURPOSES.length).optional(),
  }),
  async run(context, call) {
    const { csr, days, ...options } = call.body;
    const { sign } = await openIssuer(context, call, '`bzzz cert issue`');
    const request = readCsr(Buffer.from(csr), '`csr`');
    const content = requestedContent(request, { ...options, csr: '`csr`' });
    return sign(
      { ...content, extensions: leafExtensions(content), lifetimeMs: days && days * DAY_MS },
      request,
    );
  },
});

const renew = operation({
  summary: 'Renew an X.509 certificate now, unless it is revoked',
  description:
    'Renews the certificate even if it is not due. It takes PEM or base64, returns the chain ' +
    'in PEM as `text`, and is audited as `key.sign`. A guarded key refuses it, because the ' +
    'user must sign the exact certificate.',
  retry: 'if-unsent',
  trust: { oneHost: 'signature' },
  ...SIGNS,
  body: signing.extend({ certificate: pem }),
  async run(context, call) {
    const { authority, sign } = await openIssuer(context, call, '`bzzz cert renew`');
    const { state } = authority;
    const leaf = decodeLeaf(Buffer.from(call.body.certificate), '`certificate`');
    if (state.format.verifyCertificate(leaf.encoded) === undefined)
      throw new BzzzError('BAD_REQUEST', `the certificate was not issued by CA ${state.key.name}`);
    if (state.isWaiting)
      throw caRefusal('ca-restored', 'this host was restored, and may lack recent revocations');
    // This also fetches any revocations that this host has missed.
    await authority.renewList(call.signal);
    checkRenewable(leaf, [state.lists.state], context.clock.wallMs());
    return sign(renewalRequest(leaf, call.body.days));
  },
});

export const issuanceRoutes = {
  'POST /v1/ca/:key/certificates': { operation: issue, status: 201 },
  'POST /v1/ca/:key/renew': { operation: renew, status: 201 },
} satisfies RouteTable;
