/**
 * Validates the rules that a request gives a key: message formats, limits and requesters (the hosts
 * that may request signatures). Key creation, import and `key rules` share these checks.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { counted } from '../../base/counted.ts';
import { LIMITS } from '../../base/limits.ts';
import { hasWrongChecksum } from '../../formats/ethereum/address.ts';
import { isSshSuite, isStandardSuite } from '../../formats/types.ts';
import type { RosterView } from '../../roster/types.ts';
import { isDerivationSuite, type SuiteName } from '../../threshold/suite-names.ts';
import { allow } from '../key-config.ts';
import { newRules } from '../policy/formats/new-rules.ts';
import { limitsPath } from '../policy/formats/path-limit.ts';
import { parseRules, ruleText } from '../policy/formats/rule-text.ts';
import { badRequest, membership } from '../runtime/plan.ts';
import { checkMember } from '../selection.ts';
import type { FormatRule, Party, SigningLimits } from '../types.ts';

const isEthereumRule = ({ form }: FormatRule): boolean => form.startsWith('eth-');

function checkEthereumRule({ form, limits }: FormatRule, suite: SuiteName): void {
  if (suite !== 'ecdsa-secp256k1') {
    throw badRequest(
      `${suite} keys do not support the ${form} format`,
      'create a key with --suite ecdsa-secp256k1',
    );
  }
  for (const [name, value] of limits) {
    if ((name === 'to' || name === 'contract') && hasWrongChecksum(value))
      throw badRequest(`address ${value} has an invalid checksum`, 'check the address for typos');
  }
}

/** Whether the verifiers of a rule's format accept the signatures of a suite. */
function supportsFormat(suite: SuiteName, format: string): boolean {
  if (format === 'raw') return true;
  if (format === 'btc-tx') return suite === 'secp256k1-tr';
  if (format === 'x509' || format === 'jws') return isStandardSuite(suite);
  return format.startsWith('ssh') ? isSshSuite(suite) : suite === 'ed25519';
}

/** @throws BAD_REQUEST if a rule names a format or a path that the suite cannot sign. */
export function checkRulesFitSuite(rules: readonly FormatRule[], suite: SuiteName): void {
  for (const rule of rules.filter(isEthereumRule)) checkEthereumRule(rule, suite);
  const other = rules.find((rule) => !isEthereumRule(rule) && !supportsFormat(suite, rule.form));
  if (other !== undefined) {
    throw badRequest(
      `${suite} keys do not support the ${other.form} format`,
      other.form === 'btc-tx'
        ? 'create a key with --suite secp256k1-tr'
        : 'create an ed25519 key, or allow only the raw format',
    );
  }
  if (rules.some(limitsPath) && !isDerivationSuite(suite))
    throw badRequest(`${suite} keys do not support derivation paths`, 'remove the limit path');
}

/**
 * Parses and validates a key's rules, and applies the defaults of new ones.
 * @param requested in the syntax of `key create --allow`.
 * @param current the rules that the key has now.
 * @throws BAD_REQUEST if the rules are too many; the errors of {@link checkRulesFitSuite} and
 * `newRules`.
 */
export function checkRules(
  requested: readonly string[],
  suite: SuiteName,
  current: readonly FormatRule[] = [],
): readonly FormatRule[] {
  checkRulesFitSuite(parseRules(requested), suite);
  const rules = newRules(requested, suite, { stored: current.map((rule) => ruleText(rule)) });
  if (allow.safeParse(rules).success) return rules;
  throw badRequest(
    `signing rules exceed the limit for one key (${counted(rules.length, 'rule')} specified)`,
    'a key can have at most 16 rules totaling 1 KiB; list fewer names or split the rules between two keys',
  );
}

/**
 * Validates size and rate limits.
 * @returns undefined if there are none.
 */
export function checkLimits(
  requested: SigningLimits | undefined,
  maxBytes: number = LIMITS.largeMessageBytes,
): SigningLimits | undefined {
  const { messageBytes, perMinute, namedTokens, policyProgram } = requested ?? {};
  const check = (what: string, n: number | undefined, max: number): void => {
    if (n === undefined || (Number.isInteger(n) && n >= 1 && n <= max)) return;
    throw badRequest(`${what}: ${n}`, `specify an integer from 1 to ${max}`);
  };
  check('invalid maximum message size', messageBytes, maxBytes);
  check('invalid number of requests per minute', perMinute, LIMITS.requestsPerMinute);
  const limits = {
    ...(messageBytes === undefined ? {} : { messageBytes }),
    ...(perMinute === undefined ? {} : { perMinute }),
    ...(namedTokens ? { namedTokens } : {}),
    ...(policyProgram ? { policyProgram } : {}),
  };
  return Object.keys(limits).length === 0 ? undefined : limits;
}

/** Returns the sorted requesters of a key. The default is the hosts that hold a share. */
export function requestersOf(
  requested: readonly string[] | undefined,
  parties: readonly Party[],
  roster: RosterView,
): readonly PeerId[] {
  const named = requested === undefined || requested.length === 0 ? undefined : requested;
  checkRequesters(named, roster);
  const all = new Set(named ?? parties.map(({ peerId }) => peerId));
  return ([...all] as PeerId[]).sort(compareText);
}

/**
 * Checks that the requesters are members and not too many. Call this early, so that an invalid
 * request fails before it waits for participants to become available.
 */
export function checkRequesters(
  requested: readonly string[] | undefined,
  roster: RosterView,
): void {
  for (const peer of requested ?? []) checkMember('requester', peer, membership(roster));
  if (new Set(requested).size > LIMITS.requesters) {
    throw badRequest(`a key cannot have more than ${LIMITS.requesters} requesters`);
  }
}
