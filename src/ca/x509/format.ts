/**
 * The X.509 implementation of {@link CaFormat}.
 * @module
 */
import { readCertificate } from '../../formats/x509-cert.ts';
import { encodeSigned } from '../../formats/x509-key.ts';
import type { CaFormat } from '../types.ts';
import { crlMessage, isX509Serial, readCrl } from './crl.ts';
import { isSameName } from './names.ts';
import { hasCanonicalWrapper, loadPublicKey, readSigned, signatureProblem } from './pem.ts';
import {
  isRootSerial,
  leafProblem,
  listenerProblem,
  ownMessage,
  readLeaf,
  verifiedPath,
} from './profile.ts';
import { caPublicKey, signerOf, type X509Key } from './templates.ts';

function subjectKey(certificate: Uint8Array): Uint8Array | undefined {
  const info = readCertificate(readSigned(certificate)?.body ?? certificate)?.publicKey;
  try {
    // A JWK is the same whether or not the certificate compresses the point.
    return (
      info &&
      Buffer.from(
        JSON.stringify(loadPublicKey(info).export({ format: 'jwk' }), ['crv', 'e', 'n', 'x', 'y']),
      )
    );
  } catch {
    // This type of key has no JWK.
    return info;
  }
}

/** @throws NOT_SUPPORTED unless the key's suite is Ed25519 or P-256. */
export function x509Format(key: X509Key): Required<CaFormat> {
  const signer = signerOf(key);
  const publicKey = loadPublicKey(caPublicKey(key));
  const verifiedBody = (encoded: Uint8Array): Uint8Array | undefined => {
    const signed = readSigned(encoded);
    if (signed === undefined || signatureProblem(signed, publicKey)) return undefined;
    return hasCanonicalWrapper(signed) ? signed.body : undefined;
  };
  return {
    isSerial: isX509Serial,
    readLeaf,
    leafProblem: (message) => leafProblem(key, message),
    encodeCertificate: (message, signature) => encodeSigned(signer, message, signature),
    verifyCertificate(certificate) {
      const message = verifiedBody(certificate);
      const issuer = message && readCertificate(message)?.issuer;
      // The CA's lists have no effect on what the key once signed under another name.
      return issuer && isSameName(issuer, key.ca.subject) ? message : undefined;
    },
    listMessage: (list) => crlMessage(key, list),
    encodeList: (list, signature) => encodeSigned(signer, crlMessage(key, list), signature),
    verifyList(list) {
      const message = verifiedBody(list);
      return message && readCrl(key, message);
    },
    x509: {
      isRootSerial,
      subjectKey,
      ownMessage: (message, stored, wallMs) => ownMessage(key, message, stored, wallMs),
      listenerProblem: (message, wallMs) => listenerProblem(key, message, wallMs),
      verifyChain: (certificates, wallMs) => ({
        certificates,
        until: Math.min(...verifiedPath(key, certificates, wallMs).map(({ until }) => until)),
      }),
    },
  };
}
