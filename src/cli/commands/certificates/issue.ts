/**
 * Implements `cert issue`. Only the subject, the public key and the alternative names come from the
 * certificate signing request (CSR). This command sets all other extensions, so a CSR cannot grant
 * itself any rights. Whatever else it asks for is named in a warning.
 * @module
 */
import { DAY_MS } from '../../../ca/types.ts';
import { isCa } from '../../../ca/x509/chain.ts';
import { readCsr, requestedContent } from '../../../ca/x509/csr.ts';
import { LEAF_PURPOSES, leafExtensions } from '../../../ca/x509/fields.ts';
import { draftLeaf, fullChain, leafSummary } from '../../../ca/x509/issuance.ts';
import { ignoredParts } from '../../../ca/x509/request-contents.ts';
import { storedPath, x509KeyOf } from '../../../client/certificates/confirmed-ca.ts';
import { readCertificate } from '../../../formats/x509-cert.ts';
import type { Context } from '../../terminal/context.ts';
import { oneOf } from '../../terminal/input.ts';
import { randomSerial } from './ca-key.ts';
import { chainInFile } from './chain-file.ts';
import { clockWarnings, signInTime } from './clocks.ts';
import { findManagedCa } from './managed.ts';
import { openOutput, readBytes } from './x509-files.ts';

export interface IssueOptions {
  readonly ca: string;
  readonly caCert?: string;
  readonly csr: string;
  readonly days?: number;
  readonly san?: readonly string[];
  readonly subject?: string;
  readonly purpose?: readonly string[];
  readonly out?: string;
  readonly meta?: string;
}

/** Keeps `--out` from replacing a CA certificate. */
function isLeaf(body: Uint8Array): boolean {
  const certificate = readCertificate(body);
  return certificate !== undefined && !isCa(certificate);
}

export async function issue(context: Context, options: IssueOptions): Promise<void> {
  const { csr, purpose, days, caCert } = options;
  const request = readCsr(await readBytes(context, csr, 'certificate signing request'), csr);
  for (const name of purpose ?? []) oneOf('--purpose', LEAF_PURPOSES)(name);
  const content = requestedContent(request, options);

  const ca = await findManagedCa(context, options.ca, options.meta);
  const key = x509KeyOf(ca);
  const path = await storedPath(ca);
  const leaf = {
    ...content,
    extensions: leafExtensions(content),
    lifetimeMs: days && days * DAY_MS,
  };
  const draft = draftLeaf(key, path, leaf, randomSerial(), Date.now());
  const { certificate } = draft;
  const chain =
    caCert === undefined ? draft : await chainInFile(context, caCert, key.name, path, certificate);
  const write = await openOutput(context, options.out, 'certificate', isLeaf);
  const clocks = clockWarnings(ca.client, certificate);
  const signed = await signInTime(context, certificate, clocks, () => ca.sign(draft.message));
  await write(fullChain(signed, chain), {
    ...leafSummary(certificate),
    warnings: [
      ...ignoredParts(request, { ...certificate, subject: content.subject }),
      ...new Set([...draft.warnings, ...chain.warnings]),
      ...clocks,
    ],
  });
}
