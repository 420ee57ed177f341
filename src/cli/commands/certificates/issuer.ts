/**
 * Chooses the CA certificate under which a key signs, from the file in `--ca-cert`. It is either the
 * key's own root, or an intermediate that another CA has signed.
 * @module
 */
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import {
  type CheckedPath,
  clockHint,
  isInterchangeable,
  isRoot,
  type Leaf,
  pathsFrom,
  rankPaths,
  rightsProblem,
  validityProblem,
} from '../../../ca/x509/chain.ts';
import { subjectText } from '../../../ca/x509/fields.ts';
import { checkExpiry, pathWarnings } from '../../../ca/x509/issuance.ts';
import { isSameName } from '../../../ca/x509/names.ts';
import type { SignedCertificate } from '../../../ca/x509/pem.ts';
import type { Context } from '../../terminal/context.ts';
import type { CaKey } from './ca-key.ts';
import { readCertificates } from './x509-files.ts';

export interface IssuerOptions {
  readonly ca: string;
  readonly caCert?: string;
  readonly meta?: string;
}

export interface Authority {
  readonly key: CaKey;
  /** The path of the file with the CA certificates. */
  readonly file: string;
  readonly all: readonly SignedCertificate[];
  /** The certificates for `key` that are valid now and allow the usage, latest expiry first. */
  readonly usable: readonly [SignedCertificate, ...SignedCertificate[]];
}

const unusable = (file: string, key: CaKey, why: string, hint: string): BzzzError =>
  new BzzzError('BAD_USAGE', `${file} is not a usable CA certificate for key ${key.name}`, {
    why,
    hint,
  });

/**
 * Finds the key and its CA certificates.
 * @throws BAD_USAGE unless the file has a currently valid CA certificate for the key and `usage`.
 */
export async function findAuthority(
  context: Context,
  options: IssuerOptions,
  usage: 'keyCertSign' | 'cRLSign',
  key: CaKey,
): Promise<Authority> {
  const file = options.caCert ?? `${key.name}.crt`;
  const hint = `specify the key's CA certificate with --ca-cert, or create one with \`bzzz cert ca\``;
  const all = await readCertificates(context, file).catch((thrown: unknown) => {
    if (!(thrown instanceof BzzzError && thrown.code === 'NOT_FOUND')) throw thrown;
    throw new BzzzError('NOT_FOUND', `CA certificate ${file} not found`, { hint });
  });
  const own = all
    .filter(({ publicKey }) => equalBytes(publicKey, key.publicKey))
    .sort((a, b) => b.until - a.until);
  const problems = own.map((one) => rightsProblem(one, usage) ?? validityProblem(one, Date.now()));
  const [first, ...others] = own.filter((_, i) => problems[i] === undefined);
  if (first !== undefined) return { key, file, all, usable: [first, ...others] };
  const isUntimely = own[0] !== undefined && rightsProblem(own[0], usage) === undefined;
  const why = problems[0] ?? 'it certifies a different key';
  throw unusable(file, key, why, isUntimely ? clockHint(Date.now()) : hint);
}

export interface Chain {
  /** The certificate of the issuing key. */
  readonly certificate: SignedCertificate;
  readonly intermediates: readonly SignedCertificate[];
  readonly warnings: readonly string[];
}

/** @throws BAD_USAGE if verifiers would reject `leaf` under every chain in the file. */
export function chooseChain(authority: Authority, leaf: Leaf): Chain {
  const { key, file, all, usable } = authority;
  const ranked = rankPaths(pathsFrom(usable, all), leaf, Date.now());
  const [best] = ranked;
  if (best === undefined || best.errors.length > 0) {
    const hint = `change the request, or correct the chain in ${file}; remove any certificate that clients do not need`;
    throw unusable(file, key, best?.errors[0] ?? 'it has no chain', hint);
  }
  const [certificate] = best.path;
  checkExpiry(leaf, certificate, Date.now());
  const warnings = [...pathWarnings(best, leaf), ...fileWarnings(authority, best, ranked)];
  return { certificate, intermediates: best.intermediates, warnings };
}

/** Describes what the file lacks, and the certificates in it that the chain leaves out. */
function fileWarnings(
  { key, file, all, usable }: Authority,
  { path }: CheckedPath,
  ranked: readonly CheckedPath[],
): readonly string[] {
  const warnings: string[] = [];
  const [certificate] = path;
  const top = path.at(-1) ?? certificate;
  const reachesRoot = (one: CheckedPath): boolean =>
    one.errors.length + one.warnings.length === 0 &&
    one.path.some(isRoot) &&
    isInterchangeable(one.path[0], certificate);
  if (!isRoot(top) && !ranked.some(reachesRoot)) {
    const issuer = subjectText(top.issuer);
    warnings.push(
      all.some((one) => !path.includes(one) && isSameName(one.subject, top.issuer))
        ? `the chain is incomplete: the certificate "${issuer}" in ${file} did not sign "${subjectText(top.subject)}"`
        : `the chain was not checked up to a root: append the certificate of "${issuer}" to ${file}`,
    );
  }
  const isReplaced = (other: SignedCertificate): boolean =>
    path.some(
      (one) => isSameName(one.subject, other.subject) && isSameName(one.issuer, other.issuer),
    );
  for (const other of all) {
    const name = `"${subjectText(other.subject)}" from "${subjectText(other.issuer)}"`;
    if (usable.includes(other) && !isInterchangeable(other, certificate)) {
      warnings.push(
        `${file} also certifies key ${key.name} as ${name}, with a different name or key identifier; the new certificate is not valid under it`,
      );
    } else if (!isReplaced(other) && !isRoot(other)) {
      warnings.push(`the chain leaves out the certificate ${name} in ${file}`);
    }
  }
  return warnings;
}
