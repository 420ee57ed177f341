/**
 * The parts of a key configuration that some suites do not support. The proposer checks them for
 * the sake of a clear error, and every holder checks them again.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { Role } from '../../roster/types.ts';
import { isDecryptionSuite, type SuiteName } from '../../threshold/suite-names.ts';
import type { SigningLimits } from '../types.ts';

/**
 * The default rate limit of a decryption key. Without a limit, one compromised requester could open
 * any number of ciphertexts before an operator notices.
 */
const DECRYPTIONS_PER_MINUTE = 600;

/** Fills in the suite's default limits. Removing such a limit restores its default. */
export const withDefaultLimits = (
  suite: SuiteName,
  limits: SigningLimits | undefined,
): SigningLimits | undefined =>
  isDecryptionSuite(suite) ? { perMinute: DECRYPTIONS_PER_MINUTE, ...limits } : limits;

/** A requested or proposed configuration. */
interface Options {
  readonly parties?: readonly { readonly role: Role }[];
  readonly ephemeral?: boolean | undefined;
  readonly allow?: readonly unknown[] | null | undefined;
  readonly limits?: { readonly messageBytes?: number | null | undefined } | undefined;
}

/** @throws NOT_SUPPORTED, naming the option. */
export function checkSuiteOptions(suite: SuiteName, options: Options): void {
  const refuse = (what: string, why: string, hint: string): never => {
    throw new BzzzError('NOT_SUPPORTED', `${suite} keys cannot have ${what}`, { why, hint });
  };
  const hasRole = (role: Role): boolean =>
    options.parties?.some((one) => one.role === role) === true;
  if (!isDecryptionSuite(suite)) return;
  if (hasRole('delegate')) {
    refuse(
      'delegate holders',
      'a delegate exports its share, and an exported share can be supplied only for signing',
      'use persistent holders',
    );
  }
  if (options.ephemeral === true || hasRole('temporary')) {
    refuse(
      'ephemeral shares or temporary holders',
      'if a restart destroyed the key, all data encrypted to it would be lost',
      'use only persistent holders, and omit --ephemeral',
    );
  }
  if (options.allow || options.limits?.messageBytes) {
    refuse(
      'signing rules or a message size limit',
      'the key decrypts, and its holders never see the data',
      'omit --allow and --max-message; restrict the key with --requester, --policy or --max-rate',
    );
  }
}

/** Returns requested limits as a key has them, which omits a flag that is off. */
export const withoutFalse = (limits: SigningLimits = {}): SigningLimits =>
  Object.fromEntries(Object.entries(limits).filter(([, value]) => value !== false));
