/**
 * Chooses the intermediates of a new certificate from the file in `cert issue --ca-cert`. The hosts
 * store one chain for a CA, so a chain to another root, as after cross-signing, must come from a file.
 * @module
 */
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import {
  type CheckedPath,
  isInterchangeable,
  isRoot,
  type Leaf,
  type Path,
  pathsFrom,
  rankPaths,
} from '../../../ca/x509/chain.ts';
import { subjectText } from '../../../ca/x509/fields.ts';
import { checkExpiry, type Draft, pathWarnings } from '../../../ca/x509/issuance.ts';
import { isSameName } from '../../../ca/x509/names.ts';
import type { SignedCertificate } from '../../../ca/x509/pem.ts';
import type { Context } from '../../terminal/context.ts';
import { readCertificates } from './x509-files.ts';

/**
 * @param stored the CA's verified chain.
 * @throws BAD_USAGE if verifiers would reject `leaf` under every chain in the file.
 */
export async function chainInFile(
  context: Context,
  file: string,
  caName: string,
  [stored]: Path,
  leaf: Leaf,
): Promise<Pick<Draft, 'intermediates' | 'warnings'>> {
  const all = await readCertificates(context, file);
  const own = all.filter(
    (one) => equalBytes(one.publicKey, stored.publicKey) && isInterchangeable(one, stored),
  );
  const ranked = rankPaths(pathsFrom(own, all), leaf, Date.now());
  const [best] = ranked;
  if (best === undefined || best.errors.length > 0) {
    throw new BzzzError('BAD_USAGE', `${file} has no usable chain for CA ${caName}`, {
      why: best?.errors[0] ?? "no certificate in it has the CA's key, name and key identifier",
      hint: `change the request, correct the chain in ${file}, or remove --ca-cert`,
    });
  }
  checkExpiry(leaf, best.path[0], Date.now());
  const warnings = [...pathWarnings(best, leaf), ...fileWarnings(file, all, best, ranked)];
  return { intermediates: best.intermediates, warnings };
}

/** Describes what the file lacks, and the certificates in it that the chain leaves out. */
function fileWarnings(
  file: string,
  all: readonly SignedCertificate[],
  { path }: CheckedPath,
  ranked: readonly CheckedPath[],
): readonly string[] {
  const warnings: string[] = [];
  const top = path.at(-1) ?? path[0];
  const reachesRoot = (one: CheckedPath): boolean =>
    one.errors.length + one.warnings.length === 0 && one.path.some(isRoot);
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
  for (const other of all.filter((one) => !isReplaced(one) && !isRoot(one))) {
    const name = `"${subjectText(other.subject)}" from "${subjectText(other.issuer)}"`;
    warnings.push(`the chain leaves out the certificate ${name} in ${file}`);
  }
  return warnings;
}
