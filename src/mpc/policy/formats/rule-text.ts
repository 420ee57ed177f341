/**
 * Parses, validates and formats key rules, such as `ssh-cert:principal=deploy,max=8h`. A rule
 * allows a key to sign one message format, within optional limits.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { quoted } from '../../../base/escape.ts';
import { quote, sanitizeText } from '../../../formats/display-text.ts';
import { MESSAGE_FORMATS, type MessageFormat } from '../../../formats/types.ts';
import type { FormatRule } from '../../types.ts';
import { FORMAT_LIMITS, limitOf, opaqueFormats } from './limits.ts';

const EXAMPLE = 'write a rule such as ssh-cert:principal=deploy,max=8h';

/** Hints for the formats for which an SSH rule would be a confusing example. */
const FORMAT_EXAMPLES: ReadonlyMap<string, string> = new Map([
  ['eth-tx', 'write a rule such as eth-tx:chain=1,fee=0.01ether,total=1ether/24h,path=m/0/*'],
  ['sol-tx', 'write a rule such as sol-tx:fee=0.001sol,total=10sol/24h,path=m/0/*'],
  ['btc-tx', 'write a rule such as btc-tx:fee=0.0005btc,total=0.1btc/24h,path=m/0/*'],
  ['raw', 'write a rule such as raw:path=m/0/*'],
  ['jws', 'write a rule such as jws:iss=lab,aud=wiki,max=1h,claim=none'],
  ['x509', "write a rule such as 'x509:dns=*.lab,wildcard=no,max=90d,purpose=server'"],
]);

/** Hints for names that users commonly try instead of the real format names. */
const ALIAS_HINTS: ReadonlyMap<string, string> = new Map([
  ['git', 'use ssh-sig:namespace=git for git commits and tags'],
  ['eth', 'use eth-tx, eth-message or eth-typed'],
  ['solana', 'use sol-tx for Solana transactions'],
  ['bitcoin', 'use btc-tx for Bitcoin transactions'],
  ['digest', 'a digest could stand for any message; to sign digests, use a key without rules'],
  ['jwt', 'use jws for JSON Web Tokens'],
  ['gpg', 'use openpgp for GnuPG'],
  ['pgp', 'use openpgp for GnuPG'],
]);

/** The formats that a rule can name. */
const RULE_FORMATS = MESSAGE_FORMATS.filter((format) => format !== 'digest');

const isFormat = (text: string): text is MessageFormat =>
  RULE_FORMATS.some((format) => format === text);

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

/** @param where the limit's position, as a phrase that follows it in an error message. */
function parseLimit(
  format: MessageFormat | 'ssh',
  text: string,
  where: string,
): readonly [string, string] {
  const quotedText = quote(sanitizeText(text), 80);
  const equals = text.indexOf('=');
  const [name, value] = [text.slice(0, equals).trim(), text.slice(equals + 1).trim()];
  const example = FORMAT_EXAMPLES.get(format);
  if (equals < 0)
    throw invalidRule(
      `invalid limit ${quotedText}${where}`,
      'a limit must be written as NAME=VALUE',
      example,
    );
  if (format === 'ssh') {
    const hint = 'use a specific format, such as ssh-login:user=deploy';
    throw invalidRule(
      `the ssh rule does not accept limits such as ${quotedText}${where}`,
      'ssh-login, ssh-cert and ssh-sig each have their own limits',
      hint,
    );
  }
  const limit = FORMAT_LIMITS[format].get(name);
  if (limit === undefined) {
    const names = [...FORMAT_LIMITS[format].keys()].join(', ');
    const why = `valid limits for ${format} are ${names}`;
    throw invalidRule(
      `unknown limit ${quote(sanitizeText(name), 80)} for ${format}${where}`,
      why,
      example,
    );
  }
  validateLimit(format, name, value, where);
  return [name, value];
}

function validateLimit(format: string, name: string, value: string, where = ''): void {
  const limit = limitOf(format, name);
  if (NAME.test(name) && isValue(value) && limit?.isValid(value) !== false) return;
  const why =
    limit === undefined
      ? 'a limit must be NAME=VALUE, with a lowercase name and no commas or control characters in the value'
      : `${name} must be ${limit.expects}`;
  throw invalidRule(
    `invalid limit ${quote(sanitizeText(`${name}=${value}`), 80)}${where}`,
    why,
    FORMAT_EXAMPLES.get(format),
  );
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
      const why = 'a format name may contain only lowercase letters, digits and hyphens';
      throw invalidRule(`invalid format name ${quote(sanitizeText(format), 80)} in a rule`, why);
    }
    for (const [name, value] of limits) validateLimit(format, name, value);
  }
  const opaque = opaqueFormats(rules);
  if (opaque.length > 1) {
    const why = 'a message in one of these formats can be mistaken for a message in another';
    throw invalidRule(
      `a key cannot allow both ${opaque.join(' and ')}`,
      why,
      'create a separate key for each format',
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
 * @param label names the rule in error messages.
 * @throws BAD_REQUEST
 */
export function parseRule(text: string, label = 'the signing rule'): FormatRule {
  const at = (offset: number): string => {
    const start = offset + Math.max(0, text.slice(offset).search(/\S/));
    return ` at column ${[...text.slice(0, start)].length + 1} of ${label}`;
  };
  const colon = text.indexOf(':');
  const format = (colon < 0 ? text : text.slice(0, colon)).trim();
  if (format !== 'ssh' && !isFormat(format)) {
    const why = `valid formats are ssh, ${RULE_FORMATS.join(', ')}`;
    const hint = format.includes(',')
      ? 'use a separate --allow option for each rule'
      : ALIAS_HINTS.get(format);
    throw invalidRule(`unknown format ${quote(sanitizeText(format), 80)}${at(0)}`, why, hint);
  }
  const limits: (readonly [string, string])[] = [];
  for (let end = colon; end >= 0;) {
    const start = end + 1;
    end = text.indexOf(',', start);
    limits.push(parseLimit(format, text.slice(start, end < 0 ? undefined : end), at(start)));
  }
  return { form: format, limits };
}

/**
 * Parses all rules of a key.
 * @throws BAD_REQUEST for an invalid rule, or for formats that cannot be told apart.
 */
export function parseRules(texts: readonly string[]): readonly FormatRule[] {
  const rules = texts.map((text, i) =>
    parseRule(text, texts.length > 1 ? `signing rule ${i + 1}` : undefined),
  );
  validateRules(rules);
  return rules;
}
