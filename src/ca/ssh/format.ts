/**
 * The certificates and revocation lists of an SSH CA. A certificate is OpenSSH's binary blob
 * (PROTOCOL.certkeys). A list is one file: the text of list.ts, followed by its armored signature
 * (PROTOCOL.sshsig).
 * @module
 */
import { createHash, createPublicKey, type KeyObject, verify } from 'node:crypto';
import { equalBytes } from '../../base/bytes.ts';
import { encodeSshSig } from '../../base/ssh-signature.ts';
import { SshWriter } from '../../base/ssh-wire.ts';
import { quote } from '../../formats/display-text.ts';
import { ecdsaSpki } from '../../formats/ecdsa-public-key.ts';
import { readSshSignature, sshSignatureText } from '../../formats/files/ssh.ts';
import { fullName } from '../../formats/full-name.ts';
import { decode, KINDS, splitSshCertificate } from '../../formats/ssh-cert.ts';
import {
  readSshSignatureBlob,
  SSH_P256,
  sshKeyBlob,
  sshKeyType,
  sshSignatureBlob,
} from '../../formats/ssh-key.ts';
import type { CaFormat, Leaf, ListContent, ManagedKey } from '../types.ts';
import { isSshSerial, listText, readListText } from './list.ts';

const LIST_NAMESPACE = 'revoked@bzzz';
/** An armored signature has fewer characters than this. */
const SIGNATURE_LENGTH = 1_024;
/** The latest time of a `Date`. OpenSSH encodes "forever" as 2^64 - 1 seconds. */
const LATEST_MS = 8.64e15;

const toMs = (seconds: bigint): number => Math.min(Number(seconds) * 1_000, LATEST_MS);

function readLeaf(message: Uint8Array): Leaf | undefined {
  const certificate = decode(message);
  const kind = certificate && KINDS[certificate.kind - 1];
  if (certificate === undefined || kind === undefined) return undefined;
  return {
    serial: String(certificate.serial),
    subject: fullName(certificate.id),
    names: certificate.principals.map(fullName),
    role: kind === 'user' ? 'client' : 'server',
    from: toMs(certificate.validAfter),
    until: toMs(certificate.validBefore),
  };
}

const listMessage = (list: ListContent): Uint8Array =>
  encodeSshSig({
    namespace: LIST_NAMESPACE,
    hash: 'sha512',
    digest: createHash('sha512').update(listText(list)).digest(),
  });

function publicKeyOf(groupKey: Uint8Array): KeyObject {
  if (sshKeyType(groupKey) === SSH_P256) {
    const key = Buffer.from(ecdsaSpki('ecdsa-p256', groupKey));
    return createPublicKey({ key, format: 'der', type: 'spki' });
  }
  const x = Buffer.from(groupKey).toString('base64url');
  return createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
}

/** For an Ed25519 or P-256 key. Signatures have 64 bytes, which are r and s for P-256. */
export function sshFormat({ groupKey }: Pick<ManagedKey, 'groupKey'>): CaFormat {
  const [type, authority] = [sshKeyType(groupKey), sshKeyBlob(groupKey)];
  const key = { key: publicKeyOf(groupKey), dsaEncoding: 'ieee-p1363' } as const;
  const isSigned = (message: Uint8Array, signature: Uint8Array | undefined): boolean =>
    signature !== undefined && verify(type === SSH_P256 ? 'sha256' : null, message, key, signature);
  const encodeList = (list: ListContent, signature: Uint8Array): Uint8Array =>
    new TextEncoder().encode(
      listText(list) + sshSignatureText(groupKey, LIST_NAMESPACE, signature),
    );
  return {
    isSerial: isSshSerial,
    readLeaf,
    leafProblem(message, user) {
      const certificate = decode(message);
      if (certificate === undefined) return 'it is not an SSH certificate';
      if (!equalBytes(certificate.authority, authority)) return 'it names another key as its CA';
      if (certificate.serial === 0n)
        return 'OpenSSH cannot revoke the serial number 0; set a unique one with `ssh-keygen -z`';
      if (user === undefined || certificate.id === user) return undefined;
      const id = quote(fullName(certificate.id), 40);
      return `its identity ${id} is not the requesting user's name; use \`ssh-keygen -I ${user}\``;
    },
    encodeCertificate: (message, signature) =>
      new SshWriter().raw(message).string(sshSignatureBlob(type, signature)).bytes(),
    verifyCertificate(certificate) {
      const parts = splitSshCertificate(certificate);
      const named = parts && decode(parts.message)?.authority;
      if (!parts || !named || !equalBytes(named, authority)) return undefined;
      const signature = readSshSignatureBlob(type, parts.signature);
      return isSigned(parts.message, signature) ? parts.message : undefined;
    },
    listMessage,
    encodeList,
    verifyList(encoded) {
      const text = new TextDecoder().decode(encoded);
      const signed = readSshSignature(text.slice(-SIGNATURE_LENGTH));
      if (signed === undefined || 'unsupported' in signed) return undefined;
      const list = readListText(text);
      // Hosts serve the bytes that they stored, so accept no variant that a server would reject.
      if (!list || !equalBytes(encodeList(list, signed.signature), encoded)) return undefined;
      const message = listMessage(list);
      return isSigned(message, signed.signature) ? { ...list, message } : undefined;
    },
  };
}
