/**
 * Certification path building and validation (RFC 4158, RFC 5280 §6). A file can hold renewed,
 * expired and cross-signed certificates in any order, so every path through it is checked as a
 * verifier would, and the best one is chosen.
 * @module
 */

import { X509Certificate } from 'node:crypto';
import { equalBytes, toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import { DerReader, oidText, TAG } from '../../formats/der.ts';
import { EXTENSION } from '../../formats/x509-ids.ts';
import { readPurposes, readUsages } from '../../formats/x509-rights.ts';
import { BACKDATE_MS, extensionOf, subjectText, timeText, type Validity } from './fields.ts';
import { constraintWarnings, forbiddenName, type Named } from './name-constraints.ts';
import { isSameName } from './names.ts';
import type { SignedCertificate } from './pem.ts';

/** The certificate of the issuing key, followed by the certificates above it. */
export type Path = readonly [SignedCertificate, ...SignedCertificate[]];

/** The certificate that is about to be issued. */
export interface Leaf extends Named {
  readonly until: number;
}

export interface CheckedPath {
  readonly path: Path;
  /** The certificates that a server must send after its own: the path without its root. */
  readonly intermediates: readonly SignedCertificate[];
  /** Why verifiers reject the leaf. */
  readonly errors: readonly string[];
  /** Why some verifiers reject it, or will before it expires. */
  readonly warnings: readonly string[];
}

/** Bounds the search, which is exponential in a file with many cross-signed certificates. */
const MAX_PATHS = 1_000;

/** Other CAs may use any algorithm that OpenSSL knows. Throws if OpenSSL cannot parse it. */
const inOpenssl = memoizeWeak(({ encoded }: SignedCertificate) => new X509Certificate(encoded));

export function isIssuedBy(child: SignedCertificate, parent: SignedCertificate): boolean {
  if (!isSameName(child.issuer, parent.subject)) return false;
  try {
    return inOpenssl(child).verify(inOpenssl(parent).publicKey);
  } catch {
    return false; // a malformed certificate or key links nothing
  }
}

export const isRoot = memoizeWeak((certificate: SignedCertificate): boolean =>
  isIssuedBy(certificate, certificate),
);

/** Returns every path that ends at a root, or at a certificate whose issuer is not in `all`. */
export function pathsFrom(
  starts: readonly SignedCertificate[],
  all: readonly SignedCertificate[],
): readonly Path[] {
  const paths: Path[] = [];
  const extend = (path: Path, last: SignedCertificate): void => {
    // Two CAs can cross-sign each other, so skip certificates that lead back into the path.
    const parents = isRoot(last)
      ? []
      : all.filter((one) => isIssuedBy(last, one) && !path.some((old) => isIssuedBy(one, old)));
    if (parents.length === 0 && paths.push(path) > MAX_PATHS) {
      throw new BzzzError('BAD_USAGE', `the CA certificates form more than ${MAX_PATHS} chains`, {
        hint: 'remove duplicate and obsolete certificates from the file in --ca-cert',
      });
    }
    for (const parent of parents) extend([...path, parent], parent);
  };
  for (const start of starts) extend([start], start);
  return paths;
}

function basicConstraints(certificate: Named): { isCa: boolean; maxDepth: number } {
  const value = extensionOf(certificate, EXTENSION.basicConstraints) ?? new Uint8Array();
  const fields = new DerReader(new DerReader(value).content(TAG.sequence));
  const [flag = 0] = fields.content(TAG.boolean);
  const limit = toHex(fields.content(TAG.integer));
  return {
    isCa: flag !== 0,
    maxDepth: limit === '' ? Number.POSITIVE_INFINITY : Number.parseInt(limit, 16),
  };
}

/** Whether the basic constraints say `CA:TRUE`. */
export const isCa = (certificate: Named): boolean => basicConstraints(certificate).isCa;

/** Version 1 has no extensions, and verifiers accept it for a root. */
export const isLegacyRoot = (certificate: SignedCertificate): boolean =>
  certificate.extensions.length === 0 && isRoot(certificate);

/** Returns why a certificate does not let its key sign certificates or lists. */
export function rightsProblem(certificate: Named, usage: string): string | undefined {
  const usages = extensionOf(certificate, EXTENSION.keyUsage);
  if (!isCa(certificate)) return 'its basic constraints lack CA:TRUE';
  const isAllowed = usages === undefined || readUsages(usages).includes(usage);
  return isAllowed ? undefined : `its key usage lacks ${usage}`;
}

export function validityProblem({ from, until }: Validity, wallMs: number): string | undefined {
  if (until < wallMs) return `it expired at ${timeText(until)}`;
  return from > wallMs + BACKDATE_MS ? `it is not valid before ${timeText(from)}` : undefined;
}

/** The remedy for a {@link validityProblem}. */
export const clockHint = (wallMs: number): string =>
  `check the clock, which says ${timeText(wallMs)}; if it is right, renew the CA certificate`;

/** The extensions that common verifiers process, so that they may be critical. */
const UNDERSTOOD: ReadonlySet<string> = new Set([
  EXTENSION.basicConstraints,
  EXTENSION.keyUsage,
  EXTENSION.extendedKeyUsage,
  EXTENSION.subjectAltName,
  EXTENSION.nameConstraints,
  EXTENSION.crlDistributionPoints,
  EXTENSION.netscapeCertType,
  '2.5.29.32', // certificate policies
  '2.5.29.33', // policy mappings
  '2.5.29.36', // policy constraints
  '2.5.29.54', // inhibit anyPolicy
]);

/** RSA with MD5 or SHA-1, and ECDSA with SHA-1. */
const WEAK_SIGNATURES: ReadonlySet<string> = new Set([
  '1.2.840.113549.1.1.4',
  '1.2.840.113549.1.1.5',
  '1.2.840.10045.4.1',
]);
const MIN_RSA_BITS = 2_048;

type Problems = Record<'errors' | 'warnings', (string | undefined)[]>;

/** @param below the CA certificates between `ca` and the leaf, from the bottom up. */
function problemsOf(
  ca: SignedCertificate,
  below: readonly SignedCertificate[],
  leaf: Leaf,
  wallMs: number,
): Problems {
  const { errors, warnings }: Problems = { errors: [], warnings: [] };
  const child = below.at(-1);
  // Clients use their own copy of the root, which may have been renewed.
  (child !== undefined && isRoot(ca) ? warnings : errors).push(validityProblem(ca, wallMs));
  // `validityProblem` tolerates this much skew between hosts, but verifiers tolerate none.
  if (ca.from > wallMs && validityProblem(ca, wallMs) === undefined)
    warnings.push(`it is not valid before ${timeText(ca.from)}; check this machine's clock`);
  if (ca.until >= wallMs && ca.until < leaf.until) {
    warnings.push(`it expires at ${timeText(ca.until)}, before the new certificate`);
  }
  if (child === undefined || !isLegacyRoot(ca)) errors.push(rightsProblem(ca, 'keyCertSign'));
  if (child !== undefined) {
    if (!inOpenssl(child).checkIssued(inOpenssl(ca))) {
      const problem = `it does not match the authority key identifier of "${subjectText(child.subject)}"`;
      errors.push(problem);
    }
    const { publicKey } = inOpenssl(ca);
    // Node 24.14 aborts the process when it reads the details of the point at infinity.
    const details =
      publicKey.asymmetricKeyType === 'ec' ? undefined : publicKey.asymmetricKeyDetails;
    const bits = details?.modulusLength ?? MIN_RSA_BITS;
    if (bits < MIN_RSA_BITS) warnings.push(`its key has only ${bits} bits`);
  }

  // Constraints do not apply to the self-issued certificates with which a CA changes its key.
  const subordinates = below.filter(({ issuer, subject }) => !isSameName(issuer, subject));
  const { maxDepth } = basicConstraints(ca);
  if (subordinates.length > maxDepth) {
    errors.push(`its path length of ${maxDepth} does not allow the CAs below it`);
  }
  for (const one of [leaf, ...subordinates]) {
    const name = forbiddenName(ca, one, one === leaf);
    if (name !== undefined) errors.push(`its name constraints do not allow ${name}`);
  }
  warnings.push(...constraintWarnings(ca, leaf));

  const usage = extensionOf(ca, EXTENSION.extendedKeyUsage);
  if (usage !== undefined) {
    const allowed = readPurposes(usage) ?? [];
    const wanted = readPurposes(extensionOf(leaf, EXTENSION.extendedKeyUsage)) ?? [];
    const missing = wanted.filter((purpose) => !allowed.includes(purpose));
    // Go accepts `any` in a CA certificate, but OpenSSL does not.
    const isUseless = missing.length === wanted.length && !allowed.includes('any');
    if (missing.length > 0) {
      (isUseless ? errors : warnings).push(`its extended key usage lacks ${missing.join(', ')}`);
    }
  }

  const unknown = ca.extensions.find(({ id, critical }) => critical && !UNDERSTOOD.has(id));
  if (unknown !== undefined) warnings.push(`it has the unknown critical extension ${unknown.id}`);
  const algorithm = oidText(new DerReader(ca.algorithm).content(TAG.oid));
  if (WEAK_SIGNATURES.has(algorithm) && !isRoot(ca)) {
    warnings.push('it is signed with SHA-1 or MD5');
  }
  return { errors, warnings };
}

export function checkPath(path: Path, leaf: Leaf, wallMs: number): CheckedPath {
  const found = path.map((ca, i) => ({ ca, ...problemsOf(ca, path.slice(0, i), leaf, wallMs) }));
  const texts = (kind: keyof Problems): readonly string[] =>
    found.flatMap((one) =>
      one[kind]
        .filter((problem) => problem !== undefined)
        .map((problem) => `CA certificate "${subjectText(one.ca.subject)}": ${problem}`),
    );
  return {
    path,
    intermediates: path.filter((one) => !isRoot(one)),
    errors: texts('errors'),
    warnings: texts('warnings'),
  };
}

/** Whether verifiers can use either certificate for anything that the key signs. */
export function isInterchangeable(a: SignedCertificate, b: SignedCertificate): boolean {
  const [first, second] = [a, b].map((one) => extensionOf(one, EXTENSION.subjectKeyId));
  return isSameName(a.subject, b.subject) && (!first || !second || equalBytes(first, second));
}

/**
 * Checks all paths, and returns them with the best one first.
 * @param paths that start with interchangeable certificates.
 */
export function rankPaths(
  paths: readonly Path[],
  leaf: Leaf,
  wallMs: number,
): readonly CheckedPath[] {
  const faults = (a: CheckedPath, b: CheckedPath): number =>
    a.errors.length - b.errors.length ||
    Number(a.path[0].until < leaf.until) - Number(b.path[0].until < leaf.until) ||
    a.warnings.length - b.warnings.length;
  const end = ({ path }: CheckedPath): number => Math.min(...path.map(({ until }) => until));
  // A longer chain serves more clients, because each stops at the first root that it trusts.
  const ranked = paths
    .map((path) => checkPath(path, leaf, wallMs))
    .sort(
      (a, b) =>
        faults(a, b) ||
        b.path[0].until - a.path[0].until ||
        b.intermediates.length - a.intermediates.length ||
        end(b) - end(a),
    );
  const [best] = ranked;
  if (best === undefined || best.intermediates.length > 0) return ranked;
  // For the same reason, a root's cross-signed certificate beats the root itself.
  const crossSigned = ranked.find((one) => one.intermediates.length > 0 && faults(one, best) === 0);
  return crossSigned ? [crossSigned, ...ranked.filter((one) => one !== crossSigned)] : ranked;
}
