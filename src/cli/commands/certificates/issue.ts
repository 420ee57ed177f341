/**
 * Implements `cert issue`. Only the subject, the public key and the alternative names come from the
 * certificate signing request (CSR). This command sets all other extensions, so a CSR cannot grant
 * itself any rights. Whatever else it asks for is named in a warning.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { isCa } from '../../../ca/x509/chain.ts';
import { readCsr, requestedContent } from '../../../ca/x509/csr.ts';
import {
  authorityKeyId,
  certifiedKeyId,
  LEAF_PURPOSES,
  leafExtensions,
  subjectText,
  timeText,
} from '../../../ca/x509/fields.ts';
import { pemText } from '../../../ca/x509/pem.ts';
import { ignoredParts } from '../../../ca/x509/request-contents.ts';
import { DerReader } from '../../../mpc/formats/der.ts';
import { encodeCertificate, readCertificate } from '../../../mpc/formats/x509-cert.ts';
import { signatureAlgorithm } from '../../../mpc/formats/x509-key.ts';
import { altNameText } from '../../../mpc/formats/x509-names.ts';
import { serialText } from '../../../mpc/formats/x509-parts.ts';
import { type Context } from '../../terminal/context.ts';
import { oneOf } from '../../terminal/input.ts';
import { randomSerial, validFor } from './ca-key.ts';
import { chooseChain, findAuthority, type IssuerOptions } from './issuer.ts';
import { openOutput, readBytes } from './x509-files.ts';

export interface IssueOptions extends IssuerOptions {
  readonly csr: string;
  readonly days: number;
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

export async function issue(context: Context, options: IssueOptions): Promise<void> {
  const { csr, purpose, crlUrl } = options;
  const request = readCsr(await readBytes(context, csr, 'certificate signing request'), csr);
  for (const name of purpose?.length === 0 ? [''] : (purpose ?? []))
    oneOf('--purpose', LEAF_PURPOSES)(name);
  const content = requestedContent(request, options);
  const { subject, publicKey, names } = content;
  const extensions = leafExtensions(
    content,
    crlUrl === undefined ? undefined : parseCrlUrl(crlUrl),
  );

  const authority = await findAuthority(context, options, 'keyCertSign');
  const write = await openOutput(context, options.out, 'certificate', isLeaf);
  const leaf = { ...validFor(options.days), subject, publicKey, extensions };
  const { certificate: ca, intermediates, warnings } = chooseChain(authority, leaf);
  const certificate = {
    ...leaf,
    serial: randomSerial(),
    issuer: ca.subject,
    extensions: [...extensions, authorityKeyId(certifiedKeyId(ca))],
  };
  const { key } = authority;
  const signed = await key.sign(encodeCertificate(certificate, signatureAlgorithm(key)));
  const chain = [signed, ...intermediates.map(({ encoded }) => encoded)];
  await write(chain.map((one) => pemText('certificate', one)).join(''), {
    subject: subjectText(subject),
    names: names.map((name) => {
      const { tag, content } = new DerReader(name).any();
      return altNameText(tag, content);
    }),
    serial: serialText(certificate.serial),
    expires: timeText(certificate.until),
    warnings: [...ignoredParts(request, certificate), ...warnings],
  });
}
