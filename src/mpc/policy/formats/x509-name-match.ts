/**
 * Compares the names in an X.509 certificate with the values of the `dns` limit, each kind of name by
 * its own rules (RFC 5280 §7). A name is an element of the field `typedNames`, such as
 * `dns:wiki.lab`, `email:ada@lab` or `O=Lab`.
 * @module
 */
import { isHostName } from '../../../formats/host-name.ts';

/** Lowercases only ASCII. `toLowerCase` would also turn the Kelvin sign into `k`. */
const lower = (text: string): string => text.replaceAll(/[A-Z]+/g, (part) => part.toLowerCase());

/** The kinds whose prefix a rule omits. */
const IMPLICIT_KIND = /^(?:dns:|ip:|CN=)/;

/** Formats a name as a rule would list it. */
export const ruleNameText = (name: string): string => name.replace(IMPLICIT_KIND, '');

export const isWildcard = (name: string): boolean => IMPLICIT_KIND.test(name) && name.includes('*');

/** For the other kinds, the parts of a name that are case-insensitive. */
const CASE_INSENSITIVE: readonly (readonly [kind: RegExp, parts: RegExp])[] = [
  // The domain, but not the local part.
  [/^email(?::|Address=)/i, /^\w+[:=]|@[^@]*$/g],
  // The scheme and the host, but not the user, path or query.
  [/^uri:/i, /^uri:[^:]*:|(?<=^uri:[^:]*:\/\/(?:[^/?#@]*@)?)[^/?#@]*(?=[/?#]|$)/gi],
  [/^(?:other:|DC=)/i, /.*/g],
  // Only the type of an attribute. Servers distinguish the groups `admins` and `Admins`.
  [/^(?:OU?|serialNumber|[\d.]+)=/i, /^[^=]*/g],
];

/** Returns the text by which a name with a prefix is compared, or undefined for any other name. */
function normalized(text: string): string | undefined {
  const [, parts] = CASE_INSENSITIVE.find(([kind]) => kind.test(text)) ?? [];
  return parts && text.replaceAll(parts, lower);
}

/** As in certificates, `*.lab` matches exactly one label before `.lab`. */
const matchesPattern = (pattern: string, host: string): boolean =>
  pattern.startsWith('*.') &&
  isHostName(host) &&
  lower(host).replace(/^[^.]*/, '*') === lower(pattern);

/** Whether a value of the `dns` limit allows a name. */
export function allowsName(value: string, name: string): boolean {
  const text = ruleNameText(name);
  const prefixed = normalized(value);
  // Comparing the lengths first keeps a huge name away from the regular expressions.
  if (prefixed !== undefined) return name.length === value.length && prefixed === normalized(name);
  if (text === name) return false;
  return text === (name.startsWith('CN=') ? value : lower(value)) || matchesPattern(value, text);
}
