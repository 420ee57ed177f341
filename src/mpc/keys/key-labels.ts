/**
 * Describes a key's type, rules and availability. The web UI, `top`, `key ls`, `key show` and
 * `status` all use these words. Pure.
 * @module
 */
import { counted, joinNames } from '../../base/counted.ts';
import type { MessageFormat } from '../../formats/types.ts';
import { approvalsOf, splitRule } from '../policy/formats/limit.ts';
import { type FormatRule, verbOf } from '../types.ts';

/** Such as `ed25519 signing key`. */
export const keyTypeText = (suite: string): string =>
  `${suite} ${verbOf(suite) === 'sign' ? 'signing' : 'decryption'} key`;

const FORMAT_NAMES: Readonly<Record<string, string>> = {
  'ssh-login': 'SSH logins',
  'ssh-cert': 'SSH certificates',
  'ssh-sig': 'SSH file signatures',
  x509: 'X.509 certificates',
  jws: 'JSON web tokens',
  openpgp: 'OpenPGP messages',
  minisign: 'minisign files',
  'eth-tx': 'Ethereum transactions',
  'eth-message': 'Ethereum messages',
  'eth-typed': 'Ethereum typed data',
  'sol-tx': 'Solana transactions',
  'btc-tx': 'Bitcoin transactions',
  digest: 'digests',
  raw: 'raw messages',
} satisfies Record<MessageFormat, string>;

/** The message formats that a key's rules name. */
export const formatsOf = (
  allow: readonly (FormatRule | string)[] | undefined,
): readonly string[] | undefined =>
  allow && [...new Set(allow.map((rule) => splitRule(rule).form))];

/** The most approvals that any of these rules asks for. Rules as text need not be valid. */
export const ruleApprovals = (allow: readonly (FormatRule | string)[] = []): number =>
  allow.reduce((most, rule) => Math.max(most, approvalsOf(splitRule(rule)) || 0), 0);

export const CA_NAMES = { x509: 'X.509 CA', ssh: 'SSH CA' } as const;

interface Rules {
  /** Set for a managed CA. */
  readonly ca?: keyof typeof CA_NAMES | undefined;
  readonly decrypts?: boolean | undefined;
  readonly policy?: string | undefined;
  /** The result of `needsConversion`, if the caller has all of the key's rules. */
  readonly isUnconverted?: boolean | undefined;
  readonly guard?: { readonly approvals: number } | undefined;
  /** The result of {@link ruleApprovals}. */
  readonly ruleApprovals?: number | undefined;
  /** The message formats that the rules name. Undefined if the key has no rules. */
  readonly formats?: readonly string[] | undefined;
}

/** Such as `with 2 approvals`. Undefined if neither the guard nor the key's rules ask for any. */
function approvalsText({ guard, ruleApprovals = 0 }: Rules): string | undefined {
  const always = guard?.approvals ?? 0;
  if (ruleApprovals > always)
    return `with ${always} to ${ruleApprovals} approvals, depending on the message`;
  return always > 0 ? `with ${counted(always, 'approval')}` : undefined;
}

/** Such as `signs only SSH certificates, with approval`. */
export function rulesSummary(rules: Rules): string {
  const { ca, decrypts, policy, guard, formats, isUnconverted = policy === 'approve' } = rules;
  const names = formats?.map(
    (one) => (Object.hasOwn(FORMAT_NAMES, one) && FORMAT_NAMES[one]) || one,
  );
  const signs = names === undefined ? 'any message' : `only ${joinNames(names)}`;
  const use = decrypts ? 'decrypts any ciphertext' : `signs ${signs}`;
  const approval = approvalsText(rules) ?? (isUnconverted && 'but only after its conversion');
  // The kind of a CA implies its first format.
  const uses = [ca && `is an ${CA_NAMES[ca]}`, !(ca && formats?.length === 1) && use];
  return [...uses, guard && 'only for users (guarded)', approval].filter(Boolean).join(', ');
}

/** The verb for a group of `total` keys, of which `decrypting` are decryption keys. */
export function verbsFor(total: number, decrypting: number): string {
  if (decrypting === 0) return 'sign';
  return decrypting === total ? 'decrypt' : 'sign or decrypt';
}

export const verbsOf = (keys: readonly Pick<Rules, 'decrypts'>[]): string =>
  verbsFor(keys.length, keys.filter(({ decrypts }) => decrypts).length);

interface Availability {
  readonly decrypts?: boolean | undefined;
  /** The number of available holders above the threshold. It is negative below the threshold. */
  readonly spare: number;
  readonly overdue?: boolean | undefined;
}

/** Such as `can sign, 1 spare holder`. */
export function availabilityText({ decrypts, spare, overdue }: Availability): string {
  const verb = decrypts ? 'decrypt' : 'sign';
  if (spare < 0) return `cannot ${verb}: needs ${counted(-spare, 'more holder')}`;
  if (overdue) return `cannot ${verb} on this host: refresh overdue`;
  return `can ${verb}, ${spare === 0 ? 'no spare holders' : counted(spare, 'spare holder')}`;
}

/** The reasons why this host cannot use its share. */
export const OWN_SHARE_PROBLEMS = {
  lost: "this host's share is lost",
  stale: "this host's share is outdated",
  pending: "this host's share is not ready",
  stopped: 'stopped on this host',
} as const;

/** Returns the reason why a holder is unavailable, as a suffix for its name, or `''`. */
export const holderProblem = ({ state }: { readonly state: string }): string =>
  state === 'signs' ? '' : ` (${state === 'away' ? 'offline' : state})`;
