/**
 * Parses, validates and formats key rules, such as `ssh-cert:principal=deploy,max=8h`. A rule
 * allows a key to sign one message format, within optional limits.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { quoted } from '../../../base/escape.ts';
import { quote, sanitizeText } from '../../formats/display-text.ts';
import { MESSAGE_FORMATS, type MessageFormat } from '../../formats/types.ts';
import type { FormatRule } from '../../types.ts';
import { FORMAT_LIMITS, opaqueFormats } from './limits.ts';

const EXAMPLE = 'write for instance ssh-cert:principal=deploy,max=8h';

/** Hints for names that users commonly try instead of the real format names. */
const ALIAS_HINTS: ReadonlyMap<string, string> = new Map([
  ['git', 'for commits and tags write ssh-sig:namespace=git'],
  ['jwt', 'for tokens write jws'],
  ['gpg', 'for GnuPG write openpgp'],
  ['pgp', 'for GnuPG write openpgp'],
]);

const isFormat = (text: string): text is MessageFormat =>
  MESSAGE_FORMATS.some((format) => format === text);

/** The syntax of format and limit names, including any that later versions may add. */
const NAME = /^[a-z][a-z0-9-]*$/;

/** Whether {@link parseRule} would read the value back unchanged. */
const isValue = (value: string): boolean =>
  value !== '' && value === value.trim() && !/[,\p{C}\p{Zl}\p{Zp}]/u.test(value);

const nameText = (name: string): string => (NAME.test(name) ? name : quoted(name));
const valueText = (value: string): string =>
  isValue(value) && !value.startsWith('"') ? value : quoted(value);

/**
 * Formats a rule in the syntax of {@link parseRule}. Stored rules can be malformed, so any part
 * that could be misread is quoted. Two different rules therefore never have the same text.
 * @param format formats a limit's value, for callers that need stricter quoting.
 */
export function ruleText({ form, limits }: FormatRule, format = valueText): string {
  const texts = limits.map(([name, value]) => `${nameText(name)}=${format(value)}`);
  return texts.length === 0 ? nameText(form) : `${nameText(form)}:${texts.join(',')}`;
}

function invalidRule(message: string, why: string, hint = EXAMPLE): BzzzError {
  return new BzzzError('BAD_REQUEST', message, { why, hint });
}

function parseLimit(format: MessageFormat | 'ssh', text: string): readonly [string, string] {
  const quotedText = quote(sanitizeText(text), 80);
  const equals = text.indexOf('=');
  const [name, value] = [text.slice(0, equals).trim(), text.slice(equals + 1).trim()];
  if (equals < 0)
    throw invalidRule(`${quotedText} is no limit`, 'a limit is a name, = and a value');
  if (format === 'ssh') {
    const hint = 'write for instance ssh-login:user=deploy';
    throw invalidRule(
      `ssh takes no limits such as ${quotedText}`,
      'each of its three forms has its own',
      hint,
    );
  }
  const limit = FORMAT_LIMITS[format].get(name);
  if (limit === undefined) {
    const names = [...FORMAT_LIMITS[format].keys()].join(', ');
    const why = names === '' ? `${format} has no limits` : `the limits of ${format} are ${names}`;
    throw invalidRule(`${format} has no limit ${quote(sanitizeText(name), 80)}`, why);
  }
  validateLimit(format, name, value);
  return [name, value];
}

function validateLimit(format: string, name: string, value: string): void {
  const limit = isFormat(format) ? FORMAT_LIMITS[format].get(name) : undefined;
  if (NAME.test(name) && isValue(value) && limit?.isValid(value) !== false) return;
  const why =
    limit === undefined
      ? 'a limit is a lowercase name, = and a value without commas or control characters'
      : `${name} is ${limit.expects}`;
  throw invalidRule(`${quote(sanitizeText(`${name}=${value}`), 80)} cannot be a limit`, why);
}

/**
 * Validates the rules of a new key or a key change. Every host with a share repeats the check,
 * because the host that sent the rules may be compromised. Well-formed formats and limits that this
 * version does not know are valid, but allow nothing.
 * @param current the key's existing rules. Keeping them is always valid, so that a key with
 * malformed stored rules can still be reshared.
 * @throws BAD_REQUEST
 */
export function validateRules(
  rules: readonly FormatRule[] = [],
  current: readonly FormatRule[] = [],
): void {
  if (sameRules(rules, current)) return;
  for (const { form: format, limits } of rules) {
    if (!NAME.test(format)) {
      const why = 'a format name has lowercase letters, digits and hyphens only';
      throw invalidRule(`invalid format name ${quote(sanitizeText(format), 80)} in a rule`, why);
    }
    for (const [name, value] of limits) validateLimit(format, name, value);
  }
  const opaque = opaqueFormats(rules);
  if (opaque.length > 1) {
    const why = 'the bytes of one can pass for those of the other';
    throw invalidRule(
      `one key cannot sign both ${opaque.join(' and ')}`,
      why,
      'make a key for each',
    );
  }
}

const structureOf = (rules: readonly FormatRule[]): string =>
  JSON.stringify(rules.map(({ form: format, limits }) => [format, limits]));

const sameRules = (a: readonly FormatRule[], b: readonly FormatRule[]): boolean =>
  structureOf(a) === structureOf(b);

/**
 * Parses one rule.
 * @param text `FORM[:LIMIT=VALUE,…]`
 * @throws BAD_REQUEST
 */
export function parseRule(text: string): FormatRule {
  const colon = text.indexOf(':');
  const format = (colon < 0 ? text : text.slice(0, colon)).trim();
  if (format !== 'ssh' && !isFormat(format)) {
    const why = `the forms are ssh, ${MESSAGE_FORMATS.join(', ')}`;
    const hint = format.includes(',')
      ? 'give each rule an --allow of its own'
      : ALIAS_HINTS.get(format);
    throw invalidRule(
      `${quote(sanitizeText(format), 80)} is no form that a key can be limited to`,
      why,
      hint,
    );
  }
  const limits = colon < 0 ? [] : text.slice(colon + 1).split(',');
  return { form: format, limits: limits.map((limit) => parseLimit(format, limit)) };
}

/**
 * Parses all rules of a key.
 * @throws BAD_REQUEST for an invalid rule, or for formats that cannot be told apart.
 */
export function parseRules(texts: readonly string[]): readonly FormatRule[] {
  const rules = texts.map(parseRule);
  validateRules(rules);
  return rules;
}
