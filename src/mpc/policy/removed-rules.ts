/**
 * Two rules that a key's signed configuration may still contain, but that hosts no longer enforce:
 * the policy `approve`, under which each holder's operator approved every request, and the limit
 * `namedTokens`. Ignoring either would weaken the key, so it neither signs nor decrypts until its
 * owners have converted it. Refreshes, repairs, reshares and restores work as for any key. Pure.
 * @module
 */
import { truncatedList } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { type Warning, warning } from '../../base/warning.ts';

interface Rules {
  readonly policy?: string | undefined;
  readonly limits?: { readonly namedTokens?: boolean | undefined } | undefined;
  readonly guard?: object | undefined;
}

type Key = Rules & { readonly name: string };

/** A guard admits only users, so it already excludes every client that `namedTokens` did. */
export const needsConversion = ({ policy, limits, guard }: Rules): boolean =>
  policy === 'approve' || (limits?.namedTokens === true && guard === undefined);

/** The command that replaces a key's removed rules with their equivalents for users. */
function conversionCommand({ name, policy, limits }: Key): string {
  const command =
    policy === 'approve'
      ? `bzzz key rules ${name} --policy auto --approvals N`
      : `bzzz key rules ${name} --guard`;
  return limits?.namedTokens ? `${command} --no-named-tokens` : command;
}

const WITHOUT_USERS =
  'a cluster without users must first run `bzzz access init NAME --ssh-key FILE`, or omit --approvals and --guard to let every client of a requester use the key';

/**
 * Every host runs this before it uses a share or an earlier result. The command is in the message,
 * because that is the only part of a holder's error that reaches the requester.
 * @param key with only the restrictions that apply to the request (`effectiveKey`).
 * @throws REFUSED_BY_POLICY.
 */
export function checkConverted(key: Key): void {
  if (!needsConversion(key)) return;
  const needsApproval = key.policy === 'approve';
  const message = `key ${key.name} cannot be used until you run \`${conversionCommand(key)}\``;
  throw new BzzzError('REFUSED_BY_POLICY', message, {
    why: needsApproval
      ? 'it has --policy approve, and hosts no longer approve requests'
      : 'it has --named-tokens, and hosts no longer check the names of tokens',
    hint: `${needsApproval ? 'N is the number of users who must approve each request; ' : ''}${WITHOUT_USERS}`,
    details: { rule: 'unconverted' },
  });
}

/**
 * @param before the key's current rules, unless the key is new. A change may keep a removed rule.
 * @throws BAD_REQUEST.
 */
export function checkNoRemovedRule(after: Rules, before: Rules = {}): void {
  if (after.policy === 'approve' && before.policy !== 'approve') {
    throw new BzzzError('BAD_REQUEST', '--policy approve is no longer supported', {
      why: 'it counted hosts, so one person could approve twice',
      hint: 'use --approvals N, which counts users',
    });
  }
  if (after.limits?.namedTokens && !before.limits?.namedTokens) {
    throw new BzzzError('BAD_REQUEST', '--named-tokens is no longer supported', {
      why: "a host's owner can create a token with any name",
      hint: 'use --guard, which accepts only requests that users have signed',
    });
  }
}

/** @param keys those that are not retired. */
export function conversionWarnings(keys: readonly Key[]): readonly Warning[] {
  const found = keys.filter(needsConversion);
  const [first, second] = found;
  if (first === undefined) return [];
  const names = truncatedList(
    found.map(({ name }) => name),
    20,
  );
  const text = `${second ? 'keys' : 'key'} ${names} cannot be used, because --policy approve and --named-tokens are no longer supported`;
  const remedy = `run \`${conversionCommand(first)}\`${second ? ', and likewise for the others' : ''}; ${WITHOUT_USERS}`;
  return [warning('key-unconverted', text, remedy)];
}
