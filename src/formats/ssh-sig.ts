/**
 * Strictly parses the message that is signed for an SSH signature of a file, git commit
 * or git tag (OpenSSH, PROTOCOL.sshsig). The message contains the hash of the content, and a
 * namespace that states the signature's purpose.
 * @module
 */

import { createHash } from 'node:crypto';
import { equalBytes, toHex } from '../base/bytes.ts';
import { counted } from '../base/counted.ts';
import { encodeSshSig, SSHSIG_MAGIC, type SshSignature } from '../base/ssh-signature.ts';
import { SshReader } from '../base/ssh-wire.ts';
import { formatName, sanitizeName, truncate } from './display-text.ts';
import { firstLine } from './first-line.ts';
import { parseGitObject } from './git.ts';
import type { MessageInput, ParsedMessage } from './types.ts';

const HASHES = [
  { hash: 'sha256', size: 32 },
  { hash: 'sha512', size: 64 },
] as const;

/** Returns undefined unless re-encoding the result yields the same bytes. */
export function decode(message: Uint8Array): SshSignature | undefined {
  const reader = new SshReader(message);
  reader.raw(SSHSIG_MAGIC.length);
  const namespace = reader.text();
  reader.string();
  const algorithm = reader.text();
  const digest = reader.string();
  const hash = HASHES.find((one) => one.hash === algorithm && one.size === digest.length)?.hash;
  if (!reader.complete || namespace === '' || hash === undefined) return undefined;
  const signature = { namespace, hash, digest };
  return equalBytes(encodeSshSig(signature), message) ? signature : undefined;
}

/**
 * Summarizes the signed content.
 * @param preimage that content, already checked against the digest in the message.
 */
function subjectOf(
  namespace: string,
  preimage: Uint8Array,
): Pick<ParsedMessage, 'text' | 'fields'> {
  const object = namespace === 'git' ? parseGitObject(preimage) : undefined;
  if (object === undefined) {
    const line = firstLine(preimage, 100) ?? counted(preimage.length, 'byte');
    return { text: `SSH signature for ${formatName(namespace, 40)}: ${line}`, fields: {} };
  }
  const { kind, author, subject, tag } = object;
  const label = tag === undefined ? 'git commit' : `git tag ${formatName(tag, 40)}`;
  const by = author === '' ? '' : ` by ${truncate(author, 50)}`;
  return {
    text: `${label}${by}: ${truncate(subject, 80)}`,
    fields: { git: kind, author, subject, ...(tag === undefined ? {} : { tag }) },
  };
}

export function parseSshSig({ message, preimage }: MessageInput): ParsedMessage | undefined {
  const signature = decode(message);
  if (signature === undefined) return undefined;
  const { hash, digest } = signature;
  const namespace = sanitizeName(signature.namespace);
  const fields = { namespace, hash, digest: toHex(digest) };
  const bare = `SSH signature for ${formatName(namespace, 40)}, ${hash} ${fields.digest}`;
  if (preimage === undefined) return { form: 'ssh-sig', text: bare, fields };
  if (!equalBytes(createHash(hash).update(preimage).digest(), digest)) {
    const text = `${bare}; the attached content does not match this hash`;
    return { form: 'ssh-sig', text, fields: { ...fields, shown: false } };
  }
  const subject = subjectOf(namespace, preimage);
  return {
    form: 'ssh-sig',
    text: subject.text,
    fields: { ...fields, shown: true, ...subject.fields },
  };
}
