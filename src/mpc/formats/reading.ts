/**
 * Detects the format of a message to be signed, and parses it. The result is shown to operators and
 * checked against the key's rules.
 * @module
 */
import { readJws } from './jws.ts';
import { readMinisign } from './minisign.ts';
import { readOpenPgp } from './openpgp.ts';
import { describeRaw, rawMessage } from './raw.ts';
import { resemblance } from './resemblance.ts';
import { readSshCertificate } from './ssh-cert.ts';
import { readSshLogin } from './ssh-login.ts';
import { readSshSig } from './ssh-sig.ts';
import { FORMS, type Form, type Question, type Reading } from './types.ts';
import { readCertificate } from './x509-cert.ts';
import { readRevocationList } from './x509-crl.ts';

type Reader = (question: Question) => Reading | undefined;

/**
 * A strict parser accepts a message only if re-encoding the result yields the same bytes. All of
 * them always run, whichever formats the key allows, so that a message that is valid in two formats
 * is not signed as one of them.
 */
export const STRICT_READERS: readonly Reader[] = [
  readSshLogin,
  readSshCertificate,
  readSshSig,
  readCertificate,
  readRevocationList,
  readJws,
  readOpenPgp,
];

/** Drops the fields, which can list thousands of names. Used for events and logs. */
export const inShort = ({ form, text }: Reading): Pick<Reading, 'form' | 'text'> => ({
  form,
  text,
});

/**
 * Returns the formats that a message of this format could also be mistaken for. The SSH formats
 * exclude each other by their fixed framing: `SSHSIG` is not a plausible length, and the byte after
 * the first string is 50 in a login but starts the nonce's length in a certificate.
 */
const otherForms = (form: Form): readonly Form[] =>
  FORMS.filter((other) => other !== form && !(form.startsWith('ssh-') && other.startsWith('ssh-')));

/**
 * Parses a message. Never throws. The format is `raw` if no parser accepts the message or if it is
 * ambiguous. For example, a valid SSH login can carry a token in its session id.
 */
export function readMessage(
  question: Question,
  strict: readonly Reader[] = STRICT_READERS,
): Reading {
  const { message, messageHash } = question;
  const found = strict.flatMap((read) => read(question) ?? []);
  const [first] = found;
  const alike = resemblance(message, message.length, first && otherForms(first.form)).resembles;
  if (alike.length === 0 && found.length <= 1) {
    const reading = first ?? readMinisign(question);
    if (reading !== undefined) return reading;
  }
  const resembles = [...new Set([...found.map(({ form }) => form), ...alike])];
  return describeRaw(rawMessage(message, messageHash), { resembles, undecided: [] });
}
