/**
 * Replaces `base/errors.ts` in the browser bundle. It omits the error catalogue (the default
 * explanation and hint for each error code), which would make the bundle 50% larger. Daemons
 * include those texts in their responses anyway.
 * @module
 */
import type { ErrorDetails } from '../../base/error-details.ts';
import type * as full from '../../base/errors.ts';

type Options = ConstructorParameters<typeof full.BzzzError>[2];

/** Like the full `BzzzError`, but without the fields and defaults that come from the catalogue. */
export class BzzzError extends Error {
  override readonly name = 'BzzzError';
  readonly code: full.ErrorCode;
  readonly why: string | undefined;
  readonly hint: string;
  readonly details: ErrorDetails;

  constructor(code: full.ErrorCode, message: string, options: Options = {}) {
    super(message, { cause: options.cause });
    this.code = code;
    this.why = options.why;
    this.hint = options.hint ?? '';
    this.details = options.details ?? {};
  }

  withDetails(details: ErrorDetails): BzzzError {
    const { code, message, why = '', hint, cause } = this;
    return new BzzzError(code, message, {
      why,
      hint,
      cause,
      details: { ...this.details, ...details },
    });
  }

  toShape(): full.ErrorShape {
    const { code, message, why = '', hint, details } = this;
    return { code, message, why, try: hint, details };
  }

  static fromShape(shape: Omit<full.ErrorShape, 'code'> & { readonly code: string }): BzzzError {
    const { code, message, why = '', try: hint = '', details = {} } = shape;
    return new BzzzError(code as full.ErrorCode, message, { why, hint, details });
  }
}

export const toBzzzError = (thrown: unknown): BzzzError =>
  thrown instanceof BzzzError
    ? thrown
    : new BzzzError('INTERNAL', String(thrown), { cause: thrown });
