/**
 * Checks a parsed message against a key's rules. Each rule, such as `ssh-cert:principal=deploy`,
 * allows one message format within optional limits. A message is allowed if any rule accepts it and
 * it is not one of the dangerous cases that no rule can allow.
 * @module
 */

import type { ParsedMessage } from '../../../formats/types.ts';
import { DEFAULT_SUITE } from '../../../threshold/suite-names.ts';
import type { FormatRule, KeyInfo } from '../../types.ts';
import { covers, hasApprovers, type SigningAt, textsOf, valuesOf } from './limit.ts';
import { COMMON_LIMITS, FORMAT_LIMITS, opaqueFormats } from './limits.ts';

/**
 * Advice for a refused raw message. The output of `sha256sum` is never mistaken for a structured
 * format.
 */
const SIGN_CHECKSUM = 'sign the output of `sha256sum < FILE` instead';

/** Advice for a bare sighash. */
const SEND_PSBT = 'send the whole PSBT, with signer.signPsbt(psbt) instead of signInputAsync';

/**
 * Returns the formats for which a lenient verifier could mistake the message. An ordinary Solana
 * transaction can resemble one by chance, and its payer cannot change that. It counts only if the key is
 * also used for that format, which under a `raw` rule must be assumed of any key that is not derived.
 */
function lookalikesOf(
  { form, fields }: ParsedMessage,
  rules: readonly FormatRule[],
  { path }: SigningAt,
): readonly string[] {
  const isAccount = path.length > 0 || rules.some((rule) => rule.form === form);
  return textsOf(fields.resembles).filter(
    (other) => form !== 'sol-tx' || !isAccount || rules.some((rule) => covers(rule, other)),
  );
}

/**
 * Returns why a message is forbidden regardless of the rules' limits, or undefined if it is not.
 */
function whyForbidden(
  parsed: ParsedMessage,
  rules: readonly FormatRule[],
  userId: string | undefined,
  signer: SigningAt,
): string | undefined {
  const { form: format, fields } = parsed;
  if (format === 'eth-tx' && fields.to === null) return 'creating a contract is not allowed';
  const lookalikes = lookalikesOf(parsed, rules, signer).join(' and ');
  if (lookalikes !== '') {
    return `a lenient verifier could accept the message as ${lookalikes}; use the standard encoding, or ${SIGN_CHECKSUM}`;
  }
  // `undecided` lists the formats that the first bytes of a large message cannot rule out. Refuse
  // only if the rules name one of those formats. A stricter check would refuse many harmless large
  // files, such as disk images.
  const undecided = textsOf(fields.undecided).find((one) =>
    rules.some((rule) => rule.form === one),
  );
  if (undecided !== undefined) {
    return `the message is too large to check whether it could be parsed as ${undecided}; ${SIGN_CHECKSUM}`;
  }
  if (format === 'x509' && fields.authority === 'other') {
    return 'issuing a CA certificate for another key is not allowed';
  }
  if ((format === 'x509' || format === 'ssh-cert') && typeof fields.problem === 'string') {
    return fields.problem;
  }
  if (format === 'openpgp' && (fields.kind === 'user-id' || fields.kind === 'other')) {
    return 'OpenPGP signatures are allowed only for files, text and the user ID of this key';
  }
  if (format === 'openpgp' && fields.kind === 'own-user-id') {
    if (fields.plain !== true) {
      return 'changing OpenPGP key properties such as expiry or usage is not allowed; use `bzzz key export --format openpgp`';
    }
    if (userId !== undefined && fields.userId !== userId) {
      return `the user ID must be ${userId}`;
    }
  }
  const opaque = opaqueFormats(rules);
  return opaque.length > 1 && opaque.includes(format)
    ? `the rules allow ${opaque.join(' and ')}, which cannot be distinguished`
    : undefined;
}

/** Returns why a rule for the message's format rejects it, or undefined if the rule accepts it. */
function whyRuleRejects(
  rule: FormatRule,
  { form: format, fields }: ParsedMessage,
  now: number,
  signer: SigningAt,
): string | undefined {
  const known = rule.form === format ? FORMAT_LIMITS[format] : COMMON_LIMITS;
  const defaults = [...known].flatMap(([name, { hasDefault }]) => (hasDefault ? [name] : []));
  const input = { fields, now, signer, valuesOf: (name: string) => valuesOf(rule, name) };
  for (const name of new Set([...rule.limits.map(([limit]) => limit), ...defaults])) {
    const limit = known.get(name);
    if (limit === undefined) return `this version of bzzz does not support the limit ${name}`;
    const why = limit.violation({ ...input, values: input.valuesOf(name) });
    if (why !== undefined) return why;
  }
  return undefined;
}

export const signingAt = (
  key: Pick<KeyInfo, 'suite' | 'guard' | 'ca'>,
  path: SigningAt['path'],
): SigningAt => ({ suite: key.suite, path, hasApprovers: hasApprovers(key) });

/** Returns the rules that allow a message for which {@link whyNotAllowed} has no objection. */
export const matchingRules = (
  rules: readonly FormatRule[],
  parsed: ParsedMessage,
  now: number,
  signer: SigningAt,
): readonly FormatRule[] =>
  rules.filter(
    (rule) => covers(rule, parsed.form) && whyRuleRejects(rule, parsed, now, signer) === undefined,
  );

/**
 * Returns why no rule allows a message, such as `the rule does not allow user root`, or
 * undefined if a rule allows it. Formats and limits that this version does not know allow nothing.
 * Approvals and totals are not checked here (policy/rule-sets.ts).
 * @param now Unix time in ms, by this host's clock.
 * @param userId the key's OpenPGP user id. If given, the key may certify no other user id.
 * @param signer by default the key itself, which is the only one that a CA uses.
 */
export function whyNotAllowed(
  rules: readonly FormatRule[],
  parsed: ParsedMessage,
  now: number,
  userId?: string,
  signer: SigningAt = { suite: DEFAULT_SUITE, path: [] },
): string | undefined {
  // Either message could be a transaction that the rules would refuse.
  if (parsed.form === 'digest') return 'a key with signing rules never signs a bare digest';
  if (parsed.form === 'raw' && parsed.fields.hash === 'keccak256')
    return 'with keccak256, a key with signing rules signs only the Ethereum formats';
  const covering = rules.filter((rule) => covers(rule, parsed.form));
  if (covering.length === 0) {
    const formats = [...new Set(rules.map(({ form: format }) => format))].join(', ');
    const lookalikes = textsOf(parsed.fields.resembles);
    const meant = lookalikes.find((format) => rules.some((rule) => covers(rule, format)));
    const reason =
      lookalikes.length > 1
        ? `a lenient verifier could accept the message as ${lookalikes.join(' and ')}`
        : `as ${meant}, the message is malformed or unsupported`;
    const isSighash = parsed.form === 'raw' && rules.some(({ form }) => form === 'btc-tx');
    const note = isSighash ? `; ${SEND_PSBT}` : meant === undefined ? '' : `; ${reason}`;
    return `the signing rules do not allow format ${parsed.form} (allowed: ${formats})${note}`;
  }
  const forbidden = whyForbidden(parsed, rules, userId, signer);
  if (forbidden !== undefined) return forbidden;
  const reasons = covering.map((rule) => whyRuleRejects(rule, parsed, now, signer));
  return reasons.includes(undefined)
    ? undefined
    : [...new Set(reasons)].join('; under another rule, ');
}
