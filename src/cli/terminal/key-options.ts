/**
 * Options that several `key` subcommands share: holders, purpose, requesters, policy, limits and
 * signing rules.
 * @module
 */

import { Option } from 'commander';
import { BzzzError } from '../../base/errors.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import { POLICIES } from '../../mpc/types.ts';
import { isDecryptionSuite, isEcdsaSuite } from '../../threshold/suite-names.ts';
import type { Command } from './examples.ts';
import { commaList, composition, oneOf, parseInteger } from './input.ts';

/** The help text of `--allow`. */
export const ALLOW = 'Signing rule, such as openpgp or ssh-login:user=deploy (can be repeated)';

/** Collects the values of `--allow`. */
export const ruleList = (rule: string, before: readonly string[] = []): readonly string[] => [
  ...before,
  rule,
];

export interface RuleOptions {
  readonly allow?: readonly string[];
}

export const policyOption = (): Option =>
  new Option(
    '--policy <policy>',
    'Use auto to convert a key that has the policy approve',
  ).argParser(oneOf('--policy', POLICIES));

/** Accepted only so that the daemon can name its replacement. */
export const namedTokensOption = (): Option => new Option('--named-tokens').hideHelp();

export const GUARD = [
  '--guard',
  "Make every holder verify a user's signature on each request",
] as const;
export const APPROVALS = [
  '--approvals <n>',
  'Number of other users who must approve each request (implies --guard)',
] as const;

export const REQUIRE_PROGRAM = [
  '--require-policy-program',
  'Make a holder without a policy program refuse every request',
] as const;

export interface GuardOptions {
  readonly guard?: boolean;
  readonly approvals?: string;
}

/**
 * Returns the guard that the options ask for, null for `--no-guard`, or undefined.
 * @throws BAD_USAGE.
 */
export function guardOf({
  guard,
  approvals,
}: GuardOptions): { approvals?: number } | null | undefined {
  if (approvals === undefined) return guard === undefined ? undefined : guard ? {} : null;
  if (guard !== false) return { approvals: parseInteger('--approvals', approvals) };
  throw new BzzzError('BAD_USAGE', '--approvals cannot be used with --no-guard', {
    hint: 'use --no-guard for neither a guard nor approvals, or --approvals 0 for only the guard',
  });
}

/** The configuration options for a new or imported key. */
interface KeyConfigOptions extends GuardOptions {
  readonly purpose?: string;
  readonly requester?: readonly string[];
  readonly policy?: string;
  readonly maxMessage?: string;
  readonly maxRate?: string;
  readonly namedTokens?: boolean;
  readonly requirePolicyProgram?: boolean;
}

/**
 * Converts the options to request fields.
 * @throws BAD_USAGE.
 */
export function keyConfigFields({
  purpose,
  requester,
  policy,
  maxMessage,
  maxRate,
  namedTokens,
  requirePolicyProgram: policyProgram,
  ...rest
}: KeyConfigOptions) {
  const guard = guardOf(rest);
  const limits = {
    ...(maxMessage === undefined
      ? {}
      : { messageBytes: parseInteger('--max-message', maxMessage) }),
    ...(maxRate === undefined ? {} : { perMinute: parseInteger('--max-rate', maxRate) }),
    ...(namedTokens ? { namedTokens } : {}),
    ...(policyProgram ? { policyProgram } : {}),
  };
  return {
    ...(purpose === undefined ? {} : { purpose }),
    ...(requester === undefined ? {} : { requesters: requester }),
    ...(policy === undefined ? {} : { policy }),
    ...(Object.keys(limits).length === 0 ? {} : { limits }),
    ...(guard !== undefined && { guard: guard && { approvals: guard.approvals ?? 0 } }),
  };
}

/** The options of a key whose shares are dealt now, whether it is generated or imported. */
export interface NewKeyOptions extends KeyConfigOptions, RuleOptions {
  readonly threshold: string;
  readonly parties?: string;
  readonly role?: Readonly<Record<string, number>>;
  readonly participants?: readonly string[];
  readonly ephemeral?: boolean;
  readonly meta?: string;
}

export const THRESHOLD = [
  '--threshold <t>',
  'Number of holders required to sign or decrypt',
] as const;

/** Adds all of {@link NewKeyOptions} except {@link THRESHOLD}, which commands list earlier. */
export function addNewKeyOptions(command: Command): Command {
  return command
    .option('--parties <n>', 'Number of holders, chosen from the online hosts')
    .option(
      '--role <role=count>',
      'Number of holders with a given role (can be repeated)',
      composition,
    )
    .option('--participants <hosts>', 'Hosts that will hold a share (comma-separated)', commaList)
    .option(...GUARD)
    .option('--no-guard', 'Leave the key unguarded, even if the cluster has users')
    .option(...APPROVALS)
    .option('--allow <rule>', ALLOW, ruleList)
    .option('--purpose <text>', 'Purpose of the key')
    .option('--requester <hosts>', 'Hosts that may use the key (default: the holders)', commaList)
    .option('--max-message <bytes>', 'Maximum message size')
    .option('--max-rate <n>', 'Maximum requests per minute, on all hosts together')
    .option(...REQUIRE_PROGRAM)
    .addOption(policyOption().hideHelp())
    .addOption(namedTokensOption())
    .option('--ephemeral', 'Allow fewer persistent holders than the threshold')
    .option('--meta <text>', 'Note to attach to the session, shown by `session show`');
}

/**
 * Converts the options to request fields.
 * @throws BAD_USAGE.
 */
export const newKeyFields = (options: NewKeyOptions) => ({
  threshold: parseInteger('--threshold', options.threshold),
  ...optionalKeyFields(options),
});

/** Like {@link newKeyFields}, without the threshold. */
export function optionalKeyFields(options: Partial<NewKeyOptions>) {
  const { parties, role, participants, allow, ephemeral, meta } = options;
  return {
    ...(parties === undefined ? {} : { parties: parseInteger('--parties', parties) }),
    ...(role === undefined ? {} : { composition: role }),
    ...(participants === undefined ? {} : { participants }),
    ...keyConfigFields(options),
    ...(allow === undefined ? {} : { allow }),
    ...(ephemeral === undefined ? {} : { ephemeral }),
    ...(meta === undefined ? {} : { meta }),
  };
}

/** Returns the notes to print after creating or importing a key. */
export function notesOn({ name, suite, guard }: KeyView): readonly string[] {
  const ifUnguarded = (risk: string): readonly string[] =>
    guard === undefined ? [`without a guard, one compromised requester can ${risk}`] : [];
  if (isDecryptionSuite(suite)) {
    return [
      ...ifUnguarded('decrypt any ciphertext that it has'),
      'if this key is lost, so is the data encrypted to it; run `bzzz snapshot save FILE`, which needs recovery keys (`bzzz recovery --help`)',
      `run \`bzzz encrypt ${name} --file FILE --out FILE\` to encrypt a file`,
      ...(suite === 'x25519'
        ? [`run \`bzzz key export ${name} --format age\` to get the recipient for age`]
        : []),
    ];
  }
  const isStandard = suite === 'ed25519' || suite === 'secp256k1-tr' || isEcdsaSuite(suite);
  return [
    ...(isStandard
      ? []
      : ['this key creates RFC 9591 Schnorr signatures, which standard tools cannot verify']),
    ...ifUnguarded("sign anything within the key's purpose"),
  ];
}
