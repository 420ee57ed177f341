/**
 * Verification results that all signature file formats share.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { FileCheck, Unsupported, VerifyResult } from './types.ts';

export const OTHER_KEY: VerifyResult = { valid: false, why: 'another key made the signature' };

/** Returns a verifier that ignores the file and yields a fixed result. */
export const fixedResult = <Result>(result: Result): FileCheck<Result> => ({
  update: () => {},
  finish: () => result,
});

export const cannotVerify = ({ unsupported }: Unsupported): BzzzError =>
  new BzzzError('NOT_SUPPORTED', 'bzzz cannot tell whether this signature is valid', {
    why: unsupported,
    hint: 'verify it with the tool that made it',
  });
