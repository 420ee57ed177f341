/**
 * Implements `cert issue`. Only the subject, the public key and the alternative names come from the
 * certificate signing request (CSR). This command sets all other extensions, so a CSR cannot grant
 * itself any rights. Whatever else it asks for is named in a warning.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { DAY_MS } from '../../../ca/types.ts';
import { isCa } from '../../../ca/x509/chain.ts';
import { compatibilityWarnings } from '../../../ca/x509/compatibility.ts';
import { readCsr, requestedContent } from '../../../ca/x509/csr.ts';
import {
  authorityKeyId,
  certifiedKeyId,
  LEAF_PURPOSES,
  type LeafContent,
  leafExtensions,
} from '../../../ca/x509/fields.ts';
import { type Draft, draftLeaf, fullChain, leafSummary } from '../../../ca/x509/issuance.ts';
import { ignoredParts } from '../../../ca/x509/request-contents.ts';
import { crlUrlOf } from '../../../ca/x509/templates.ts';
import { storedPath, x509KeyOf } from '../../../client/certificates/confirmed-ca.ts';
import { encodeCertificate, readCertificate } from '../../../formats/x509-cert.ts';
import { signatureAlgorithm } from '../../../formats/x509-key.ts';
import type { Context } from '../../terminal/context.ts';
import { oneOf } from '../../terminal/input.ts';
import { type CaKey, findCaKey, randomSerial, validFor } from './ca-key.ts';
import { clockWarnings, signInTime } from './clocks.ts';
import { chooseChain, findAuthority, type IssuerOptions } from './issuer.ts';
import { asManagedCa, type ManagedCa, requiredUnlessManaged } from './managed.ts';
import { openOutput, readBytes } from './x509-files.ts';

export interface IssueOptions extends IssuerOptions {
  readonly csr: string;
  readonly days?: number;
  readonly san?: readonly string[];
  readonly subject?: string;
  readonly purpose?: readonly string[];
  readonly crlUrl?: string;
  readonly out?: string;
}

function parseCrlUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') {
    throw new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(text)} for --crl-url`, {
      hint: 'specify a URL such as http://pki.lab/tls.crl',
    });
  }
  return url.href;
}

/** Keeps `--out` from replacing a CA certificate. */
function isLeaf(body: Uint8Array): boolean {
  const certificate = readCertificate(body);
  return certificate !== undefined && !isCa(certificate);
}

async function fileDraft(
  context: Context,
  key: CaKey,
  content: LeafContent,
  options: IssueOptions,
): Promise<Draft> {
  if (options.days === undefined) throw requiredUnlessManaged('--days <n>', key.name);
  const authority = await findAuthority(context, options, 'keyCertSign', key);
  const extensions = leafExtensions(content, options.crlUrl);
  const leaf = { ...validFor(options.days), ...content, extensions };
  const { certificate: ca, ...chain } = chooseChain(authority, leaf);
  const certificate = {
    ...leaf,
    serial: randomSerial(),
    issuer: ca.subject,
    extensions: [...extensions, authorityKeyId(certifiedKeyId(ca))],
  };
  return {
    ...chain,
    warnings: [...chain.warnings, ...compatibilityWarnings(certificate)],
    certificate,
    message: encodeCertificate(certificate, signatureAlgorithm(key)),
  };
}

/** Scripts from before the key was adopted may still pass `--ca-cert` and `--crl-url`. */
async function managedDraft(
  context: Context,
  signer: CaKey,
  ca: ManagedCa,
  content: LeafContent,
  options: IssueOptions,
): Promise<Draft> {
  const { days, caCert, crlUrl } = options;
  const key = x509KeyOf(ca);
  if (crlUrl !== undefined && crlUrl !== crlUrlOf(key)) {
    throw new BzzzError('BAD_USAGE', `--crl-url cannot be changed for managed CA ${key.name}`, {
      why: `its certificates have ${crlUrlOf(key) ?? 'no URL'}`,
      hint: 'remove --crl-url',
    });
  }
  const request = {
    ...content,
    extensions: leafExtensions(content),
    lifetimeMs: days && days * DAY_MS,
  };
  const draft = draftLeaf(key, await storedPath(ca), request, randomSerial(), Date.now());
  // The file may have cross-signed certificates, which the hosts do not store.
  const chain =
    caCert === undefined
      ? draft
      : chooseChain(
          await findAuthority(context, options, 'keyCertSign', signer),
          draft.certificate,
        );
  const warnings = new Set([...draft.warnings, ...chain.warnings]);
  return { ...draft, intermediates: chain.intermediates, warnings: [...warnings] };
}

export async function issue(context: Context, options: IssueOptions): Promise<void> {
  const { csr, purpose } = options;
  const request = readCsr(await readBytes(context, csr, 'certificate signing request'), csr);
  for (const name of purpose ?? []) oneOf('--purpose', LEAF_PURPOSES)(name);
  const content = requestedContent(request, options);
  const parsed =
    options.crlUrl === undefined ? options : { ...options, crlUrl: parseCrlUrl(options.crlUrl) };

  const key = await findCaKey(context, options.ca, options.meta);
  const managed = asManagedCa(key);
  const draft = managed
    ? await managedDraft(context, key, managed, content, parsed)
    : await fileDraft(context, key, content, parsed);
  const write = await openOutput(context, options.out, 'certificate', isLeaf);
  const clocks = clockWarnings(key.client, draft.certificate);
  const signed = await signInTime(context, draft.certificate, clocks, () =>
    key.sign(draft.message),
  );
  await write(fullChain(signed, draft), {
    ...leafSummary(draft.certificate),
    warnings: [
      ...ignoredParts(request, { ...draft.certificate, subject: content.subject }),
      ...draft.warnings,
      ...clocks,
    ],
  });
}
