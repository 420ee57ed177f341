/**
 * Detects the format of a message to be signed, and parses the message. The parsed message is shown
 * to operators and checked against the key's rules, which restrict what the key may sign.
 * @module
 */
import { parseJws } from './jws.ts';
import { parseMinisign } from './minisign.ts';
import { parseOpenPgp } from './openpgp.ts';
import { describeRaw, rawMessage } from './raw.ts';
import { sniffFormats } from './sniffing.ts';
import { parseSshCertificate } from './ssh-cert.ts';
import { parseSshLogin } from './ssh-login.ts';
import { parseSshSig } from './ssh-sig.ts';
import {
  MESSAGE_FORMATS,
  type MessageFormat,
  type MessageInput,
  type ParsedMessage,
  type StandardSuite,
} from './types.ts';
import { parseX509Certificate } from './x509-cert.ts';
import { parseRevocationList } from './x509-crl.ts';
import { parseCertificateRequest } from './x509-request.ts';

type Parser = (input: MessageInput) => ParsedMessage | undefined;

const SSH_PARSERS = [parseSshLogin, parseSshCertificate, parseSshSig];
const X509_PARSERS = [parseX509Certificate, parseRevocationList, parseCertificateRequest];

/**
 * A strict parser accepts a message only if re-encoding the parsed value yields the same bytes. All
 * these parsers always run, even those for formats that the key does not allow. Otherwise a message
 * that is valid in both an allowed and a forbidden format would be signed.
 */
export const STRICT_PARSERS: readonly Parser[] = [
  ...SSH_PARSERS,
  ...X509_PARSERS,
  parseJws,
  parseOpenPgp,
];

/** Leaves out the formats that have no key type for a suite. Sniffing still covers all formats. */
const PARSERS_BY_SUITE: Readonly<Record<StandardSuite, readonly Parser[]>> = {
  ed25519: STRICT_PARSERS,
  'ecdsa-p256': [...SSH_PARSERS, ...X509_PARSERS, parseJws],
  'ecdsa-secp256k1': [...X509_PARSERS, parseJws],
};

/** Drops the fields, which can list thousands of names. Used for events and logs. */
export const summaryOf = ({
  form: format,
  text,
}: ParsedMessage): Pick<ParsedMessage, 'form' | 'text'> => ({
  form: format,
  text,
});

/**
 * Returns the formats that a message of this format could also be mistaken for. The SSH formats
 * cannot be confused with each other. `SSHSIG` is not a plausible length prefix. The byte after the
 * first string is 50 in a login, but is the top byte of the nonce's length in a certificate.
 */
const confusableFormats = (format: MessageFormat): readonly MessageFormat[] =>
  MESSAGE_FORMATS.filter(
    (other) => other !== format && !(format.startsWith('ssh-') && other.startsWith('ssh-')),
  );

/**
 * Parses a message. Never throws. The format is `raw` if no parser accepts the message, or if the
 * message could be read in several formats. For example, a valid SSH login can carry a JWT in its
 * session id.
 */
export function parseMessage(
  input: MessageInput,
  strict: readonly Parser[] = PARSERS_BY_SUITE[input.suite ?? 'ed25519'],
): ParsedMessage {
  const { message, messageHash, suite = 'ed25519' } = input;
  const found = strict.flatMap((parse) => parse(input) ?? []);
  const [first] = found;
  const lookalikes = sniffFormats(
    message,
    message.length,
    first && confusableFormats(first.form),
  ).resembles;
  if (lookalikes.length === 0 && found.length <= 1) {
    const parsed = first ?? (suite === 'ed25519' ? parseMinisign(input) : undefined);
    if (parsed !== undefined) return parsed;
  }
  const resembles = [...new Set([...found.map(({ form: format }) => format), ...lookalikes])];
  return describeRaw(rawMessage(message, messageHash), { resembles, undecided: [] });
}
