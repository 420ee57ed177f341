/**
 * Reads the message of a signing request, so that an operator sees what it is and a key's rules can
 * be applied.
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
 * Each accepts a message only if encoding what it read gives the same bytes. All are always asked,
 * whatever the key allows, because bytes that have two meanings must not pass as one of them.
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

/** For events and logs, which keep thousands: the fields can have lists of thousands of names. */
export const inShort = ({ form, text }: Reading): Pick<Reading, 'form' | 'text'> => ({
  form,
  text,
});

/**
 * The formats that a message of a given format could also pass for. The SSH formats exclude each
 * other by their fixed framing: SSHSIG is no length, and the byte after the first string is 50 in a
 * login but begins the length of the nonce in a certificate.
 */
const otherForms = (form: Form): readonly Form[] =>
  FORMS.filter((other) => other !== form && !(form.startsWith('ssh-') && other.startsWith('ssh-')));

/**
 * Never throws. A message is `raw` if no reader accepts it, and also if it is ambiguous: a valid
 * SSH login, for example, can carry a token in its session id.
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
