/**
 * Turns the options of `cert init` and `cert adopt` into a key's signing rules and CA
 * configuration. Pure.
 * @module
 */

import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { isPermitted, parseSubtree, subtreeOf } from '../../formats/x509-subtrees.ts';
import type { CaJson } from '../../mpc/ca-json.ts';
import { CA_BYTES } from '../../mpc/key-config.ts';
import { lifetimeOf, valuesOf } from '../../mpc/policy/formats/limit.ts';
import { limitOf } from '../../mpc/policy/formats/limits.ts';
import { parseRules, ruleText } from '../../mpc/policy/formats/rule-text.ts';
import { parseSubject } from '../x509/names.ts';

/** What a CA may issue. Lifetimes have the syntax of the limit `max`, such as `90d`. */
export interface Issuance {
  readonly names?: readonly string[] | undefined;
  readonly principals?: readonly string[] | undefined;
  readonly max?: string | undefined;
  readonly acme?: string | undefined;
  readonly challenges?: readonly string[] | undefined;
  readonly wildcards?: boolean | undefined;
  /** Further signing rules. */
  readonly allow?: readonly string[] | undefined;
}

const invalid = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_REQUEST', message, { hint });

/** Writes one limit for each value of an option. */
function limitsOf(form: string, name: string, option: string, values: readonly string[]): string[] {
  const limit = limitOf(form, name);
  const expects = name === 'max' ? 'a duration such as 8h or 30d' : limit?.expects;
  // A rule without this limit would allow everything.
  if (values.length === 0) throw invalid(`${option} is empty`, `specify ${expects}`);
  return [...new Set(values)].map((value) => {
    if (limit?.isValid(value) && `${name}=${value}` !== 'max=any') return `${name}=${value}`;
    throw invalid(`invalid value ${JSON.stringify(value)} for ${option}`, `specify ${expects}`);
  });
}

/** Other CAs' notations, and typos. A rule would take them literally, and match no server. */
const NAME_MISTAKES: readonly (readonly [pattern: RegExp, hint: string])[] = [
  [/.\*|^\*(?!\..)/, "a * must be the whole first label, as in '*.lab', and matches one label"],
  [/^\./, "specify the hosts of a domain as '*.lab', which matches one label"],
  [/^[\w*.-]+\.$/, 'remove the final dot'],
  [
    /^\w+:\/\/|^[\w*.-]+:\d+$/,
    'specify a host name without a scheme or port, or a URI as uri:spiffe://lab/wiki',
  ],
  [/^(?:[\d.]+|[\da-f]*:[\da-f:]+)\/\d+$/i, 'subnets are not supported; list each IP address'],
  [/^[\w*-]+(?:\.[\w-]+)+[\s;]+[\w-]+\./, 'separate the names with commas'],
];

function x509Rules(names: readonly string[], options: Issuance): readonly string[] {
  const { acme, max = acme === undefined ? '90d' : undefined, challenges = ['any'] } = options;
  for (const name of names) {
    const [, hint] = NAME_MISTAKES.find(([pattern]) => pattern.test(name)) ?? [];
    if (hint) throw invalid(`invalid value ${JSON.stringify(name)} for --names`, hint);
  }
  const rule = (option: string, lifetime: string, ...more: readonly string[]): string =>
    `x509:${[
      ...limitsOf('x509', 'dns', '--names', names),
      `wildcard=${options.wildcards ? 'yes' : 'no'}`,
      ...limitsOf('x509', 'max', option, [lifetime]),
      'purpose=server',
      ...more,
    ].join()}`;
  const validation = limitsOf('x509', 'acme', '--challenges', challenges);
  return [
    ...(acme === undefined ? [] : [rule('--acme', acme, ...validation)]),
    ...(max === undefined ? [] : [rule('--max', max, 'purpose=client')]),
  ];
}

const sshRule = (principals: readonly string[], { max = '8h' }: Issuance): string =>
  `ssh-cert:${[
    'kind=user',
    ...limitsOf('ssh-cert', 'principal', '--principals', principals),
    ...limitsOf('ssh-cert', 'max', '--max', [max]),
  ].join()}`;

/**
 * Returns the signing rules in canonical form. There are none if no option is set.
 * @throws BAD_REQUEST.
 */
export function rulesFor(options: Issuance): readonly string[] {
  const { names, principals, max, acme, challenges, wildcards, allow = [] } = options;
  const dependencies = [
    ['--acme', acme, '--names', names],
    ['--wildcards', wildcards || undefined, '--names', names],
    ['--challenges', challenges, '--acme', acme],
    ['--max', max, '--names or --principals', names ?? principals],
  ] as const;
  for (const [option, value, other, otherValue] of dependencies) {
    if (value !== undefined && otherValue === undefined)
      throw invalid(`${option} requires ${other}`, `add ${other}, or remove ${option}`);
  }
  return parseRules([
    ...(names ? x509Rules(names, options) : []),
    ...(principals ? [sshRule(principals, options)] : []),
    ...allow,
  ]).map((rule) => ruleText(rule));
}

const RULES_HINT =
  "specify --names '*.lab' --max 90d for X.509, --principals deploy --max 8h for SSH, or rules with --allow";

/**
 * Determines the kind of CA from its rules.
 * @throws BAD_REQUEST unless they all are for one kind of certificate, and limit its lifetime.
 */
