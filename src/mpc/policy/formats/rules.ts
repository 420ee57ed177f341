/**
 * The rules of a key about the forms that it signs.
 * @module
 */

import type { Form, Reading } from '../../formats/types.ts';
import type { FormatRule } from '../../types.ts';
import { LIMITS_OF, textsOf, vagueForms } from './limits.ts';

/** `ssh` in a rule stands for the three forms that begin so. */
const covers = (rule: FormatRule, form: Form): boolean =>
  rule.form === form || (rule.form === 'ssh' && form.startsWith('ssh-'));

/** This output meets none of the conditions in resemblance.ts. */
const SIGN_CHECKSUM = 'sign the output of `sha256sum < FILE` instead';

/** What no key with rules signs, whatever they are. */
function whyNever(
  { form, fields }: Reading,
  rules: readonly FormatRule[],
  userId: string | undefined,
): string | undefined {
  const alike = textsOf(fields.resembles).join(' and ');
  if (alike !== '') {
    return `it resembles ${alike}, and a lenient verifier could accept it as such; use the standard encoding, or ${SIGN_CHECKSUM}`;
  }
  // Only for the key's own formats: many large files, such as disk images, begin inconclusively.
  const open = textsOf(fields.undecided).find((one) => rules.some((rule) => rule.form === one));
  if (open !== undefined) {
    return `it is too large to rule out that it passes for ${open}; ${SIGN_CHECKSUM}`;
  }
  if (form === 'ssh-cert' && Array.isArray(fields.principals) && fields.principals.length === 0) {
    return 'it names no principal, which can mean anybody; name them with `ssh-keygen -n`';
  }
  if (form === 'x509' && fields.authority === 'other') {
    return 'it would make another key an authority; the key certifies only itself as one';
  }
  if (form === 'openpgp' && (fields.kind === 'user-id' || fields.kind === 'other')) {
    return 'it is about another key; the key signs files, texts and its own user id only';
  }
  if (form === 'openpgp' && fields.kind === 'own-user-id') {
    if (fields.plain !== true) {
      return 'it would change the terms of the OpenPGP key, such as its expiry or its usage; use `bzzz key export --format openpgp`';
    }
    if (userId !== undefined && fields.userId !== userId) {
      return `it gives the key another name than ${userId}`;
    }
  }
  const vague = vagueForms(rules);
  return vague.length > 1 && vague.includes(form)
    ? `the rules allow ${vague.join(' and ')}, which cannot be told apart`
    : undefined;
}

/** Why one rule, which covers the form of the message, does not allow it. */
function whyNotBy(rule: FormatRule, { form, fields }: Reading, now: number): string | undefined {
  const known = rule.form === form ? LIMITS_OF[form] : new Map<string, never>();
  const defaults = [...known].flatMap(([name, { hasDefault }]) => (hasDefault ? [name] : []));
  for (const name of new Set([...rule.limits.map(([limit]) => limit), ...defaults])) {
    const limit = known.get(name);
    if (limit === undefined) return `this version of bzzz does not know the limit ${name}`;
    const values = rule.limits.filter(([other]) => other === name).map(([, value]) => value);
    const why = limit.why({ fields, values, now });
    if (why !== undefined) return why;
  }
  return undefined;
}

/**
 * Why none of the rules allows a message, such as `for root; the key signs for deploy only`;
 * undefined if one does. Forms and limits that this version does not know allow nothing.
 * @param now the holder's clock, ms since 1970.
 * @param userId the key's OpenPGP user id. If it is given, the key certifies no other.
 */
export function whyNotAllowed(
  rules: readonly FormatRule[],
  reading: Reading,
  now: number,
  userId?: string,
): string | undefined {
  const covering = rules.filter((rule) => covers(rule, reading.form));
  if (covering.length === 0) {
    const forms = [...new Set(rules.map(({ form }) => form))].join(', ');
    return `its form is ${reading.form}; the key signs ${forms} only`;
  }
  const never = whyNever(reading, rules, userId);
  if (never !== undefined) return never;
  const reasons = covering.map((rule) => whyNotBy(rule, reading, now));
  return reasons.includes(undefined) ? undefined : [...new Set(reasons)].join('; or ');
}

/** The formats that a key may combine with `raw`. */
const STRUCTURED = ['ssh', 'ssh-login', 'ssh-cert', 'ssh-sig', 'x509', 'jws'];

/**
 * A warning for rules that allow `raw` together with a structured format; otherwise undefined.
 * @param forms the formats that the rules name.
 */
export function mixedRawWarning(forms: readonly string[]): string | undefined {
  const others = STRUCTURED.filter((form) => forms.includes(form));
  if (!forms.includes('raw') || others.length === 0) return undefined;
  return (
    `these rules combine raw with ${others.join(', ')}. Raw messages that could pass for another ` +
    'format are refused, but that check makes assumptions about verifiers and can refuse ' +
    'harmless data. A separate key for raw is safer.'
  );
}
