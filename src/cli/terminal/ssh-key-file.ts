/**
 * Reads SSH public keys in the forms in which people send them: lines of a `.pub` or
 * `authorized_keys` file, RFC 4716 exports, and fingerprints. Errors never quote the input, which
 * may be a private key.
 * @module
 */
import { isSupportedSshKey, SUPPORTED_SSH_KEYS } from '../../access/ssh-signature.ts';
import { BzzzError } from '../../base/errors.ts';
import { trimmedLines } from '../../base/file-text.ts';
import { keyFingerprint } from '../../base/ssh-signature.ts';
import { SshReader } from '../../base/ssh-wire.ts';

const PRIVATE_KEY = /PRIVATE KEY ?-{4}|PuTTY-User-Key-File|AGE-SECRET-KEY-|bzzz-login\d/;
/** `authorized_keys` has options before the type. */
const KEY_LINE = /(?:ssh|ecdsa|sk)-[\w@.-]{1,64}\s+(AAAA[A-Za-z0-9+/]*)/g;
/** Alone, or in a line from `ssh-keygen -l`. */
const FINGERPRINT = /^(?:\d+\s+)?(SHA256:[A-Za-z0-9+/]{43})=?(?:\s|$)/;
/** The options that limit who can use a key, as opposed to what an SSH session may do. */
const LOGIN_RESTRICTION = /\b(?:(?:from|expiry-time)(?==)|verify-required)/i;
const BEGIN = '---- BEGIN SSH2 PUBLIC KEY ----';
const END = '---- END SSH2 PUBLIC KEY ----';

const ASK = 'ask for the public key file, such as ~/.ssh/id_ed25519.pub';
const CREATE = 'create a new key with `ssh-keygen -t ed25519`';

const invalid = (message: string, why: string, hint = ASK): BzzzError =>
  new BzzzError('BAD_REQUEST', message, { why, hint });

/** Whether an argument is a key or a fingerprint, as opposed to a file name. */
export const isPastedKey = (text: string): boolean =>
  text.search(KEY_LINE) >= 0 || PRIVATE_KEY.test(text) || /(?:^|\s)(?:SHA256|MD5):|\n/.test(text);

/** Like {@link readSshKeys}, but returns only fingerprints, without duplicates. */
export const sshFingerprints = (text: string, source: string): readonly string[] => [
  ...new Set(
    readSshKeys(text, source).map((key) => (typeof key === 'string' ? key : keyFingerprint(key))),
  ),
];

/**
 * Returns all keys in a text in the SSH wire format, and all fingerprints as strings.
 * @param source names the text in errors.
 * @throws BAD_REQUEST if there is no key, or if any line is unusable.
 */
export function readSshKeys(text: string, source: string): readonly (Uint8Array | string)[] {
  if (PRIVATE_KEY.test(text)) {
    throw invalid(
      `${source} contains a private key`,
      'bzzz needs only the public key, and a private key should stay with its owner',
      'specify the .pub file; `ssh-keygen -y -f FILE` prints the public key of a private key',
    );
  }
  const lines = trimmedLines(text);
  const found: (Uint8Array | string)[] = [];
  for (let i = 0; i < lines.length; i++) {
    const line = lines[i] ?? '';
    if (line === '' || line.startsWith('#')) continue;
    const where = lines.length > 1 ? `line ${i + 1} of ${source}` : source;
    if (line !== BEGIN) {
      found.push(readLine(line, where));
      continue;
    }
    const end = lines.indexOf(END, i);
    if (end < 0) throw invalid(`the key in ${where} is incomplete`, `it must end with "${END}"`);
    // A header has a colon, and a backslash continues it (RFC 4716, section 3.3).
    const body = lines
      .slice(i + 1, end)
      .join('\n')
      .replaceAll('\\\n', '')
      .split('\n');
    found.push(decodeKey(body.filter((one) => !one.includes(':')).join(''), where));
    i = end;
  }
  if (found.length > 0) return found;
  throw invalid(`${source} contains no SSH public key`, 'it is empty, or has only comments');
}

function readLine(line: string, where: string): Uint8Array | string {
  const [, fingerprint] = FINGERPRINT.exec(line) ?? [];
  if (fingerprint !== undefined) return fingerprint;
  const keys = [...line.matchAll(KEY_LINE)];
  if (/cert-authority|@revoked/.test(line.slice(0, keys[0]?.index ?? 0)))
    throw invalid(
      `${where} is not a user's key`,
      'it is marked as a certificate authority or as revoked',
    );
  const [option] = LOGIN_RESTRICTION.exec(line.slice(0, keys[0]?.index ?? 0)) ?? [];
  if (option !== undefined)
    throw invalid(
      `${where} has the option ${option}, which would have no effect`,
      'only sshd reads the options of an authorized_keys file',
      'remove the options before the key type',
    );
  if (keys.length > 1)
    throw invalid(
      `${where} has more than one key`,
      'ssh would read the second as a comment',
      'put each key on its own line',
    );
  if (keys[0] !== undefined) return decodeKey(keys[0][1] ?? '', where);
  if (/SHA256:|MD5:/.test(line)) {
    throw invalid(
      `${where} is not a valid fingerprint`,
      'a fingerprint is SHA256: and 43 base64 characters',
      'run `ssh-keygen -l -E sha256 -f FILE` to print it',
    );
  }
  throw invalid(
    `${where} is not an SSH public key`,
    'a key is one line, such as "ssh-ed25519 AAAAC3Nz... comment"',
    line.includes('BEGIN PUBLIC KEY') ? 'convert it with `ssh-keygen -i -m PKCS8 -f FILE`' : ASK,
  );
}

const SUPPORTED_TYPE = /^(?:sk-)?(?:ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp\d+)(?:@openssh\.com)?$/;

function decodeKey(base64: string, where: string): Uint8Array {
  const blob = new Uint8Array(Buffer.from(base64, 'base64'));
  if (isSupportedSshKey(blob)) return blob;
  const type = new SshReader(blob).text();
  if (type.includes('-cert-')) {
    throw invalid(
      `${where} is an SSH certificate`,
      'this command needs a plain public key',
      'specify the certified key, which is usually in the file without "-cert" in its name',
    );
  }
  const supported = `the supported types are ${SUPPORTED_SSH_KEYS}`;
  if (type === 'ssh-dss')
    throw invalid(`${where} is a DSA key, which is insecure`, supported, CREATE);
  if (/^[a-z][\w@.-]{4,63}$/.test(type) && !SUPPORTED_TYPE.test(type))
    throw invalid(`${where} is a key of the unsupported type ${type}`, supported, CREATE);
  throw invalid(
    `the key in ${where} is damaged or not supported`,
    supported,
    `check that the key is complete, or ${CREATE}`,
  );
}
