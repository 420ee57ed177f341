/**
 * Streaming verification of a file against OpenPGP signatures and keys.
 * @module
 */
import { createHash } from 'node:crypto';
import { encodeOpenPgpTrailer, OPENPGP_TYPE } from '../openpgp.ts';
import { SUBPACKET } from '../openpgp-numbers.ts';
import { AmbiguousText, CanonicalText } from './canonical-text.ts';
import {
  algorithmName,
  createdAt,
  expiresAt,
  isSignedBy,
  namesIssuer,
  type ParsedSignature,
  timeText,
} from './openpgp-packets.ts';
import { fixedResult, OTHER_KEY } from './results.ts';
import type { FileCheck, OpenPgpKey, OpenPgpSignatureFile, Outcome } from './types.ts';

interface Finding {
  readonly outcome: Outcome;
  /** Reject the file even if another of its signatures is valid, as gpgv does. */
  readonly isFatal: boolean;
}

const fatal = (outcome: Outcome): Finding => ({ outcome, isFatal: true });
const nonFatal = (outcome: Outcome): Finding => ({ outcome, isFatal: false });

/** Bounds the work for a keyring in which many certificates claim the same subkey. */
const MAX_ISSUERS = 4;

/**
 * A file is valid if at least one signature is valid and none is bad. Signatures by unknown,
 * unsupported, expired or revoked keys are skipped.
 * @param now Unix time in seconds.
 */
export function checkOpenPgp(
  keys: readonly OpenPgpKey[],
  file: OpenPgpSignatureFile,
  now: number,
): FileCheck {
  const checks = file.signatures.map((signature) =>
    'unsupported' in signature
      ? fixedResult(nonFatal(signature))
      : checkOne(keys, signature, file, now),
  );
  return {
    update(chunk) {
      for (const check of checks) check.update(chunk);
    },
    finish() {
      const findings = checks.map((check) => check.finish());
      const outcomes = findings.map(({ outcome }) => outcome);
      return (
        findings.find(({ isFatal }) => isFatal)?.outcome ??
        outcomes.find(({ valid }) => valid) ??
        outcomes.find((outcome) => 'unsupported' in outcome) ??
        outcomes.find((outcome) => outcome !== OTHER_KEY) ??
        OTHER_KEY
      );
    },
  };
}

function checkOne(
  keys: readonly OpenPgpKey[],
  signature: ParsedSignature,
  { hashes }: OpenPgpSignatureFile,
  now: number,
): FileCheck<Finding> {
  if (namesIssuer(signature, new Uint8Array()) === undefined) {
    return fixedResult(
      nonFatal({ unsupported: 'the signature does not identify its signing key' }),
    );
  }
  const issuers = keys.filter(({ fingerprint }) => namesIssuer(signature, fingerprint));
  const [issuer] = issuers;
  if (issuer === undefined) return fixedResult(nonFatal(OTHER_KEY));
  const { publicKey, algorithm } = issuer;
  if (publicKey === undefined) {
    const unsupported = `the signing key has an unsupported type: ${algorithmName(algorithm)}`;
    return fixedResult(nonFatal({ unsupported }));
  }
  if (signature.hash === undefined)
    return fixedResult(fatal({ unsupported: `the signature ${signature.flaw}` }));
  const isInline = hashes !== undefined;
  const isText = signature.type === OPENPGP_TYPE.text;
  const text = isText || isInline ? new CanonicalText(isInline) : undefined;
  const ambiguous = text && new AmbiguousText(isInline);
  const hash = createHash(signature.hash);
  const copies = issuers.filter(
    (key) => key.publicKey && Buffer.compare(key.publicKey, publicKey) === 0,
  );
  return {
    update(chunk) {
      ambiguous?.push(chunk);
      hash.update(text?.push(chunk) ?? chunk);
    },
    finish() {
      if (ambiguous?.isFound) {
        const unsupported =
          'the signature is in text mode, but the file contains a bare CR, a NUL byte or a very long line';
        return fatal({ unsupported });
      }
      if (text !== undefined) hash.update(text.end());
      const digest = hash.update(encodeOpenPgpTrailer(signature.hashed)).digest();
      if (!isSignedBy(publicKey, signature, digest)) {
        return fatal({ valid: false, why: 'the file or the signature was modified' });
      }
      if (signature.flaw !== undefined)
        return fatal({ unsupported: `the signature ${signature.flaw}` });
      if (isInline && !hashes.includes(signature.hash ?? '')) {
        return fatal({ valid: false, why: `the Hash header does not list ${signature.hash}` });
      }
      const findings = copies
        .slice(0, MAX_ISSUERS)
        .map((key) => checkValidity(signature, key, now));
      return findings.reduce((best, next) => (next.outcome.valid ? next : best));
    },
  };
}

/** Checks the timestamps and key status of a signature that has verified cryptographically. */
function checkValidity(signature: ParsedSignature, key: OpenPgpKey, now: number): Finding {
  const invalid = (why: string): Finding => fatal({ valid: false, why });
  if (!signature.signed.has(SUBPACKET.created))
    return invalid('the signature has no creation time');
  const signedAt = createdAt(signature);
  if (expiresAt(signature) <= now) return invalid('the signature has expired');
  if (signedAt > now)
    return invalid(`the signature is dated ${timeText(signedAt)}, which is in the future`);
  if (signedAt < key.created) return invalid('the signature is older than the key');
  const { isRetired = false, ...status } = key.status(signedAt, now);
  if (status.valid) return nonFatal({ ...status, told: timeText(signedAt) });
  return isRetired || 'unsupported' in status ? nonFatal(status) : fatal(status);
}
