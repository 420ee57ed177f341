/**
 * Verification results that all signature file formats share.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { FileCheck, Unsupported, VerifyResult } from './types.ts';

export const OTHER_KEY: VerifyResult = {
  valid: false,
  why: 'the signature was created by a different key',
};

/** Returns a verifier that ignores the file and yields a fixed result. */
export const fixedResult = <Result>(result: Result): FileCheck<Result> => ({
  update: () => {},
  finish: () => result,
});

export const cannotVerify = ({ unsupported }: Unsupported): BzzzError =>
  new BzzzError('NOT_SUPPORTED', 'cannot determine whether the signature is valid', {
    why: unsupported,
    hint: 'verify the signature with the tool that created it',
  });
