/**
 * Streaming verification of a file against a signature file and a set of public keys. Supports raw
 * Ed25519, SSH, minisign, signify and OpenPGP signatures.
 * @module
 */
import { createHash, verify } from 'node:crypto';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { encodeSshSig } from '../../base/ssh-signature.ts';
import { ecdsaSpki } from '../ecdsa-public-key.ts';
import { SSH_ED25519, sshKeyType } from '../ssh-key.ts';
import { signerStatus } from './allowed-signers.ts';
import { encodeMinisignComment } from './minisign.ts';
import { checkOpenPgp } from './openpgp-check.ts';
import { plainCheck, verifyEd25519 } from './plain-check.ts';
import { cannotVerify, fixedResult, OTHER_KEY } from './results.ts';
import type {
  Expected,
  FileCheck,
  KeyFile,
  MinisignSignature,
  Outcome,
  PlainKey,
  PlainSignature,
  SignatureFile,
  SshSignature,
  VerifyResult,
} from './types.ts';

const CHANGED = 'the file or the signature was modified, or the signature is for a different file';

/** Bounds the work: the file is hashed once for each key that could have made the signature. */
const MAX_CANDIDATES = 64;

/**
 * Starts a verification. The returned verifier's `finish` throws NOT_SUPPORTED if bzzz cannot
 * decide whether the signature is valid.
 * @throws BAD_USAGE if no key matches the signature's format.
 */
export function checkFile(
  keys: KeyFile,
  signature: SignatureFile,
  expected: Expected,
): FileCheck<VerifyResult> {
  const check = checkOf(keys, signature, expected);
  return {
    update: (chunk) => check.update(chunk),
    finish() {
      const outcome = check.finish();
      if ('unsupported' in outcome) throw cannotVerify(outcome);
      if (!outcome.valid && 'hasMore' in signature && signature.hasMore) {
        const unsupported = `the file contains several signatures, and bzzz checks only the first: ${outcome.why}`;
        throw cannotVerify({ unsupported });
      }
      return outcome;
    },
  };
}

function checkOf(keys: KeyFile, signature: SignatureFile, expected: Expected): FileCheck {
  const isOpenPgp = signature.form === 'openpgp';
  // Keys from allowed_signers have restrictions that can be enforced only for SSH signatures.
  const plain = keys.plain.filter(({ signer }) => signature.form === 'ssh' || !signer);
  if ((isOpenPgp ? keys.openPgp : plain).length === 0) {
    const keyFormat = keys.openPgp.length > 0 ? 'an OpenPGP key' : 'an SSH allowed signers file';
    throw new BzzzError('BAD_USAGE', 'the key and the signature have incompatible formats', {
      why: isOpenPgp
        ? 'the signature is in OpenPGP format, but the key is not'
        : `the key file is ${keyFormat}`,
      hint: 'export the key in the matching format with `bzzz key export NAME --format F --out FILE`',
    });
  }
  if (isOpenPgp) return checkOpenPgp(keys.openPgp, signature, Math.floor(expected.now / 1_000));
  if (signature.form === 'ssh') return checkSsh(plain, signature, expected);
  const ed25519 = plain.filter(({ publicKey }) => sshKeyType(publicKey) === SSH_ED25519);
  if (ed25519.length === 0) {
    return fixedResult({ unsupported: 'a P-256 key in SSH format can verify only SSH signatures' });
  }
  const candidates = ed25519.filter(
    ({ keyId }) => signature.form === 'raw' || !keyId || equalBytes(keyId, signature.keyId),
  );
  if (candidates.length > MAX_CANDIDATES) {
    return fixedResult({
      unsupported: `the key file contains more than ${MAX_CANDIDATES} candidate keys`,
    });
  }
  const checks = candidates.map((key) => checkPlain(key, signature));
  return {
    update(chunk) {
      for (const check of checks) check.update(chunk);
    },
    finish: () => best(checks.map((check) => check.finish())),
  };
}

/** The signature is valid if any one key accepts it. */
const best = (outcomes: readonly Outcome[]): Outcome =>
  outcomes.find(({ valid }) => valid) ?? outcomes[0] ?? OTHER_KEY;

function checkSsh(
  keys: readonly PlainKey[],
  { publicKey, namespace, hash: algorithm, signature }: SshSignature,
  expected: Expected,
): FileCheck {
  const lines = keys.filter((key) => equalBytes(key.publicKey, publicKey));
  if (lines.length > 0 && namespace !== expected.namespace) {
    const [actual, wanted] = [namespace, expected.namespace].map((name) => JSON.stringify(name));
    return fixedResult({
      valid: false,
      why: `the signature is for namespace ${actual}, not ${wanted}`,
    });
  }
  const allowed = best(lines.map((key) => signerStatus(key, expected)));
  if (!allowed.valid) return fixedResult(allowed);
  const hash = createHash(algorithm);
  return {
    update: (chunk) => hash.update(chunk),
    finish() {
      const signed = encodeSshSig({ namespace, hash: algorithm, digest: hash.digest() });
      return verifySsh(publicKey, signed, signature) ? allowed : { valid: false, why: CHANGED };
    },
  };
}

/** Like ssh-keygen, accepts ECDSA signatures with a high s. */
function verifySsh(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean {
  if (sshKeyType(publicKey) === SSH_ED25519) return verifyEd25519(publicKey, message, signature);
  const key = Buffer.from(ecdsaSpki('ecdsa-p256', publicKey));
  const options = { key, format: 'der', type: 'spki', dsaEncoding: 'ieee-p1363' } as const;
  return verify('sha256', message, options, signature);
}

function checkPlain(key: PlainKey, signature: Exclude<PlainSignature, SshSignature>): FileCheck {
  const check = plainCheck(key.publicKey, signature.signature);
  const isHashed = signature.form === 'minisign' && signature.isHashed;
  const hash = isHashed ? createHash('blake2b512') : undefined;
  return {
    update: (chunk) => (hash ?? check).update(chunk),
    finish() {
      if (hash !== undefined) check.update(hash.digest());
      if (!check.isValid()) {
        const mayBeOtherSuite = key.isBare && signature.form === 'raw';
        return {
          valid: false,
          why: mayBeOtherSuite ? `${CHANGED}, or the key is not an Ed25519 key` : CHANGED,
        };
      }
      return signature.form === 'minisign' ? checkComment(key, signature) : { valid: true };
    },
  };
}

function checkComment(
  { publicKey }: PlainKey,
  { signature, comment, commentSignature }: MinisignSignature,
): VerifyResult {
  return verifyEd25519(publicKey, encodeMinisignComment(signature, comment), commentSignature)
    ? { valid: true, told: new TextDecoder().decode(comment) }
    : { valid: false, why: 'the trusted comment was modified' };
}