export function kindOf(name: string, allow: readonly string[]): 'x509' | 'ssh' {
  const rules = parseRules(allow);
  const forms = [...new Set(rules.map(({ form }) => form))].join(' and ');
  if (forms === '') throw invalid(`CA ${name} needs rules for what it may issue`, RULES_HINT);
  if (forms !== 'x509' && forms !== 'ssh-cert') {
    const message = `a managed CA signs either x509 or ssh-cert, but the rules of ${name} allow ${forms}`;
    throw invalid(message, RULES_HINT);
  }
  for (const rule of rules) {
    if (lifetimeOf(rule) !== Infinity) continue;
    throw new BzzzError('BAD_REQUEST', `rule ${ruleText(rule)} has no maximum lifetime`, {
      why: 'a managed CA stores each certificate until it expires, so every rule needs max=DURATION',
      hint: RULES_HINT,
    });
  }
  return forms === 'x509' ? 'x509' : 'ssh';
}

export const notManaged = (name: string): BzzzError =>
  new BzzzError('NOT_FOUND', `key ${name} is not a managed CA`, {
    hint: `convert it with \`bzzz cert adopt ${name}\`, adding --crl FILE if it has a revocation list, or create a CA with \`bzzz cert init NAME --names LIST\``,
  });

export const servesAcme = (allow: readonly string[]): boolean =>
  allow.some((rule) => /^x509:(?:.*,)?acme=/.test(rule));

/** Accepts an origin as people type it, and returns its canonical form. @throws BAD_REQUEST. */
export function parseCaUrl(text: string): string {
  const full = text.includes('://') ? text : `https://${text}`;
  const url = URL.canParse(full) ? new URL(full) : undefined;
  if (url?.protocol === 'https:' && url.href === `${url.origin}/`) return url.origin;
  throw invalid(
    `invalid value ${JSON.stringify(text)} for --url`,
    'specify https://NAME:PORT without a path, such as https://ca.lab:4750',
  );
}

/** @throws BAD_REQUEST if any of these options is set. */
export function rejectForSsh(options: Readonly<Record<string, unknown>>): void {
  for (const [option, value] of Object.entries(options))
    if (value !== undefined)
      throw invalid(`${option} does not apply to an SSH CA`, `remove ${option}`);
}

/**
 * Returns the fewest subtrees that include the names in the rules and the host in the URL.
 * @throws BAD_REQUEST.
 */
function constraintsFor(allow: readonly string[], url: string | undefined): readonly string[] {
  const impossible = (why: string, remedy: string): BzzzError =>
    new BzzzError('BAD_REQUEST', 'cannot derive name constraints for the root', {
      why,
      hint: `${remedy}, or specify --no-name-constraints`,
    });
  const names = parseRules(allow).flatMap((rule) => {
    const listed = valuesOf(rule, 'dns');
    if (listed.length > 0) return listed;
    throw impossible(`rule ${ruleText(rule)} allows every name`, 'add dns=NAME to the rule');
  });
  const subtrees = [...names, ...(url ? [new URL(url).hostname] : [])].flatMap((name) => {
    const subtree = subtreeOf(name);
    if (subtree === undefined || parseSubtree(subtree)) return subtree ?? [];
    throw impossible(`no constraint can permit ${name}`, 'remove that name');
  });
  const all = [...new Set(subtrees)].sort();
  const needed = all.filter((one, i) => !isPermitted(all.toSpliced(i, 1), one));
  if (needed.join().length > CA_BYTES.nameConstraints) {
    const why = `the names exceed ${CA_BYTES.nameConstraints} bytes`;
    throw impossible(why, "use patterns such as '*.lab'");
  }
  // A CA for subjects such as `CN=Ada Lovelace` needs no alternative names at all.
  return needed.length > 0 ? needed : ['invalid'];
}

export interface NewCa extends Issuance {
  readonly name: string;
  readonly suite?: string | undefined;
  readonly subject?: string | undefined;
  readonly url?: string | undefined;
  /** @default true for an X.509 CA */
  readonly nameConstraints?: boolean | undefined;
}

export interface CaPlan {
  readonly suite: string;
  readonly allow: readonly string[];
  readonly ca: CaJson;
}

/** The configuration of a new CA. @throws BAD_REQUEST; BAD_USAGE for the subject. */
export function planCa(options: NewCa): CaPlan {
  const { name, suite, subject, url, nameConstraints } = options;
  const allow = rulesFor(options);
  if (kindOf(name, allow) === 'ssh') {
    rejectForSsh({
      '--subject': subject,
      '--url': url,
      '--name-constraints': nameConstraints || undefined,
    });
    return { suite: suite ?? 'ed25519', allow, ca: { kind: 'ssh' } };
  }
  if (url === undefined && servesAcme(allow)) {
    const hint = 'add --url https://NAME:PORT, with a name that resolves to the holders';
    throw invalid('ACME requires --url', hint);
  }
  const encoded = parseSubject(subject ?? `CN=${name.slice(0, 61)} CA`);
  if (encoded.length > CA_BYTES.subject)
    throw invalid(`--subject exceeds ${CA_BYTES.subject} bytes`, 'specify a shorter name');
  const origin = url === undefined ? undefined : parseCaUrl(url);
  const ca = {
    subject: toHex(encoded),
    ...(origin !== undefined && { url: origin }),
    ...(nameConstraints !== false && { nameConstraints: constraintsFor(allow, origin) }),
  };
  // Browsers do not accept Ed25519.
  return { suite: suite ?? 'ecdsa-p256', allow, ca: { kind: 'x509', ...ca } };
}
