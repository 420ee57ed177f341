/**
 * Prepares manually requested and renewed certificates, for commands and for the API. These checks
 * only help the requester. The holders apply the profile and the rules themselves.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { parseMessage } from '../../formats/parse-message.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { altNameText, readAltNames } from '../../formats/x509-names.ts';
import { type Certificate, serialText } from '../../formats/x509-parts.ts';
import { lifetimeOf } from '../../mpc/policy/formats/limit.ts';
import { whyNotAllowed } from '../../mpc/policy/formats/rules.ts';
import { isAcmeRule } from '../../mpc/policy/formats/x509-limits.ts';
import { DAY_MS, type ManagedKey } from '../types.ts';
import { fitAddresses } from './address-names.ts';
import { type CheckedPath, checkPath, type Path } from './chain.ts';
import { compatibilityWarnings } from './compatibility.ts';
import { extensionOf, subjectText, timeText, type Validity, validityFrom } from './fields.ts';
import type { Named } from './name-constraints.ts';
import { isSameName } from './names.ts';
import { pemChain, type SignedCertificate } from './pem.ts';
import { constraintProblem, leafProblem } from './profile.ts';
import { certificateMessage, signerOf, withIssuerExtensions, type X509Key } from './templates.ts';

export type IssuingKey = X509Key & Pick<ManagedKey, 'allow'>;

export interface LeafRequest extends Pick<Certificate, 'subject' | 'publicKey' | 'extensions'> {
  /** By default, the longest that the rules and the CA certificate allow. */
  readonly lifetimeMs: number | undefined;
}

/** A certificate that is ready to be signed. */
export interface Draft {
  readonly certificate: Omit<Certificate, 'issuer'>;
  readonly message: Uint8Array;
  readonly intermediates: readonly SignedCertificate[];
  readonly warnings: readonly string[];
}

export const notX509 = (name: string): BzzzError =>
  new BzzzError('BAD_REQUEST', `key ${name} is an SSH CA`, {
    hint: `use \`bzzz cert ssh ${name}\``,
  });

export const noCaCertificate = ({ name }: X509Key): BzzzError =>
  new BzzzError('NOT_FOUND', `the host has no certificate for CA ${name}`, {
    hint: `store it with \`bzzz cert adopt ${name} --ca-cert FILE\`, or create a root with \`bzzz cert ca ${name}\``,
  });

/** @throws BAD_USAGE if the certificate would outlast the CA's. */
export function checkExpiry(leaf: Pick<Validity, 'until'>, ca: Validity, wallMs: number): void {
  if (leaf.until <= ca.until) return;
  const daysLeft = Math.floor((ca.until - wallMs) / DAY_MS);
  throw new BzzzError('BAD_USAGE', 'the certificate would expire after its CA certificate', {
    why: `the CA certificate expires at ${timeText(ca.until)}`,
    hint: `renew the CA certificate${daysLeft > 0 ? `, or use --days ${daysLeft}` : ''}`,
  });
}

export const pathWarnings = ({ path, warnings }: CheckedPath, leaf: Named): readonly string[] => [
  ...warnings.map((warning) => `clients may reject the chain because of ${warning}`),
  ...(isSameName(leaf.subject, path[0].subject)
    ? ['the certificate has the same subject as its CA, so clients may reject it']
    : []),
];

const refusal = ({ name }: X509Key, problem: string, hint: string): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', `CA ${name} cannot sign this certificate: ${problem}`, {
    hint,
    details: { rule: 'ca' },
  });

const requestHint = ({ name, allow }: IssuingKey): string =>
  allow?.every(isAcmeRule)
    ? `use an ACME client, or allow manual issuance with \`bzzz cert adopt ${name} --names LIST --acme DURATION --max DURATION\``
    : `see \`bzzz cert show ${name}\`, and issue a certificate with another --san, --subject or --purpose`;

/** Returns the largest `max` of the rules that allow the certificate. */
function longestLifetime(key: IssuingKey, message: Uint8Array, wallMs: number): number {
  const { allow = [] } = key;
  const parsed = parseMessage({ ...signerOf(key), message });
  const problem = whyNotAllowed(allow, parsed, wallMs);
  if (problem !== undefined) throw refusal(key, problem, requestHint(key));
  return Math.max(
    ...allow.filter((rule) => !whyNotAllowed([rule], parsed, wallMs)).map(lifetimeOf),
  );
}

/**
 * @param path the CA's verified chain.
 * @throws REFUSED_BY_POLICY; BAD_USAGE.
 */
export function draftLeaf(
  key: IssuingKey,
  path: Path,
  original: LeafRequest,
  serial: Uint8Array,
  wallMs: number,
): Draft {
  const [ca] = path;
  const request = fitAddresses(ca, original);
  const outside = constraintProblem(key, request);
  if (outside !== undefined)
    throw refusal(
      key,
      outside,
      'name constraints cannot change, so use another name or another CA',
    );
  const extensions = withIssuerExtensions(key, request.extensions);
  const lasting = (ms: number) => ({ ...request, ...validityFrom(wallMs, ms), serial, extensions });
  const longest = () => longestLifetime(key, certificateMessage(key, lasting(0)), wallMs);
  const wanted = request.lifetimeMs ?? longest();
  const isShortened = request.lifetimeMs === undefined && wallMs + wanted > ca.until;
  const certificate = lasting(isShortened ? ca.until - wallMs : wanted);
  checkExpiry(certificate, ca, wallMs);
  const message = certificateMessage(key, certificate);
  const checked = checkPath(path, certificate, wallMs);
  const problem = leafProblem(key, message) ?? checked.errors[0];
  if (problem !== undefined) throw refusal(key, problem, requestHint(key));
  const denial = whyNotAllowed(
    key.allow ?? [],
    parseMessage({ ...signerOf(key), message }),
    wallMs,
  );
  if (denial !== undefined) {
    // This throws unless the lifetime is the only obstacle.
    const days = Math.floor(longest() / DAY_MS);
    const hint = days > 0 ? `use --days ${days}` : 'use `bzzz cert issue` without --days';
    throw refusal(key, denial, hint);
  }
  const warnings = [...pathWarnings(checked, certificate), ...compatibilityWarnings(certificate)];
  if (!isSameName(request.subject, original.subject))
    warnings.push(
      'the certificate has its IP address only as an alternative name, because OpenSSL rejects it as a common name under name constraints',
    );
  if (isShortened)
    warnings.push(
      'the certificate expires early, with its CA certificate; renew the CA certificate',
    );
  return { certificate, message, intermediates: checked.intermediates, warnings };
}

export const leafSummary = (certificate: Draft['certificate']) => ({
  subject: subjectText(certificate.subject),
  names: (readAltNames(extensionOf(certificate, EXTENSION.subjectAltName)) ?? []).map(
    ({ tag, content }) => altNameText(tag, content),
  ),
  serial: serialText(certificate.serial),
  expires: timeText(certificate.until),
});

/** Returns the signed certificate and its intermediates in PEM. */
export const fullChain = (
  signed: Uint8Array,
  { intermediates }: Pick<Draft, 'intermediates'>,
): string => pemChain([signed, ...intermediates.map(({ encoded }) => encoded)]);
