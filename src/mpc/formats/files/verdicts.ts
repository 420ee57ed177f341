/**
 * Results that the checks of all signature formats share.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { FileCheck, Unsupported, Verdict } from './types.ts';

export const OTHER_KEY: Verdict = { valid: false, why: 'another key made the signature' };

/** A check whose result does not depend on the file. */
export const settled = <Result>(result: Result): FileCheck<Result> => ({
  update: () => {},
  finish: () => result,
});

export const cannotJudge = ({ unsupported }: Unsupported): BzzzError =>
  new BzzzError('NOT_SUPPORTED', 'bzzz cannot tell whether this signature is valid', {
    why: unsupported,
    hint: 'verify it with the tool that made it',
  });
