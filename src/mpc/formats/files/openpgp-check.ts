/**
 * Streaming verification of a file against OpenPGP signatures and keys.
 * @module
 */
import { createHash } from 'node:crypto';
import { encodeOpenPgpEnd, OPENPGP_TYPE } from '../openpgp.ts';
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
import type { FileCheck, OpenPgpKey, OpenPgpSignatureFile, Outcome } from './types.ts';
import { OTHER_KEY, settled } from './verdicts.ts';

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
      ? settled(nonFatal(signature))
      : checkOne(keys, signature, file, now),
  );
  return {
    update(piece) {
      for (const check of checks) check.update(piece);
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
    return settled(nonFatal({ unsupported: 'it does not name the key that made it' }));
  }
  const issuers = keys.filter(({ fingerprint }) => namesIssuer(signature, fingerprint));
  const [issuer] = issuers;
  if (issuer === undefined) return settled(nonFatal(OTHER_KEY));
  const { publicKey, algorithm } = issuer;
  if (publicKey === undefined) {
    const unsupported = `it was made by a key of the type ${algorithmName(algorithm)}`;
    return settled(nonFatal({ unsupported }));
  }
  if (signature.hash === undefined) return settled(fatal({ unsupported: `it ${signature.flaw}` }));
  const isInline = hashes !== undefined;
  const isText = signature.type === OPENPGP_TYPE.text;
  const text = isText || isInline ? new CanonicalText(isInline) : undefined;
  const ambiguous = text && new AmbiguousText(isInline);
  const hash = createHash(signature.hash);
  const copies = issuers.filter(
    (key) => key.publicKey && Buffer.compare(key.publicKey, publicKey) === 0,
  );
  return {
    update(piece) {
      ambiguous?.push(piece);
      hash.update(text?.push(piece) ?? piece);
    },
    finish() {
      if (ambiguous?.isFound) {
        const unsupported =
          'it is a text signature, and the file has a lone CR, a NUL or a very long line';
        return fatal({ unsupported });
      }
      if (text !== undefined) hash.update(text.end());
      const digest = hash.update(encodeOpenPgpEnd(signature.hashed)).digest();
      if (!isSignedBy(publicKey, signature, digest)) {
        return fatal({ valid: false, why: 'the file or the signature was changed' });
      }
      if (signature.flaw !== undefined) return fatal({ unsupported: `it ${signature.flaw}` });
      if (isInline && !hashes.includes(signature.hash ?? '')) {
        return fatal({ valid: false, why: `its Hash header does not name ${signature.hash}` });
      }
      const findings = copies.slice(0, MAX_ISSUERS).map((key) => judge(signature, key, now));
      return findings.reduce((best, next) => (next.outcome.valid ? next : best));
    },
  };
}

/** Checks the timestamps and key status of a signature that has verified cryptographically. */
function judge(signature: ParsedSignature, key: OpenPgpKey, now: number): Finding {
  const invalid = (why: string): Finding => fatal({ valid: false, why });
  if (!signature.signed.has(SUBPACKET.created)) return invalid('it does not say when it was made');
  const made = createdAt(signature);
  if (expiresAt(signature) <= now) return invalid('the signature has expired');
  if (made > now) return invalid(`it is dated ${timeText(made)}, later than this host's clock`);
  if (made < key.created) return invalid('the signature is older than the key');
  const { isRetired = false, ...status } = key.status(made, now);
  if (status.valid) return nonFatal({ ...status, told: timeText(made) });
  return isRetired || 'unsupported' in status ? nonFatal(status) : fatal(status);
}
